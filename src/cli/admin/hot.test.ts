import { expect, it } from 'vitest';
import { hotText } from './hot.ts';

const RATES = { reads: 120.4, writes: 2.25, share: 0.5 };

it('shows keys, partitions and nodes, and the nodes that did not answer', () => {
  const text = hotText({
    seconds: 14.4,
    reads: 240,
    writes: 4.5,
    keys: [{ ...RATES, keyspace: '', key: Buffer.from('user:1'), partition: 7, error: 0, counter: false }],
    partitions: [{ ...RATES, partition: 7 }],
    nodes: [
      { ...RATES, node: 'n1', problem: '' },
      { ...RATES, node: 'n2', problem: 'it is away' },
    ],
    salts: [],
  });
  expect(text.split('\n')).toEqual([
    '240 reads and 4.5 writes per second, over about the last 14 s.',
    'No data from n2: it is away',
    '',
    'KEY       KEYSPACE  PARTITION  READS/S  WRITES/S  SHARE',
    '"user:1"  -         7          120      2.3       50.0 %',
    '',
    'PARTITION  READS/S  WRITES/S  SHARE',
    '7          120      2.3       50.0 %',
    '',
    'NODE  READS/S  WRITES/S  SHARE',
    'n1    120      2.3       50.0 %',
  ]);
});

it('says so if there are no hot keys', () => {
  const none = { seconds: 3, reads: 0, writes: 0, keys: [], partitions: [], nodes: [], salts: [] };
  expect(hotText(none)).toBe(
    '0.0 reads and 0.0 writes per second, over about the last 3 s.\nNo key has been requested.',
  );
});

it('shows salted keys even if there were no requests', () => {
  const salted = {
    keyspace: 'pages',
    key: Buffer.from('front'),
    partition: 5,
    node: 'n1',
    waitingWrites: 1,
    automatic: false,
    copies: [
      { partition: 7, node: 'n2', held: true },
      { partition: 9, node: '', held: false },
    ],
  };
  const none = { seconds: 3, reads: 0, writes: 0, keys: [], partitions: [], nodes: [] };
  expect(
    hotText({ ...none, salts: [salted, { ...salted, copies: [], automatic: true }] })
      .split('\n')
      .slice(2),
  ).toEqual([
    '',
    'SALTED KEY  KEYSPACE  HOME              COPIES                                   WRITES WAITING  MODE',
    '"front"     pages     n1 (partition 5)  n2 (partition 7); partition 9, inactive  1               manual',
    '"front"     pages     n1 (partition 5)  -                                        1               automatic',
  ]);
});

it('escapes control characters in the names of keys and keyspaces', () => {
  const names = { keyspace: 'a\u001b\u009b', key: Buffer.from('b\u007f\u009b'), partition: 7 };
  const text = hotText({
    seconds: 1,
    reads: 1,
    writes: 1,
    partitions: [],
    nodes: [],
    keys: [{ ...RATES, ...names, error: 0, counter: false }],
    salts: [{ ...names, node: 'n1', waitingWrites: 0, automatic: false, copies: [] }],
  });
  expect(text.match(/^"b\\u007f\\u009b" +a\\u\{1b\}\\u\{9b\} /gm)).toHaveLength(2);
});
