/**
 * Scans a keyspace by reading pages from its partitions and merging them in key order. Each page is a
 * separate linearizable read with its own retries. Its cursor says where the next page begins, so any node
 * can serve that page. A scan is not a snapshot: a key that exists throughout the scan is returned once, and
 * a key that is created or deleted meanwhile may or may not be returned. A read view (read-view.ts) provides
 * snapshot pages. If a partition is split, both halves continue at its cursor.
 * INVARIANT: per partition, at most one page is buffered and one is in flight. No further page is requested
 * until the caller has consumed the buffered one.
 */

import { asBuffer, detached, NO_BYTES, ownCopy } from '../../common/bytes/bytes.ts';
import type { Slice } from '../../common/cluster/partition-map.ts';
import { assert } from '../../common/errors.ts';
import { internalPrefixOf } from '../../common/keyspaces/internal-keys.ts';
import { SCAN_BYTES_MAX } from '../../common/limits.ts';
import { keyspaceStart, type Reply, type ScanContent } from '../../wire/protocol/index.ts';
import {
  type AnsweredOperation,
  checkOptionNames,
  checkSignal,
  createSpec,
  decodeValue,
  invalid,
  isIntegerIn,
  type Key,
  type OperationSpec,
  type ScanPage,
  type ScanRow,
  throwUnexpectedReply,
  timeoutOf,
} from '../calls/index.ts';
import type { KeyspaceContext } from '../context/index.ts';
import { mapBounded, whenConnected } from '../context/index.ts';
import type { OperationPriority } from '../engine/index.ts';
import {
  halvesIn,
  isEmpty,
  isHidden,
  prefixEnd,
  RANGE_NAMES,
  type Range,
  type RangeOptions,
  rangeOf,
  slicesIn,
  unlessSplit,
  visiblePartsOf,
  visibleRangeOf,
  visitPages,
} from '../ranges/index.ts';

/** Options of a count. */
export interface CountOptions extends RangeOptions {
  /** The timeout for each page, including all retries, in ms. */
  readonly timeoutMs?: number | undefined;
  /** Aborting this signal ends the count or scan with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of a scan. */
export interface ScanOptions extends CountOptions {
  /** Scans in descending key order. */
  readonly reverse?: boolean | undefined;
  /** The maximum number of keys to return. `Infinity`, the default, means no limit. */
  readonly limit?: number;
  /**
   * The approximate size of one partition's page, from 1 byte to 1 MiB. Defaults to 1 MiB divided by the
   * number of partitions, but at least 16 KiB.
   */
  readonly pageBytes?: number | undefined;
}

/** A key returned by a scan, with its metadata. */
export interface ScannedKey {
  /** The key as a string. Invalid UTF-8 appears as replacement characters; use `keyBytes` for binary keys. */
  readonly key: string;
  /** The exact bytes of the key. */
  readonly keyBytes: Uint8Array;
  /** Version of the write that produced its value; 0 for a salted counter. */
  readonly version: number;
  /**
   * The expiry time, in ms since 1970 on the clock of the partition's leader. Null if the key never expires.
   */
  readonly expiresAt: number | null;
}

/** A key with its value. */
export interface ScannedEntry<T = unknown> extends ScannedKey {
  /** The value, decoded by the codec that it was stored with. */
  readonly value: T;
}

const COUNT_NAMES: ReadonlySet<string> = new Set([...RANGE_NAMES, 'timeoutMs', 'signal']);
const SCAN_NAMES: ReadonlySet<string> = new Set([...COUNT_NAMES, 'reverse', 'limit', 'pageBytes']);
/** The names of the options of a scan in a transaction. */
export const TRANSACTION_SCAN_NAMES: ReadonlySet<string> = new Set([
  ...RANGE_NAMES,
  'reverse',
  'limit',
  'pageBytes',
]);
const PAGE_BYTES_MIN = 16 * 1024;
const COUNT_CONCURRENCY_MIN = 4;

/** The parameters shared by all page requests of one scan. */
export interface PageQuery {
  readonly range: Range;
  readonly content: ScanContent;
  readonly reverse: boolean;
  /** The maximum number of rows over all pages. Infinity means no limit. */
  readonly limit: number;
  /** The approximate page size in bytes. 0 selects the default. */
  readonly pageBytes: number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | null;
  /** The id of the read view to read from. Empty to read the current state. */
  readonly view: string;
}

/** Validates the options of a scan and returns its page query. */
export function scanQuery(
  context: KeyspaceContext,
  range: Range,
  content: ScanContent,
  options: ScanOptions,
): PageQuery {
  checkOptionNames('scan', options, SCAN_NAMES);
  const { reverse = false, pageBytes } = options;
  const limit = 'limit' in options ? options.limit : Number.POSITIVE_INFINITY;
  if (typeof reverse !== 'boolean') throw invalid('reverse must be true or false');
  if (limit !== Number.POSITIVE_INFINITY && !isIntegerIn(limit, 0))
    throw invalid('limit must be a whole number of at least 0; for no limit, omit it or pass Infinity');
  if (pageBytes !== undefined && !isIntegerIn(pageBytes, 1, SCAN_BYTES_MAX))
    throw invalid(`pageBytes must be from 1 to ${SCAN_BYTES_MAX}`);
  const timeoutMs = timeoutOf(context, options);
  const signal = checkSignal(options.signal);
  return { range, content, reverse, limit, pageBytes: pageBytes ?? 0, timeoutMs, signal, view: '' };
}

/** Returns the default size of one partition's page, in bytes. */
export function defaultPageBytes(partitions: number): number {
  return Math.max(PAGE_BYTES_MIN, Math.floor(SCAN_BYTES_MAX / partitions));
}

/** Parses the reply to a scan request into a page. */
export function asPage(reply: Reply, operation: AnsweredOperation): ScanPage {
  const { cursor, index = 0, count = 0, view = '' } = reply.rows ?? throwUnexpectedReply(reply, operation);
  return { rows: operation.rows ?? [], cursor: ownCopy(cursor), index, count, view };
}

/** Requests one scan page from a slice. Rejects with PARTITION_SPLIT if that has been split. */
export function readPage(
  { runner, cluster, name }: KeyspaceContext,
  { partition, modulus }: Slice,
  query: PageQuery,
  cursor: Uint8Array,
  rowsMax: number,
  viewUse: 'VIEW_NONE' | 'VIEW_OPEN' | 'VIEW_CLOSE' = 'VIEW_NONE',
): Promise<ScanPage> {
  const { range, content, reverse, timeoutMs, signal, view, pageBytes } = query;
  const spec = createSpec('scan', asPage, name, NO_BYTES, performance.now() + timeoutMs);
  spec.signal = signal;
  spec.modulus = modulus;
  spec.scan = {
    partition,
    cursor,
    bytesMax: pageBytes || defaultPageBytes(cluster.partitions),
    allKeyspaces: false,
    from: range.from,
    to: range.to,
    reverse,
    content,
    view,
    viewUse,
    rowsMax: Math.min(rowsMax, 2 ** 31),
  };
  return runner.submit(spec);
}

/** Removes the hidden keys from a page. If its cursor lies among such keys, moves it past them, since they may be many. */
function withoutHiddenKeys(page: ScanPage, keyspace: string, { range, reverse }: PageQuery): ScanPage {
  if (!range.hidesInternalKeys) return page;
  const rows = page.rows.filter(({ key }) => !isHidden(range, key));
  const start = keyspaceStart(keyspace);
  const prefix = internalPrefixOf(page.cursor.subarray(start.length));
  if (prefix === undefined) return { ...page, rows };
  const first = detached(Buffer.concat([start, Buffer.from(prefix)]));
  return { ...page, rows, cursor: reverse ? first : prefixEnd(first) };
}

/** The non-empty pages of one slice. At its end, it returns the pages of the slice's halves if that was split. */
interface SlicePages extends AsyncGenerator<readonly ScanRow[], readonly SlicePages[], undefined> {}

/**
 * Yields the rows of a query in one slice, starting at the cursor `from`, one non-empty page at a time. Prefetches
 * one page. The slice of a read view is never split.
 */
export async function* partitionPages(
  context: KeyspaceContext,
  slice: Slice,
  query: PageQuery,
  from: Uint8Array = NO_BYTES,
): SlicePages {
  let remaining = query.limit;
  let cursor = from;
  let prefetch: Promise<ScanPage> | null = readPage(context, slice, query, cursor, remaining);
  while (prefetch !== null) {
    const stored: ScanPage | null = await unlessSplit(prefetch);
    if (stored === null) {
      const rest = { ...query, limit: remaining };
      return halvesIn(query.range, slice).map((half) => partitionPages(context, half, rest, cursor));
    }
    const page = withoutHiddenKeys(stored, context.name, query);
    remaining -= page.rows.length;
    cursor = page.cursor;
    // A page without rows need not be the last one: its keys may all have moved to the other half.
    const isLast = cursor.length === 0 || remaining <= 0;
    prefetch = isLast ? null : readPage(context, slice, query, cursor, remaining);
    // A prefetch error is thrown when the page is awaited. Until then, it must not count as an unhandled
    // rejection.
    prefetch?.catch(() => undefined);
    if (page.rows.length > 0) yield page.rows;
  }
  return [];
}

/**
 * The state of one partition while a scan merges the partitions in key order: its current page, the index of
 * its next row, and its remaining pages.
 */
interface MergeSource {
  readonly rows: readonly ScanRow[];
  at: number;
  readonly pages: SlicePages;
}

/**
 * Inserts one partition's `source` so that `sources` stays sorted by the key of each source's next row. The
 * source whose row comes first in the scan is last in the array.
 */
function insertSource(sources: MergeSource[], source: MergeSource, reverse: boolean): void {
  const { key } = source.rows[source.at]!;
  let low = 0;
  for (let high = sources.length; low < high;) {
    const middle = (low + high) >> 1;
    const { rows, at } = sources[middle]!;
    const order = Buffer.compare(key, rows[at]!.key);
    if (reverse ? order > 0 : order < 0) low = middle + 1;
    else high = middle;
  }
  sources.splice(low, 0, source);
}

/**
 * Yields the rows of a query in key order. `slices` lists the slices to read; by default they are
 * derived from the range.
 */
export async function* scanRows(
  context: KeyspaceContext,
  query: PageQuery,
  slices?: readonly Slice[],
): AsyncGenerator<ScanRow, void, undefined> {
  const { range, limit, reverse, timeoutMs } = query;
  if (isEmpty(range) || limit === 0) return;
  const { cluster } = context;
  if (cluster.partitions === 0) await whenConnected(context, timeoutMs, query.signal);
  const sources: MergeSource[] = [];
  const load = async (pages: SlicePages): Promise<void> => {
    const { done, value } = await pages.next();
    if (done) await Promise.all(value.map(load));
    else insertSource(sources, { rows: value, at: 0, pages }, reverse);
  };
  const targets = slices ?? slicesIn(range, cluster);
  await Promise.all(targets.map((slice) => load(partitionPages(context, slice, query))));
  for (let yielded = 0; yielded < limit; yielded++) {
    const source = sources.pop();
    if (source === undefined) return;
    const row = source.rows[source.at++];
    assert(row !== undefined, 'every partition in the merge has a next row');
    yield row;
    if (source.at < source.rows.length) insertSource(sources, source, reverse);
    else await load(source.pages);
  }
}

/**
 * A progress callback for a count. It receives the number of keys so far and an estimated total, which is
 * null until one partition has been counted completely.
 */
export type CountProgress = (count: number, total: number | null) => void;

function countQuery(context: KeyspaceContext, range: Range, options: CountOptions): PageQuery {
  checkOptionNames('count', options, COUNT_NAMES);
  return { ...scanQuery(context, range, 'SCAN_COUNT', options), pageBytes: SCAN_BYTES_MAX };
}

/**
 * Counts the keys of one slice, by default over the whole keyspace. `onPage` is called with the count of
 * each page.
 */
export async function countPartition(
  context: KeyspaceContext,
  slice: Slice,
  query = countQuery(context, rangeOf('', {}), {}),
  onPage: (keys: number) => void = () => {},
): Promise<number> {
  let count = 0;
  const countRange = (range: Range): Promise<void> =>
    visitPages(range, slice, async (part, cursor) => {
      const page = await readPage(context, part, { ...query, range }, cursor, Number.POSITIVE_INFINITY);
      count += page.count;
      onPage(page.count);
      return page.cursor;
    });
  // A node reports only a number, from which hidden keys could not be removed.
  await Promise.all(visiblePartsOf(query.range).map(countRange));
  return count;
}

/**
 * Implements `Keyspace.count`. With `rangeOf` as `toRange`, it counts internal keys too. If a `progress` callback is given, only some partitions are counted at a time,
 * so that the first results give an estimate of the total.
 */
export async function countRows(
  context: KeyspaceContext,
  prefix: Key,
  options: CountOptions,
  toRange = visibleRangeOf,
  progress?: CountProgress,
): Promise<number> {
  const range = toRange(prefix, options);
  const query = countQuery(context, range, options);
  const { cluster } = context;
  if (isEmpty(range)) return 0;
  if (cluster.partitions === 0) await whenConnected(context, query.timeoutMs, query.signal);
  const slices = slicesIn(range, cluster);
  const completed = { partitions: 0, keys: 0 };
  let count = 0;
  const onPage = (keys: number): void => {
    count += keys;
    progress?.(
      count,
      completed.partitions === 0 ? null : (completed.keys * slices.length) / completed.partitions,
    );
  };
  const countOne = async (slice: Slice): Promise<void> => {
    const keys = await countPartition(context, slice, query, onPage);
    completed.keys += keys;
    completed.partitions += 1;
  };
  await mapBounded(slices, countOne, progress && Math.max(COUNT_CONCURRENCY_MIN, slices.length >> 2));
  return count;
}

/** Converts a row to the key object that callers receive. */
export function toScannedKey({ key, version, expiresAt }: ScanRow): ScannedKey {
  return { key: asBuffer(key).toString('utf8'), keyBytes: key, version, expiresAt: expiresAt || null };
}

/** Converts a row to the entry that callers receive, decoding its value. */
export function toScannedEntry<T>(row: ScanRow): ScannedEntry<T> {
  return { ...toScannedKey(row), value: decodeValue(row.codec, row.value) as T };
}

/** Yields the rows of a query, each transformed by `convert`. */
export async function* scanMapped<R>(
  context: KeyspaceContext,
  query: PageQuery,
  convert: (row: ScanRow) => R,
  slices?: readonly Slice[],
): AsyncGenerator<R, void, undefined> {
  for await (const row of scanRows(context, query, slices)) yield convert(row);
}

/** Returns a context whose scans read each page through `read`. It must be used only for scans. */
export function withPageReader(
  context: KeyspaceContext,
  read: (
    spec: OperationSpec<ScanPage>,
    timer?: unknown,
    traceParent?: string,
    priority?: OperationPriority,
  ) => Promise<ScanPage>,
): KeyspaceContext {
  const submit = read as KeyspaceContext['runner']['submit'];
  return { ...context, runner: { submit, ready: (timeoutMs) => context.runner.ready(timeoutMs) } };
}
