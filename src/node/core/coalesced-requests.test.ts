/**
 * Tests coalesced requests at a node: which ones it accepts, how it applies them, and when it answers only a
 * part or has them split.
 */
import { describe, expect, it } from 'vitest';
import { CounterBench, HITS, saltedCounter } from '../../../test/support/fixtures/counter-bench.ts';
import { partitionOf } from '../../common/hash.ts';
import { COALESCED_OPERATIONS_MAX, COALESCED_REPLY_BYTES_TARGET } from '../../common/limits.ts';
import type { BatchItem, Request } from '../../wire/protocol/index.ts';

const NAMES = Array.from({ length: 600 }, (_, at) => `key${at}`);
/** Of partition 0, which `a` leads, without a hash tag in common. */
const OWN = NAMES.filter((key) => partitionOf(Buffer.from(key), 3) === 0);
const [A, B, C] = OWN as [string, string, string];
const OTHER_PARTITION_KEY = NAMES.find((key) => !OWN.includes(key))!;

function put(key: string, value: Uint8Array = Buffer.from(key)): BatchItem {
  return { key: Buffer.from(key), operation: 'put', put: { value, codec: 1, ttlMs: 0 } };
}

function write(bench: CounterBench, items: BatchItem[], fields: Partial<Request> = {}, node = 'a'): string {
  const id = bench.request(
    node,
    { operation: 'batch', batch: { items, run: true }, sequence: 9, ...fields },
    A,
  );
  bench.advance(100);
  return bench.replySummary(node, id);
}

/** Returns the values with which a coalesced get is answered, or its other result. */
function read(bench: CounterBench, keys: readonly string[], node = 'a'): string[] | string {
  const id = bench.request(
    node,
    { operation: 'gets', gets: { keys: keys.map((key) => Buffer.from(key)) } },
    A,
  );
  bench.advance(100);
  const values = bench.reply(node, id)?.values?.values;
  return (
    values?.map(({ found, value }) => (found ? String(value) : 'absent')) ?? bench.replySummary(node, id)
  );
}

describe('a coalesced write', () => {
  it('is one entry for keys of any hash tags, which a retry finds at the next leader', () => {
    const bench = new CounterBench();
    const before = bench.node('a').replica.log.lastIndex;
    expect(write(bench, [put(A), put(B)])).toBe('quorum');
    expect(bench.node('a').replica.log.lastIndex).toBe(before + 1);
    expect(write(bench, [{ key: Buffer.from(B), operation: 'delete', delete: {} }], { sequence: 10 })).toBe(
      'quorum',
    );
    bench.lead('b', 2);
    bench.advance(200);
    expect(write(bench, [put(A), put(B)], {}, 'b')).toBe('quorum');
    expect(read(bench, [A, B], 'b')).toEqual([A, 'absent']);
  });

  it('and its probe batch exclude each other, and only the receipt of the probe batch has an item', () => {
    const condition = { kind: 'CONDITION_EXISTS', version: 0 } as const;
    const check: BatchItem = { key: Buffer.from(A), operation: 'check', check: {}, condition };
    for (const isRunFirst of [true, false]) {
      const bench = new CounterBench();
      const both = [{ items: [put(A), put(B)], run: true }, { items: [check] }];
      const ids = (isRunFirst ? both : both.toReversed()).map((batch) => {
        const id = bench.request('a', { operation: 'batch', batch }, A);
        bench.advance(100);
        return id;
      });
      expect(ids.map((id) => bench.reply('a', id)!.receipt!.items.length)).toEqual(
        isRunFirst ? [0, 0] : [1, 1],
      );
      expect(read(bench, [B])).toEqual([isRunFirst ? B : 'absent']);
    }
  });

  it('is refused with a key of another partition', () => {
    const bench = new CounterBench();
    expect(write(bench, [put(A), put(OTHER_PARTITION_KEY)])).toBe('CROSS_PARTITION not_applied');
    expect(read(bench, [A, OTHER_PARTITION_KEY])).toBe('CROSS_PARTITION not_applied');
  });

  it('is refused with a key twice, a condition, an increment, or too many writes', () => {
    const bench = new CounterBench();
    const refused: BatchItem[][] = [
      [put(A), put(A)],
      [{ ...put(A), condition: { kind: 'CONDITION_ABSENT', version: 0 } }],
      [{ key: Buffer.from(A), operation: 'increment', increment: { delta: 1, ttlMs: 0 } }],
      OWN.slice(0, COALESCED_OPERATIONS_MAX + 1).map((key) => put(key)),
    ];
    for (const items of refused) expect(write(bench, items)).toBe('INVALID_ARGUMENT not_applied');
    expect(write(bench, refused[3]!.slice(1))).toBe('quorum');
  });

  it('does not wait for the copies of one of its keys', () => {
    const bench = new CounterBench();
    bench.request('a', { operation: 'salt', salt: { copies: 1 } }, A);
    bench.advance(300);
    expect(write(bench, [put(B), put(A)])).toBe('BATCH_TOO_LARGE not_applied');
    expect(write(bench, [put(B), put(C)])).toBe('quorum');
  });

  it('that is lost after a leader acknowledgement counts as all of its writes', () => {
    const bench = new CounterBench();
    const [a, b, c] = bench.trio;
    bench.cut.add('a');
    expect(write(bench, [put(A), put(B), put(C)], { ack: 'ACK_LEADER' })).toBe('leader');
    bench.lead('b', 2, [b, c]);
    bench.cut.delete('a');
    bench.advance(1_000);
    expect(a.events.filter(({ event }) => event === 'leader_writes_lost')).toMatchObject([{ lost: 3 }]);
  });
});

describe('a coalesced get', () => {
  it('is not answered by a leader that no quorum confirms', () => {
    const bench = new CounterBench();
    const [, b, c] = bench.trio;
    bench.cut.add('a');
    bench.lead('b', 2, [b, c]);
    bench.advance(100);
    expect(write(bench, [put(A), put(B)], {}, 'b')).toBe('quorum');
    expect(read(bench, [A, B])).toBe('none');
  });

  it('has a bounded number of well-formed keys', () => {
    const bench = new CounterBench();
    expect(read(bench, [])).toBe('INVALID_ARGUMENT not_applied');
    expect(read(bench, OWN.slice(0, COALESCED_OPERATIONS_MAX + 1))).toBe('INVALID_ARGUMENT not_applied');
    expect(read(bench, [A, ''])).toBe('KEY_TOO_LARGE not_applied');
    expect(read(bench, OWN.slice(0, COALESCED_OPERATIONS_MAX))).toHaveLength(COALESCED_OPERATIONS_MAX);
  });

  it('is answered only up to a salted counter', () => {
    const bench = saltedCounter();
    expect(read(bench, [A, HITS, B])).toEqual(['absent']);
    expect(read(bench, [HITS, A])).toEqual([]);
  });

  it('is answered only up to a limit on the size of its values', () => {
    const bench = new CounterBench();
    const long = Buffer.alloc(COALESCED_REPLY_BYTES_TARGET / 2, 'x');
    expect(write(bench, [put(A, long), put(B, long), put(C, long)])).toBe('quorum');
    expect(read(bench, [A, B, C]).length).toBe(2);
  });
});
