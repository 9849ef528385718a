import { expect, it } from 'vitest';
import { RingkeepError } from '../../common/errors.ts';
import { collectHotKeys } from '../../router/shell/cluster-hot-keys.ts';
import type { HotReply } from '../../wire/protocol/index.ts';
import { formatHotJson, toHotFigures } from './hot-figures.ts';
import { mergeHot } from './hot-totals.ts';

/** Builds a node's reply: keys of partition 1 with their reads and writes. */
function hotReply(keys: Readonly<Record<string, readonly [number, number]>>): HotReply {
  const list = Object.entries(keys).map(([key, [reads, writes]]) => ({
    keyspace: '',
    key: Buffer.from(key),
    partition: 1,
    reads,
    writes,
    error: 0.5,
    counter: false,
  }));
  const reads = list.reduce((sum, key) => sum + key.reads, 0);
  const writes = list.reduce((sum, key) => sum + key.writes, 0);
  return {
    seconds: 10,
    reads,
    writes,
    keys: list,
    partitions: [{ partition: 1, reads, writes }],
    nodes: [],
    salts: [],
  };
}

it('adds up the counts that nodes report for the same key and partition', () => {
  const merged = mergeHot(
    [
      { node: 'n10', reply: hotReply({ a: [5, 1], b: [10, 0] }), problem: '' },
      { node: 'n2', reply: hotReply({ a: [8, 0], c: [2, 0] }), problem: '' },
      { node: 'n3', reply: null, problem: 'away' },
    ],
    2,
  );
  expect(merged.keys.map(({ key, reads, writes, error }) => [`${key}`, reads, writes, error])).toEqual([
    ['a', 13, 1, 1],
    ['b', 10, 0, 0.5],
  ]);
  expect(merged.partitions).toEqual([{ partition: 1, reads: 25, writes: 1 }]);
  expect([merged.reads, merged.writes, merged.seconds]).toEqual([25, 1, 10]);
  expect(merged.nodes.map(({ node, problem }) => node + problem)).toEqual(['n2', 'n3away', 'n10']);
});

it('keeps keys of different keyspaces apart', () => {
  const other = hotReply({ a: [1, 0] });
  const reply = { ...other, keys: other.keys.map((key) => ({ ...key, keyspace: 'x' })) };
  const merged = mergeHot(
    [
      { node: 'n1', reply: hotReply({ a: [2, 0] }), problem: '' },
      { node: 'n2', reply, problem: '' },
    ],
    9,
  );
  expect(merged.keys.map(({ keyspace }) => keyspace)).toEqual(['', 'x']);
});

it('asks each node for more keys than it reports, and skips nodes that do not answer', async () => {
  const limits: number[] = [];
  const merged = await collectHotKeys(['n1', 'n2'], 0, String, async (node, limit) => {
    limits.push(limit);
    if (node === 'n2') throw new RingkeepError('UNAVAILABLE', 'gone');
    return hotReply({ a: [1, 0] });
  });
  expect(limits).toEqual([40, 40]);
  expect(merged.nodes).toEqual([
    { node: 'n1', reads: 1, writes: 0, problem: '' },
    { node: 'n2', reads: 0, writes: 0, problem: 'UNAVAILABLE: gone' },
  ]);
});

it('lists each salted key once, even if several nodes report it', () => {
  const salted = (key: Buffer, partition: number) => ({
    keyspace: '',
    key,
    partition,
    node: 'n1',
    waitingWrites: 0,
    automatic: false,
    copies: [{ partition: 7, node: 'n2', held: true }],
  });
  const [a, b] = [salted(Buffer.from('a'), 1), salted(Buffer.of(255), 2)];
  const reply = mergeHot(
    [
      { node: 'n1', reply: { ...hotReply({}), salts: [b, a] }, problem: '' },
      { node: 'n2', reply: { ...hotReply({}), salts: [a] }, problem: '' },
    ],
    9,
  );
  expect(reply.salts.map(({ partition }) => partition)).toEqual([1, 2]);
  const { salts } = JSON.parse(formatHotJson(toHotFigures(reply)));
  expect(salts).toEqual([
    { ...a, key: 'a' },
    { ...b, key: { $base64: '/w==' } },
  ]);
});

it('shows shares, and shows binary keys as bytes', () => {
  const reply = mergeHot([{ node: 'n1', reply: hotReply({ a: [3, 0], b: [0, 1] }), problem: '' }], 9);
  const figures = toHotFigures(reply);
  expect(figures.keys.map(({ share }) => share)).toEqual([0.75, 0.25]);
  expect(figures.nodes[0]!.share).toBe(1);
  const [first] = reply.keys;
  const shown = JSON.parse(
    formatHotJson(toHotFigures({ ...reply, keys: [{ ...first!, key: Buffer.of(255) }, first!] })),
  );
  expect(shown.keys.map(({ key }: { key: unknown }) => key)).toEqual([{ $base64: '/w==' }, 'a']);
  expect(toHotFigures({ ...reply, reads: 0, writes: 0 }).keys[0]!.share).toBe(0);
});
