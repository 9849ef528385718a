/** One of two voters is lost. The scripted cluster checks that no leader lacks a committed entry. */
import { describe, expect, it } from 'vitest';
import { ScriptedCluster } from '../../../../test/support/doubles/scripted-cluster.ts';
import { stopLeading } from '../../../../test/support/doubles/scripted-node.ts';
import { withLearners } from '../state/index.ts';

/** One partition with some commits, and a voter on every node. */
function formed(nodes = ['n1', 'n2']): { cluster: ScriptedCluster; leader: string; follower: string } {
  const cluster = new ScriptedCluster(nodes, 1);
  cluster.replicationFactor = nodes.length;
  cluster.start();
  cluster.until('a leader', () => cluster.settled());
  cluster.write(0, 5);
  cluster.run(100);
  const leader = cluster.store.record(0).leader!.node;
  return { cluster, leader, follower: nodes.find((id) => id !== leader)! };
}

function damage(cluster: ScriptedCluster, node: string): string {
  const replica = cluster.replica(node, 0);
  replica.damaged = true;
  stopLeading(replica);
  return replica.id;
}

function expectRepaired(cluster: ScriptedCluster, lost: string): void {
  cluster.until('the replacement', () => {
    const { voters } = cluster.store.record(0);
    expect(voters).toHaveLength(2);
    return cluster.settled() && voters.every(({ id }) => id !== lost);
  });
  for (const node of cluster.nodes.keys()) expect(cluster.replica(node, 0).log.length).toBeGreaterThan(6);
}

describe('two voters', () => {
  describe.each(['leader', 'follower'] as const)('whose %s is lost', (role) => {
    it('replace the lost voter after damage', () => {
      const { cluster, [role]: node } = formed();
      expectRepaired(cluster, damage(cluster, node));
    });

    it('replace the lost voter after a wipe', () => {
      const { cluster, [role]: node } = formed();
      const { id } = cluster.replica(node, 0);
      cluster.node(node).wipe();
      cluster.node(node).restart();
      expectRepaired(cluster, id);
    });

    it.each(['n1', 'n2', 'the controller'])('replace the lost voter whenever %s restarts', (who) => {
      for (let steps = 0; steps < 12; steps += 1) {
        const { cluster, [role]: node } = formed();
        const lost = damage(cluster, node);
        for (let step = 0; step < steps; step += 1) cluster.run(1);
        if (who === 'the controller') {
          cluster.stopControllers();
          cluster.start({}, 99);
        } else cluster.node(who).restart();
        expectRepaired(cluster, lost);
      }
    });
  });

  it('stay in one epoch and commit nothing during a long transfer, and survive damage of the learner', () => {
    const { cluster, leader } = formed();
    cluster.linked = () => false;
    const lost = damage(cluster, leader);
    cluster.until('a learner', () => cluster.store.record(0).learners.length === 1);
    const { epoch } = cluster.store.record(0);
    cluster.write(0);
    cluster.run(100_000);
    expect([cluster.store.record(0).epoch, cluster.committedCount(0)]).toEqual([epoch, 6]);
    expect(cluster.instances[0]!.controller.status().partitions[0]!.unavailable).toMatch(/one of two voters/);
    damage(cluster, leader);
    cluster.linked = () => true;
    expectRepaired(cluster, lost);
  });

  it('take back a learner that was removed from the record during the repair', () => {
    const { cluster, leader } = formed();
    cluster.linked = () => false;
    const lost = damage(cluster, leader);
    cluster.until('a learner', () => cluster.store.record(0).learners.length === 1);
    cluster.run(1_000);
    cluster.stopControllers();
    const record = cluster.store.record(0);
    const value = withLearners(record, []);
    cluster.store.restore([...cluster.store.all(), { key: 'partition/0', revision: value.revision, value }]);
    cluster.start({}, 99);
    cluster.linked = () => true;
    expectRepaired(cluster, lost);
    expect(cluster.store.record(0).voters).toContainEqual(record.learners[0]);
  });

  it('wait for a voter that is only silent', () => {
    const { cluster, leader } = formed();
    cluster.node(leader).up = false;
    cluster.run(30_000);
    expect(cluster.store.record(0).leader).toBeNull();
  });

  it('elect no leader when both are lost', () => {
    const { cluster, leader, follower } = formed();
    for (const node of [leader, follower]) damage(cluster, node);
    cluster.run(30_000);
    expect(cluster.store.record(0).leader).toBeNull();
  });

  it('are the only set whose survivor is elected alone', () => {
    const { cluster, leader, follower } = formed(['n1', 'n2', 'n3']);
    for (const node of [leader, follower]) damage(cluster, node);
    cluster.run(30_000);
    expect(cluster.store.record(0).leader).toBeNull();
  });

  it('keep the replacement when the store is rolled back to before the loss', () => {
    const { cluster, leader } = formed();
    const backup = cluster.store.all();
    const lost = damage(cluster, leader);
    expectRepaired(cluster, lost);
    cluster.stopControllers();
    cluster.store.restore(backup);
    cluster.start({}, 99);
    expectRepaired(cluster, lost);
    expect(cluster.eventsNamed('record_rebuilt')).toHaveLength(1);
  });
});
