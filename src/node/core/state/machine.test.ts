import { beforeEach, describe, expect, it } from 'vitest';
import { increment, key, MachineBench, put } from '../../../../test/support/fixtures/machine-bench.ts';
import { NO_CONDITION } from './entry.ts';
import { storeKey, TABLE_RESULTS, TABLE_VALUES } from './layout.ts';
import { readCheckpointIndex } from './recovery.ts';
import type { WriteResult } from './result.ts';

let bench: MachineBench;
beforeEach(() => {
  bench = new MachineBench();
});

describe('the state machine', () => {
  it('serves a decided write before and after the store has it', () => {
    bench.append(put('a', 'one'));
    bench.advance();
    expect(bench.read('a')).toBe('one');
    bench.machine.flush();
    bench.store();
    expect(bench.machine.appliedIndex).toBe(1);
    expect(bench.read('a')).toBe('one');
    bench.append({ kind: 'delete', key: key('a'), condition: NO_CONDITION });
    bench.advance();
    expect(bench.read('a')).toBeNull();
  });

  it('counts the bytes of each applied write once, and none of rejected writes', () => {
    bench.append(put('a', 'one'));
    bench.append(put('a', 'three'));
    bench.append({ kind: 'delete', key: key('a'), condition: NO_CONDITION });
    bench.append(put('a', 'refused', { kind: 'exists' }));
    bench.append(put('a', 'repeated'), { sequence: 1 });
    bench.append(increment('n', 1n));
    bench.advance();
    bench.machine.flush();
    bench.store();
    bench.advance();
    // A key has one byte more: the length of its keyspace's name.
    expect(bench.clientBytes).toBe(2 + 3 + (2 + 5) + 2 + (2 + 8));
  });

  it('decides conditions in log order, against the store and against undecided neighbours', () => {
    bench.append(put('a', 'one', { kind: 'absent' }));
    bench.append(put('a', 'two', { kind: 'absent' }));
    bench.append(put('a', 'three', { kind: 'version', version: 1 }));
    bench.append(put('a', 'four', { kind: 'exists' }));
    bench.advance();
    expect(bench.results).toHaveLength(0);
    bench.store();
    expect(bench.results.map((result) => result?.kind)).toEqual([
      'applied',
      'condition',
      'applied',
      'applied',
    ]);
    expect(bench.results[1]).toMatchObject({ version: 1 });
    expect(bench.read('a')).toBe('four');
  });

  it('treats a value that was put with the counter codec as a counter', () => {
    bench.append(put('n', '-7', NO_CONDITION, 5));
    bench.append(increment('n', 10n));
    bench.advance();
    bench.store();
    expect(bench.results[1]).toMatchObject({ kind: 'applied', counter: 3n });
  });

  it('counts exactly, and refuses an overflow and a value that is not a counter', () => {
    bench.append(increment('n', 2n ** 62n));
    bench.append(increment('n', 2n ** 62n - 1n));
    bench.append(increment('n', 1n));
    bench.append(put('s', 'text'));
    bench.append(increment('s', 1n));
    bench.advance();
    bench.store();
    expect(bench.results[1]).toMatchObject({ kind: 'applied', counter: 2n ** 63n - 1n });
    expect(bench.results[2]).toEqual({ kind: 'refused', code: 'COUNTER_OVERFLOW' });
    expect(bench.results[4]).toEqual({ kind: 'refused', code: 'NOT_A_COUNTER' });
  });

  it('lets a request take effect once and gives a retry the first answer', () => {
    bench.append(increment('n', 5n), { sequence: 1 });
    bench.append(increment('n', 5n), { sequence: 1 });
    bench.advance();
    bench.store();
    expect(bench.results[1]).toEqual({ kind: 'duplicate', index: 1, stored: true });
    bench.machine.flush();
    bench.store();
    let again: WriteResult | null = null;
    const id = { client: 'c'.repeat(16), sequence: 1, lowWater: 1, sessionTime: 1 };
    bench.machine.readResult(id, (result) => {
      again = result;
    });
    bench.store();
    expect(again).toEqual({ kind: 'applied', index: 1, epoch: 1, counter: 5n });
  });

  it('gives a retry the first answer even before the store has it', () => {
    bench.append(increment('n', 5n), { sequence: 1 });
    bench.advance();
    bench.store();
    let again: WriteResult | null = null;
    const id = { client: 'c'.repeat(16), sequence: 1, lowWater: 1, sessionTime: 1 };
    const ask = (): void =>
      bench.machine.readResult(id, (result) => {
        again = result;
      });
    ask();
    expect(again).toEqual({ kind: 'applied', index: 1, epoch: 1, counter: 5n });
    // A later write releases it, in a batch of its own.
    bench.machine.flush();
    bench.append(put('a', 'one'), { sequence: 2, lowWater: 2 });
    bench.advance();
    ask();
    expect(again).toBeNull();
    bench.store();
    ask();
    bench.store();
    expect(again).toBeNull();
  });

  it('ignores reads from a closed generation, whose rows are being deleted', () => {
    bench.append(put('a', 'one'));
    bench.advance();
    bench.machine.flush();
    bench.store();
    let seen: unknown;
    bench.machine.read(
      key('a'),
      () => true,
      (error, stored) => {
        seen = error?.code ?? stored;
      },
    );
    bench.machine.close();
    bench.rows.clear();
    bench.store();
    expect(seen).toBe('EOTHER');
    expect(bench.damage).toHaveLength(0);
  });

  it('does not use a value that was fetched before a later write', () => {
    bench.append(increment('n', 1n));
    bench.advance();
    bench.store();
    bench.machine.flush();
    bench.store();
    // The next increment fetches; before the answer, a blind put is decided and applied.
    bench.machine.prefetch({ command: increment('n', 1n) });
    bench.append(put('n', 'text'));
    bench.advance();
    bench.machine.flush();
    bench.append(increment('n', 1n));
    bench.advance();
    bench.store();
    expect(bench.results[2]).toEqual({ kind: 'refused', code: 'NOT_A_COUNTER' });
  });

  it('keeps a value in memory while undecided entries need it, consistent with the store', () => {
    const appendIncrement = (): void => {
      bench.machine.prefetch({ command: increment('n', 1n) });
      bench.append(increment('n', 1n));
    };
    for (let at = 0; at < 3; at++) appendIncrement();
    bench.store();
    for (let index = 1; index <= 3; index++) {
      bench.machine.advance(bench.log, index);
      bench.machine.flush();
      bench.store();
    }
    expect(bench.results).toMatchObject([{ counter: 1n }, { counter: 2n }, { counter: 3n }]);
    expect(bench.reads).toBe(1);
    // Nothing is kept beyond that.
    appendIncrement();
    expect(bench.reads).toBe(2);
  });

  it('stores the results that their batch does not release, and removes them once they are released', () => {
    const sequences = (): number[] =>
      [...bench.rows.keys()]
        .filter((name) => name.charCodeAt(8) === TABLE_RESULTS)
        .map((name) => name.charCodeAt(name.length - 1));
    const write = (...lowWaters: number[]): void => {
      for (const lowWater of lowWaters) bench.append(increment('n', 1n), { lowWater });
      bench.advance();
      bench.store();
      bench.machine.flush();
      bench.store();
    };
    write(1, 2, 2);
    expect(sequences()).toEqual([2, 3]);
    write(3);
    expect(sequences()).toEqual([3, 4]);
  });

  it('fetches the bytes of a known value for a touch, which rewrites them', () => {
    const touch = { kind: 'touch', key: key('a'), expiresAt: 0, condition: NO_CONDITION } as const;
    bench.append(put('a', 'one'));
    bench.advance();
    bench.machine.prefetch({ command: touch });
    bench.append(touch);
    bench.machine.flush();
    bench.store();
    bench.advance();
    bench.store();
    expect([bench.results.length, bench.read('a')]).toEqual([2, 'one']);
  });

  it('prefetches the values of the following entries when it has to wait for one', () => {
    for (const name of 'abc') bench.append(increment(name, 1n));
    bench.advance();
    expect(bench.reads).toBe(3);
    bench.store();
    expect([bench.results.length, bench.reads]).toEqual([3, 3]);
  });

  it('bounds the size of a batch while the store is stalled, also if one key is overwritten', () => {
    const value = 'x'.repeat(1024 * 1024);
    for (let write = 0; write < 12; write++) {
      bench.append(put('a', value));
      bench.advance();
      bench.machine.flushIfLarge();
    }
    expect(bench.pendingBatches.map(({ usedBytes }) => usedBytes >> 20)).toEqual([1, 8]);
  });

  it('reports damage instead of serving a bad value', () => {
    bench.append(put('a', 'one'));
    bench.advance();
    bench.machine.flush();
    bench.store();
    const name = storeKey(1, 1, TABLE_VALUES, key('a')).toString('latin1');
    const bytes = Buffer.from(bench.rows.get(name)!);
    bytes[bytes.byteLength - 1]! ^= 1;
    bench.rows.set(name, bytes);
    expect(bench.read('a')).toBe('EIO');
    expect(bench.damage).toHaveLength(1);
  });
});

it('does not store the deduplication table with every few large values', () => {
  const indexes = new Set<number>();
  for (let index = 1; index <= 24; index++) {
    bench.append(put(`k${index}`, 'x'.repeat(16_384)), { lowWater: index });
    bench.advance();
    bench.machine.flush();
    bench.store();
    indexes.add(bench.machine.checkpointIndex);
  }
  expect([...indexes]).toEqual([0, 7, 14, 21]);
});

it('stores the deduplication table between checkpoints, less often as it grows', () => {
  const tables = (lowWaterOf: (index: number) => number): number => {
    const bench = new MachineBench();
    const indexes = new Set<number>();
    for (let index = 1; index <= 90; index++) {
      bench.append(put(`k${index}`, 'x'.repeat(2_000)), { lowWater: lowWaterOf(index) });
      bench.advance();
      bench.machine.flush();
      bench.store();
      indexes.add(bench.machine.checkpointIndex);
    }
    const store = { getSync: (row: Uint8Array) => bench.rows.get(Buffer.from(row).toString('latin1')) };
    expect(readCheckpointIndex(store, 1, 1)).toBe(bench.machine.checkpointIndex);
    return indexes.size - 1;
  };
  expect([tables((index) => index), tables(() => 1)]).toEqual([9, 2]);
});
