/** The index that a store read reports, for every short sequence of writes around it. */
import { expect, it } from 'vitest';
import type { StoredValue } from './layout.ts';
import { PendingReads } from './pending-reads.ts';

/** What one entry does to the key, in order. */
const ENTRIES = [[], ['put'], ['delete'], ['delete', 'put'], ['put', 'delete'], ['delete', 'delete', 'put']];
const LENGTH = 4;

function logsOf(length: number): string[][][] {
  if (length === 0) return [[]];
  return logsOf(length - 1).flatMap((log) => ENTRIES.map((entry) => [...log, entry]));
}

/** Decides a log with a read that starts at each index. Returns the key's state at each index, and the reads. */
function decide(log: string[][], pending: PendingReads) {
  const states: (StoredValue | null)[] = [null];
  const reads = [pending.begin('key')];
  for (const writes of log) {
    const index = states.length;
    let state = states.at(-1) ?? null;
    for (const write of writes) {
      state = write === 'put' ? ({ version: index } as StoredValue) : null;
      pending.written('key', index, state);
    }
    pending.written('other', index, null);
    states.push(state);
    reads.push(pending.begin('key'));
  }
  return { states, reads };
}

it('names an index at which the key held the result, whenever the store performs the read', () => {
  for (const log of logsOf(LENGTH)) {
    const pending = new PendingReads();
    const { states, reads } = decide(log, pending);
    for (const [startIndex, tracked] of reads.entries()) {
      for (const result of states.slice(startIndex)) {
        const index = pending.indexOf(tracked, startIndex, result);
        if (index < startIndex || states[index] !== result)
          expect.fail(`${JSON.stringify({ log, startIndex, result })} is reported at ${index}`);
      }
      pending.end(tracked);
    }
  }
});

it('tracks a key until its last read has ended', () => {
  const pending = new PendingReads();
  pending.written('key', 1, null);
  expect(pending.size).toBe(0);
  const [first, second] = [pending.begin('key'), pending.begin('key')];
  pending.end(first);
  pending.written('key', 2, null);
  expect(pending.indexOf(second, 1, null)).toBe(2);
  pending.end(second);
  expect(pending.size).toBe(0);
});
