/** A node is drained before a higher replication factor takes effect, which leaves fewer members than the factor. */
import { expect, it } from 'vitest';
import { Cluster, drawShape } from './cluster.ts';
import { isEstablished, runUntil, settle } from './run.ts';
import { World } from './world.ts';

it('gives every partition a voter on each remaining member, and ends its moves', () => {
  const world = new World(1);
  const shape = drawShape(world, {
    nodes: 4,
    spares: 0,
    zones: 1,
    partitions: 4,
    replicationFactor: 2,
    controllers: 1,
  });
  const cluster = new Cluster(world, shape, { moves: { automatic: true }, hasProductionTimeouts: true });
  for (const server of [...cluster.nodes, ...cluster.controllers]) server.start();
  runUntil(cluster, 10_000, 'the cluster is formed', () => isEstablished(cluster));
  const controller = cluster.controller!;
  controller.command((core, now) => {
    core.moves.setMembership(now, 'n4', 'NODE_LEAVING');
    core.moves.configure({ replicationFactor: 4 });
  });
  runUntil(cluster, 10_000, 'the factor is stored', () => controller.topology()?.replicationFactor === 4);
  settle(cluster);
  const voters = controller.topology()!.records.map((record) => record.voters.map(({ node }) => node).sort());
  for (const nodes of voters) expect(nodes.slice(0, 3)).toEqual(['n1', 'n2', 'n3']);
  expect(voters).toContainEqual(['n1', 'n2', 'n3']);
});
