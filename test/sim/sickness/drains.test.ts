/** Drains beside a sick node, and of a sick node. */
import { describe, expect, it } from 'vitest';
import { hungDisk, slowDisk } from './ailments.ts';
import { Trial } from './trial.ts';

function setMembership({ cluster }: Trial, node: string, membership: 'NODE_LEAVING' | 'NODE_MEMBER'): void {
  cluster.controller!.command(({ moves }, now) => moves.setMembership(now, node, membership));
}

/** Returns the number of replicas that the records place on a node. */
function countReplicas({ cluster }: Trial, id: string, role: 'voters' | 'learners' = 'voters'): number {
  const records = cluster.ghosts.map(({ partition }) => cluster.invariants.record(partition)!);
  return records.filter((record) => record[role].some(({ node }) => node === id)).length;
}

describe('a drain beside a sick node', () => {
  const SHAPE = { nodes: 5, partitions: 10 };

  it('gives the replicas to healthy nodes', () => {
    const trial = new Trial({ shape: SHAPE, load: 'sparsely used' });
    trial.begin(slowDisk('n1', 400));
    trial.until('n1 is avoided', 15_000, () => 'n1' in trial.avoided);
    const before = countReplicas(trial, 'n1');
    setMembership(trial, 'n2', 'NODE_LEAVING');
    trial.until('n2 has left', 60_000, () => countReplicas(trial, 'n2') === 0);
    expect(countReplicas(trial, 'n1')).toBe(before);
    trial.finish();
  });

  it('turns to healthy nodes if the disk of a target hangs during its transfer', () => {
    const trial = new Trial({ shape: SHAPE, load: 'sparsely used' });
    setMembership(trial, 'n2', 'NODE_LEAVING');
    trial.world.run(trial.world.now + 30_000, () => countReplicas(trial, 'n1', 'learners') > 0);
    expect(countReplicas(trial, 'n1', 'learners')).toBeGreaterThan(0);
    trial.begin(hungDisk('n1'));
    trial.until('n2 has left', 60_000, () => countReplicas(trial, 'n2') === 0);
    expect(trial.avoided).toEqual({ n1: 'disk_stalled' });
    trial.finish();
  });
});

describe('a node that was drained for its slow disk', () => {
  it('gets replicas again once it is repaired and the drain is undone', () => {
    const trial = new Trial({ shape: { nodes: 4, partitions: 4 }, load: 'sparsely used' });
    trial.begin(slowDisk('n1', 400));
    trial.until('n1 is avoided', 15_000, () => 'n1' in trial.avoided);
    setMembership(trial, 'n1', 'NODE_LEAVING');
    trial.until('n1 has left', 60_000, () => countReplicas(trial, 'n1') === 0);
    trial.run(5_000);
    trial.cure();
    setMembership(trial, 'n1', 'NODE_MEMBER');
    trial.until('n1 has a replica', 60_000, () => countReplicas(trial, 'n1') > 0);
    expect(trial.avoided).toEqual({});
    trial.finish();
  });
});
