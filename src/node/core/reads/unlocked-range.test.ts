/** Scans, counts and read views in a partition in which a transaction has locked a key. */
import { describe, expect, it } from 'vitest';
import {
  checkItem,
  keysOf,
  putItem,
  TransactionBench,
} from '../../../../test/support/fixtures/transaction-bench.ts';
import type { ScanOperation } from '../../../wire/protocol/index.ts';

const [A, B, C, D, E] = keysOf(1);

/** Partition 1 holds the keys A, B, D and E. */
class Bench extends TransactionBench {
  constructor() {
    super();
    for (const key of [A, B, D, E]) this.write(key, 'old');
  }

  scan(fields: Partial<ScanOperation> = {}, keyspace = ''): number {
    const scan = { partition: 1, cursor: Buffer.alloc(0), bytesMax: 10_000, allKeyspaces: false, ...fields };
    return this.send(1, { operation: 'scan', scan, keyspace });
  }

  keys(id: number): string[] | undefined {
    return this.reply(id)?.rows?.rows.map(({ key }) => Buffer.from(key).toString());
  }
}

describe('a page', () => {
  it.each([
    [false, [A, B], [C, D, E]],
    [true, [E, D], [C, B, A]],
  ])(
    'ends before a locked insertion, and the next one waits for it (reverse: %s)',
    (reverse, before, after) => {
      const bench = new Bench();
      const commit = bench.lock([putItem(C, 'new')]);
      const first = bench.scan({ reverse });
      expect(bench.keys(first)).toEqual(before);
      const second = bench.scan({ reverse, cursor: bench.reply(first)!.rows!.cursor });
      expect(bench.summary(second)).toBe('waiting');
      commit();
      expect(bench.keys(second)).toEqual(after);
      expect(bench.reply(second)?.rows?.cursor).toHaveLength(0);
    },
  );

  it.each([false, true])(
    'waits instead of being empty if the first key is locked (reverse: %s)',
    (reverse) => {
      const bench = new Bench();
      const commit = bench.lock([putItem(A, 'new'), putItem(E, 'new')]);
      const id = bench.scan({ reverse });
      expect(bench.summary(id)).toBe('waiting');
      commit();
      expect(bench.keys(id)).toEqual(reverse ? [E, D, B, A] : [A, B, D, E]);
    },
  );

  it('ignores read locks, and write locks outside its range', () => {
    const bench = new Bench();
    bench.lock([checkItem(B, 'CONDITION_EXISTS'), putItem(C, 'new')]);
    const [below, above] = [bench.scan({ to: Buffer.from(C) }), bench.scan({ from: Buffer.from(`${C}\0`) })];
    expect([bench.keys(below), bench.keys(above)]).toEqual([
      [A, B],
      [D, E],
    ]);
    for (const id of [below, above]) expect(bench.reply(id)?.rows?.cursor).toHaveLength(0);
  });
});

it('a count includes a locked insertion once', () => {
  const bench = new Bench();
  const commit = bench.lock([putItem(C, 'new')]);
  const first = bench.reply(bench.scan({ content: 'SCAN_COUNT' }))!.rows!;
  const second = bench.scan({ content: 'SCAN_COUNT', cursor: first.cursor });
  commit();
  expect([first.count, bench.reply(second)?.rows?.count]).toEqual([2, 3]);
});

describe('a read view', () => {
  it('waits for a write lock anywhere in its keyspace, but not in others', () => {
    const bench = new Bench();
    const commit = bench.lock([putItem(C, 'new')]);
    const open = bench.scan({ viewUse: 'VIEW_OPEN', to: Buffer.from(B) });
    expect(bench.summary(open)).toBe('waiting');
    expect(bench.summary(bench.scan({ viewUse: 'VIEW_OPEN' }, 'other'))).toBe('ok');
    commit();
    expect(bench.keys(bench.scan({ view: bench.reply(open)!.rows!.view! }))).toEqual([A, B, C, D, E]);
  });

  it('keeps new write locks out of its keyspace once it is overdue', () => {
    const bench = new Bench();
    const commit = bench.lock([putItem(C, 'new')]);
    const write = (): string =>
      bench.summary(bench.transact([putItem(keysOf(0)[0], 'new'), putItem(A, 'new')]));
    bench.scan({ viewUse: 'VIEW_OPEN' });
    bench.advance(20);
    expect(write()).toBe(`locked ${A}`);
    commit();
    expect(write()).toBe('ok');
  });
});
