/** The controller's part of a recovery, in states that are too rare for the simulation to reach. */
import { expect, it } from 'vitest';
import { ScriptedCluster } from '../../../../test/support/doubles/scripted-cluster.ts';
import type { Controller } from '../controller.ts';

/** Scripted nodes cannot jump, but the first entry of an epoch takes them this far. */
const OPTIONS = { indexJumpGap: 1 };

function formed(nodes: readonly string[], replicationFactor: number): ScriptedCluster {
  const cluster = new ScriptedCluster(nodes, 1);
  cluster.replicationFactor = replicationFactor;
  cluster.start(OPTIONS);
  cluster.until('a leader', () => cluster.settled());
  cluster.write(0, 5);
  cluster.run(100);
  return cluster;
}

function controllerOf({ instances }: ScriptedCluster): Controller {
  return instances[0]!.controller;
}

function restartController(cluster: ScriptedCluster): void {
  cluster.stopControllers();
  cluster.start(OPTIONS, 99);
  cluster.run(5_000);
}

function followersOf({ store }: ScriptedCluster): string[] {
  const { voters, leader } = store.record(0);
  return voters.map(({ node }) => node).filter((node) => node !== leader!.node);
}

function recover(cluster: ScriptedCluster, lostNodes: string[]): void {
  cluster.until('the recovery', () => {
    controllerOf(cluster).recover({ lostNodes, allowEmpty: false, apply: true });
    return cluster.settled() && Boolean(cluster.store.record(0).jump);
  });
}

/** Moves a follower's replica to the spare node, and stops replication once the new voters are in the record. */
function beginMove(cluster: ScriptedCluster): { from: string; to: string } {
  const { voters } = cluster.store.record(0);
  const from = followersOf(cluster)[0]!;
  const to = [...cluster.nodes.keys()].find((id) => !voters.some(({ node }) => node === id))!;
  cluster.passes = (kind) => kind !== 'seal';
  controllerOf(cluster).moveVoter(0, voters.find(({ node }) => node === from)!.id, to);
  cluster.until('the new voters', () => cluster.store.record(0).previousVoters.length > 0);
  cluster.passes = () => true;
  cluster.linked = () => false;
  return { from, to };
}

it('recovers a partition whose new voters have lost their quorum before a new controller could revert them', () => {
  const cluster = formed(['n1', 'n2', 'n3', 'n4'], 3);
  const staying = followersOf(cluster)[1]!;
  const lost = [staying, beginMove(cluster).to];
  for (const id of lost) cluster.node(id).up = false;
  restartController(cluster);
  expect(cluster.store.record(0)).toMatchObject({ led: false, leader: null });
  recover(cluster, lost);
});

it('recovers a partition whose previous voters have lost their quorum before a new controller could drop them', () => {
  const cluster = formed(['n1', 'n2', 'n3', 'n4'], 3);
  const lost = followersOf(cluster);
  beginMove(cluster);
  cluster.until('a leader of the new voters', () => cluster.store.record(0).leader !== null);
  for (const id of lost) cluster.node(id).up = false;
  restartController(cluster);
  expect(cluster.store.record(0).established).toBe(false);
  recover(cluster, lost);
});

it('recovers a partition whose old and new pair of voters have each lost a replica', () => {
  const cluster = formed(['n1', 'n2', 'n3'], 2);
  const { from, to } = beginMove(cluster);
  cluster.until('a leader of the new voters', () => cluster.store.record(0).led);
  for (const id of [from, to]) cluster.replica(id, 0).damaged = true;
  cluster.linked = () => true;
  cluster.run(60_000);
  expect(cluster.settled()).toBe(false);
  recover(cluster, []);
});

it('does not declare the directory of a stalled node lost because one of its replicas is damaged', () => {
  const cluster = formed(['n1', 'n2', 'n3'], 3);
  const stalled = cluster.node(followersOf(cluster)[0]!);
  const lost = cluster.node(cluster.store.record(0).leader!.node);
  lost.up = false;
  cluster.passes = (kind) => kind !== 'seal';
  cluster.until('a failover', () => cluster.store.record(0).leader === null);
  cluster.replica(stalled.id, 0).damaged = true;
  cluster.run(1_000);
  stalled.stalled = true;
  cluster.run(5_000);
  cluster.passes = () => true;
  recover(cluster, [lost.id]);
  expect(cluster.store.record(0).jump!.lostIncarnations).toEqual([lost.incarnation]);
});

it.each(['kept', 'lost'])(
  'keeps the jump that an older build has not cached, if the store is %s',
  (store) => {
    const cluster = formed(['n1', 'n2', 'n3'], 3);
    const lost = followersOf(cluster);
    for (const id of lost) cluster.node(id).up = false;
    cluster.run(5_000);
    recover(cluster, lost);
    const known = controllerOf(cluster).topology();
    const { jump, ...withoutJump } = known.records[0]!;
    cluster.stopControllers();
    if (store === 'lost') {
      cluster.store.restore([]);
      withoutJump.revision += 1;
    }
    cluster.start(OPTIONS, 99).controller.observeRouterTopology({ ...known, records: [withoutJump] });
    cluster.run(5_000);
    expect(cluster.store.record(0).jump).toEqual(jump);
    expect(cluster.eventsNamed('record_rebuilt')).toHaveLength(store === 'lost' ? 1 : 0);
  },
);
