/** The index that a store read reports, for every short sequence of writes around it. */
import { expect, it } from 'vitest';
import type { StoredValue } from './layout.ts';
import { PendingReads } from './pending-reads.ts';

/** The operations of one entry on the key, in order. */
const ENTRIES = [[], ['put'], ['delete'], ['delete', 'put'], ['put', 'delete'], ['delete', 'delete', 'put']];
const LENGTH = 4;

function logsOf(length: number): string[][][] {
  if (length === 0) return [[]];
  return logsOf(length - 1).flatMap((log) => ENTRIES.map((entry) => [...log, entry]));
}

/** Decides a log with a read that starts at each index. Returns the key's state at each index, and the reads. */
function decide(log: string[][], pending: PendingReads) {
  const states: (StoredValue | null)[] = [null];
  const reads = [pending.begin('key', 0)];
  for (const writes of log) {
    const index = states.length;
    let state = states.at(-1) ?? null;
    for (const write of writes) {
      state = write === 'put' ? ({ version: index } as StoredValue) : null;
      if (pending.isAffected(state === null)) pending.recordWrite('key', index, state === null);
    }
    states.push(state);
    reads.push(pending.begin('key', index));
  }
  return { states, reads };
}

it('names an index at which the key held the result, whenever the store performs the read', () => {
  for (const log of logsOf(LENGTH)) {
    const pending = new PendingReads();
    const { states, reads } = decide(log, pending);
    for (const [startIndex, read] of reads.entries()) {
      for (const result of states.slice(startIndex)) {
        const index = pending.indexOf(read, result);
        if (index < startIndex || states[index] !== result)
          expect.fail(`${JSON.stringify({ log, startIndex, result })} is reported at ${index}`);
      }
      pending.end(read);
    }
    expect(pending.isEmpty).toBe(true);
  }
});

it.each([0, 1, 2])('records deletions for the other reads after read %i has ended', (ended) => {
  const pending = new PendingReads();
  const reads = ['a', 'b', 'a'].map((name) => pending.begin(name, 1));
  pending.end(reads.splice(ended, 1)[0]!);
  pending.recordWrite('a', 2, true);
  pending.recordWrite('b', 3, true);
  pending.recordWrite('not being read', 4, true);
  for (const read of reads) {
    expect(pending.indexOf(read, null)).toBe(read.name === 'a' ? 2 : 3);
    pending.end(read);
  }
  expect(pending.isEmpty).toBe(true);
});
