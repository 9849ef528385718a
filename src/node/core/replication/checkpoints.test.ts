import { describe, expect, it } from 'vitest';
import type { StoreEffect } from '../state/store-queue.ts';
import { Checkpoints } from './checkpoints.ts';
import type { Replica } from './replica.ts';

/** Without replicas, its checkpoints are nothing but a sync and a cut. */
function nodeWithWal(checkpointBytes: number, replicas: readonly object[] = []) {
  const cuts: number[] = [];
  let bytes = 0;
  const host = {
    now: 0,
    options: { checkpointBytes },
    store: (effect: StoreEffect) => {
      if (effect.kind === 'sync') effect.done(null);
    },
    dropWalBelow: () => cuts.push(bytes),
  };
  const checkpoints = new Checkpoints(
    host as unknown as ConstructorParameters<typeof Checkpoints>[0],
    new Map((replicas as Replica[]).entries()),
  );
  return {
    cuts,
    grow(to: number, afterMs = 0): void {
      host.now += afterMs;
      bytes = to;
      checkpoints.onWalSize(bytes, () => 1);
      // One tick hands the tables over, the next one finds them written.
      checkpoints.tick();
      checkpoints.tick();
    },
  };
}

describe('checkpoints', () => {
  it('come early when writes pause, unless little has been written', () => {
    const node = nodeWithWal(64_000);
    for (const bytes of [1_000, 3_000, 3_000, 3_000, 9_000, 20_000]) node.grow(bytes, 1_000);
    expect(node.cuts).toEqual([]);
    for (const bytes of [20_010, 20_020, 20_020]) node.grow(bytes, 1_000);
    expect(node.cuts).toEqual([20_010]);
  });

  it('are repeated after a replay that the last checkpoint did not cover', () => {
    const machine = { checkpoint() {}, decidedIndex: 1, checkpointIndex: 1, dedup: { requests: 0, size: 0 } };
    const replica = { usable: true, isReplaying: true, machine };
    const node = nodeWithWal(64_000, [replica]);
    for (const bytes of [100_000, 100_001, 100_002, 100_003]) node.grow(bytes, 1_000);
    expect(node.cuts).toEqual([100_000]);
    replica.isReplaying = false;
    for (const bytes of [100_004, 100_005, 100_006]) node.grow(bytes, 1_000);
    expect(node.cuts).toEqual([100_000, 100_004]);
  });

  it('come after the configured growth since the last checkpoint, however much that one dropped', () => {
    const node = nodeWithWal(64);
    for (let round = 0; round < 5; round += 1) {
      node.grow(300);
      node.grow(319);
      node.grow(320);
      // The cut takes effect later, and the WAL shrinks to the size that is retained for followers.
      node.grow(256);
    }
    expect(node.cuts).toEqual([300, 320, 320, 320, 320]);
  });
});
