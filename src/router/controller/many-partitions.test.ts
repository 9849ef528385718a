/** Tests how the controller treats nodes that have hundreds of partitions to create, to lead or to take over at once. */
import { describe, expect, it } from 'vitest';
import { ScriptedCluster } from '../../../test/support/doubles/scripted-cluster.ts';
import { WELL } from '../../../test/support/doubles/scripted-node.ts';

const THREE = ['n1', 'n2', 'n3'];

function settledCluster(): ScriptedCluster {
  const cluster = new ScriptedCluster(THREE, 1_024);
  cluster.start();
  cluster.until('first leaders', () => cluster.settled());
  return cluster;
}

/** Returns the difference between the most and the fewest leaders of a node. */
function spread(cluster: ScriptedCluster): number {
  const records = cluster.store.records();
  const counts = THREE.map((id) => records.filter(({ leader }) => leader?.node === id).length);
  return Math.max(...counts) - Math.min(...counts);
}

describe('1,024 partitions on three nodes', () => {
  /** Starts the formation, during which n3 sends heartbeats but gets nothing done. */
  function formWithBusyNode(): ScriptedCluster {
    const cluster = new ScriptedCluster(THREE, 1_024);
    cluster.passes = (_, node) => node !== 'n3';
    cluster.start();
    return cluster;
  }

  it('get even first leaders, although creating its replicas makes one node look slow', () => {
    const cluster = new ScriptedCluster(THREE, 1_024);
    for (const id of THREE) cluster.node(id).condition = { ...WELL, pauseMs: id === 'n3' ? 300 : 0 };
    cluster.passes = (kind) => kind !== 'seal';
    cluster.start();
    cluster.run(500);
    cluster.node('n3').condition = WELL;
    cluster.passes = () => true;
    cluster.until('first leaders', () => cluster.settled());
    expect(spread(cluster)).toBe(1);
  });

  it('get even first leaders, although one node needs two seconds longer to create its replicas', () => {
    const cluster = formWithBusyNode();
    cluster.run(2_000);
    cluster.passes = () => true;
    cluster.node('n3').push(cluster.instances[0]!.controller.topology());
    cluster.until('first leaders', () => cluster.settled(), 1_500);
    expect(spread(cluster)).toBe(1);
    expect(cluster.store.records().filter(({ epoch }) => epoch > 1)).toEqual([]);
    expect(cluster.eventsNamed('learner_added')).toEqual([]);
  });

  it('get leaders without a node that never answers', () => {
    const cluster = formWithBusyNode();
    cluster.until('first leaders', () => cluster.settled(), 5_500);
  });

  it('are not failed over while their new leaders work through a backlog, but when they stay silent', () => {
    const cluster = settledCluster();
    cluster.passes = (kind) => kind !== 'push';
    for (const id of THREE) cluster.node(id).restart();
    cluster.run(4_000);
    expect(cluster.eventsNamed('failover_started')).toHaveLength(1_024);
    cluster.run(3_000);
    expect(cluster.eventsNamed('failover_started')).toHaveLength(2_048);
  });

  it('keep their leaders when all nodes restart, although one answers two seconds later', () => {
    const cluster = settledCluster();
    for (const id of THREE) cluster.node(id).restart();
    cluster.passes = (kind, node) => kind !== 'seal' || node !== 'n3';
    cluster.run(2_000);
    // The partitions that the others have led do not wait.
    expect(cluster.store.records().filter((record) => cluster.isServed(record)).length).toBeGreaterThan(680);
    cluster.passes = () => true;
    cluster.until('leaders', () => cluster.settled(), 1_500);
    expect(spread(cluster)).toBe(1);
  });

  it('allow a node a longer silence while they all need a leader', () => {
    const cluster = settledCluster();
    cluster.passes = (kind) => kind !== 'seal';
    for (const id of THREE) cluster.node(id).restart();
    cluster.run(500);
    cluster.node('n3').stalled = true;
    cluster.run(1_400);
    expect(cluster.eventsNamed('node_dead')).toEqual([]);
    cluster.run(500);
    expect(cluster.eventsNamed('node_dead')).toHaveLength(1);
  });

  it('lose a silent node as soon as other clusters, and only once', () => {
    const cluster = settledCluster();
    cluster.passes = (kind) => kind !== 'seal';
    cluster.node('n3').stalled = true;
    cluster.run(900);
    expect(cluster.eventsNamed('node_dead')).toHaveLength(1);
    cluster.run(2_000);
    expect(cluster.eventsNamed('node_dead')).toHaveLength(1);
  });

  it('give a restarted node its share in batches, with no needless handover', () => {
    const cluster = settledCluster();
    cluster.node('n3').up = false;
    cluster.until('the failovers', () => cluster.settled());
    cluster.node('n3').restart();
    cluster.until('the first handovers', () => cluster.eventsNamed('planned_change_started').length > 0);
    expect(cluster.eventsNamed('planned_change_started')).toHaveLength(16);
    cluster.until('even leaders', () => cluster.settled() && spread(cluster) === 1, 3_000);
    cluster.run(1_000);
    expect(cluster.eventsNamed('planned_change_started')).toHaveLength(341);
  });
});
