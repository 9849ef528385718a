/** How the rule for sick nodes meets reconnections, handovers and lost nodes, in a scripted cluster. */
import { describe, expect, it } from 'vitest';
import { ScriptedCluster } from '../../../../test/support/doubles/scripted-cluster.ts';
import {
  configure,
  countVoters,
  createMovesFixture,
  type MovesFixture,
  PARTITIONS,
  THREE,
  waitForRebalance,
} from '../../../../test/support/fixtures/moves-fixture.ts';
import type { NodeCondition } from '../../../wire/protocol/index.ts';

const WELL: NodeCondition = {
  fsyncMs: 2,
  stalledMs: 0,
  stallPausesMs: 0,
  walBytesPerSecond: 0,
  refusesWrites: false,
  pauseMs: 0,
  cpuPercent: 5,
  links: [],
};

/** Returns a cluster in which the disk of n4 has just become slow. */
function withSlowNode(nodes: readonly string[]): MovesFixture {
  const fixture = createMovesFixture(nodes);
  for (const node of fixture.cluster.nodes.values()) node.condition = WELL;
  fixture.cluster.node('n4').condition = { ...WELL, fsyncMs: 400 };
  return fixture;
}

function waitUntilRelieved(cluster: ScriptedCluster): void {
  cluster.until('the verdict', () => cluster.eventsNamed('node_avoided').length > 0);
  const isRelieved = () => cluster.store.records().every(({ leader }) => leader?.node !== 'n4');
  cluster.until('the handovers', () => isRelieved() && cluster.settled());
}

describe('beside a slow node', () => {
  it('a healthy node keeps its leaderships when its control stream reopens', () => {
    const { cluster, controller } = withSlowNode([...THREE, 'n4', 'n5']);
    waitUntilRelieved(cluster);
    cluster.run(1_000);
    controller.nodeDetached(cluster.now, 'n2');
    cluster.run(120);
    cluster.instances[0]!.attached.delete('n2/n2i1/1');
    cluster.run(1_000);
    expect(cluster.eventsNamed('node_attached').filter(({ node }) => node === 'n2')).toHaveLength(2);
    expect(cluster.eventsNamed('failover_started')).toEqual([]);
  });

  it('the replicas of a lost node are restored on the slow one, but those of a leaving node wait', () => {
    const fixture = withSlowNode([...THREE, 'n4']);
    const { cluster, controller } = fixture;
    configure(fixture, { lostAfterSeconds: 5 });
    waitUntilRelieved(cluster);
    const before = countVoters(cluster).n4;
    expect(before).toBeLessThan(PARTITIONS);
    controller.moves.setMembership(cluster.now, 'n1', 'NODE_LEAVING');
    cluster.run(6_000);
    expect(countVoters(cluster).n4).toBe(before);
    cluster.node('n1').up = false;
    waitForRebalance(fixture);
    expect(countVoters(cluster)).toMatchObject({ n1: 0, n4: PARTITIONS });
  });
});

describe('a handover away from a slow leader', () => {
  it('loses no write if the target gets stuck after it has answered the Seal', () => {
    const cluster = new ScriptedCluster([...THREE, 'n4', 'n5'], 5);
    cluster.replicationFactor = 5;
    for (const node of cluster.nodes.values()) node.condition = WELL;
    cluster.start({ requiredSealMs: 10_000 });
    cluster.until('first leaders', () => cluster.settled());
    const { partition } = cluster.store.records().find(({ leader }) => leader!.node === 'n1')!;
    const record = () => cluster.store.records()[partition]!;
    cluster.node('n1').condition = { ...WELL, fsyncMs: 400 };
    cluster.linked = () => false;
    cluster.write(partition);
    const written = cluster.replica('n1', partition).log.at(-1);
    const target = () => cluster.replica('n1', partition).levelTarget.replace('?', '');
    cluster.until('a Prepare', () => target() !== '');
    const { node } = record().voters.find(({ id }) => id === target())!;
    // Only the target gets the write, and only it answers the Seal at first.
    cluster.linked = (_, to) => to === node;
    cluster.passes = (kind, to) => kind !== 'seal' || to === node;
    cluster.until('the Seal', () => record().leader === null);
    cluster.node(node).condition = { ...WELL, stalledMs: 2_000 };
    cluster.run(200);
    cluster.linked = () => true;
    cluster.passes = (kind, to) => kind !== 'seal' || to !== 'n1';
    cluster.run(2_000);
    cluster.passes = () => true;
    cluster.until('a leader', () => cluster.isServed(record()));
    expect(cluster.replica(record().leader!.node, partition).log).toContainEqual(written);
  });
});
