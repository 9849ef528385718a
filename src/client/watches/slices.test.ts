/** Tests range reads against scripted replies that a real split produces only briefly. */
import { expect, it } from 'vitest';
import { collect } from '../../../test/support/consumers.ts';
import { NO_BYTES } from '../../common/bytes/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { OperationSpec } from '../calls/index.ts';
import type { KeyspaceContext } from '../context/context.ts';
import { rangeOf } from '../ranges/range.ts';
import { scanPages } from '../scans/export-scan.ts';
import { listKeyspaces } from '../scans/keyspace-list.ts';
import { countRows, scanQuery, scanRows } from '../scans/scan.ts';
import { WatchFeed } from './watch-feed.ts';

const ALL = rangeOf('', {});
const SPLIT = new RingkeepError('PARTITION_SPLIT', 'the partition has been split');

/** The only partition has been split at index 10. Each half has an empty page, and then one with a row. */
async function submit({ modulus, scan, watch }: OperationSpec): Promise<unknown> {
  if (watch !== null && watch.after < 9) return { changes: [], index: 9, more: true };
  if (modulus === 1) throw SPLIT;
  if (scan!.cursor.length === 0) return { rows: [], count: 0, cursor: Buffer.from('\0a') };
  // A count asks for the ranges between the internal keys separately. Only the last has the row.
  if (scan!.to?.length) return { rows: [], count: 0, cursor: NO_BYTES };
  return { rows: [{ keyspace: '', key: Buffer.from(`b${scan!.partition}`) }], count: 1, cursor: NO_BYTES };
}

const context = {
  runner: { submit },
  cluster: { basePartitions: 1, partitions: 1 },
  name: '',
  requestTimeoutMs: 1_000,
} as unknown as KeyspaceContext;

function feedAt(cursor: Uint8Array | null): WatchFeed {
  const options = { context, range: ALL, keysOnly: true, signal: new AbortController().signal };
  return new WatchFeed({ partition: 0, modulus: 1 }, options, { index: 3, skip: 0, cursor });
}

it('does not take an empty page for the end of a scan, count, export or list of keyspaces', async () => {
  expect(await collect(scanRows(context, scanQuery(context, ALL, 'SCAN_KEYS', {})))).toHaveLength(2);
  expect(await countRows(context, '', {})).toBe(2);
  expect((await collect(scanPages(context, { partition: 0 }))).flatMap(({ rows }) => rows)).toHaveLength(2);
  expect(await listKeyspaces(context, {})).toEqual(['']);
});

it('asks the parent for the changes before a split that interrupts an initial scan', async () => {
  const cursor = Buffer.from('a');
  const feed = feedAt(cursor);
  await feed.next();
  await expect(feed.next()).rejects.toBe(SPLIT);
  const position = { index: 9, skip: 0, cursor };
  expect(feed.fork().map((half) => half.position)).toEqual([position, position]);
});

it('is not current after a reply that stops at a split', async () => {
  const feed = feedAt(null);
  await feed.nextConfirmed();
  await expect(feed.nextConfirmed()).rejects.toBe(SPLIT);
  expect(feed.currentAt).toBe(Number.NEGATIVE_INFINITY);
});
