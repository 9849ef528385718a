/**
 * Scans of a keyspace: pages of its partitions, merged into the order of the keys. Each page is one linearizable read with retries of its own, and
 * says by its cursor where the next one begins, so it makes no difference which node answers that. Together they are no snapshot: a key that is
 * there all the time is told once, one that comes or goes meanwhile may be told or not. A read view (read-view.ts) has pages of one moment.
 * INVARIANT: of each partition at most one page is held and one under way; nothing is asked for while the caller has not used up what there is.
 */

import { asBuffer, NO_BYTES } from '../../common/bytes.ts';
import { assert } from '../../common/errors.ts';
import { SCAN_BYTES_MAX } from '../../common/limits.ts';
import type { Reply, ScanContent } from '../../wire/protocol/index.ts';
import {
  type AnsweredOperation,
  checkOptionNames,
  checkSignal,
  createSpec,
  decodeValue,
  detachBytes,
  invalid,
  isIntegerIn,
  type Key,
  type ScanPage,
  type ScanRow,
  throwUnexpectedReply,
  timeoutOf,
} from '../calls/index.ts';
import { mapBounded } from './concurrency.ts';
import type { KeyspaceContext } from './context.ts';
import { isEmpty, partitionsOf, RANGE_NAMES, type Range, type RangeOptions, rangeOf } from './range.ts';

/** Options of a count. */
export interface CountOptions extends RangeOptions {
  /** Time of one page with all its retries, in ms. */
  readonly timeoutMs?: number;
  /** Ends it with CANCELLED. */
  readonly signal?: AbortSignal;
}

/** Options of a scan. */
export interface ScanOptions extends CountOptions {
  /** From the last key to the first. */
  readonly reverse?: boolean;
  /** Ends after so many keys. */
  readonly limit?: number;
  /** Bytes of a page of one partition, about, from 1 to 1 MiB; default: 1 MiB divided by the number of partitions, at least 16 KiB. */
  readonly pageBytes?: number;
}

/** A key that a scan has met. */
export interface ScannedKey {
  /** The key as text. One that is not UTF-8 has replacement characters here: use `keyBytes`. */
  readonly key: string;
  /** The key itself. */
  readonly keyBytes: Uint8Array;
  /** Version of the write that produced its value; 0 for a salted counter. */
  readonly version: number;
  /** When it goes, in ms since 1970 by the clock of its partition's leader; null: it stays. */
  readonly expiresAt: number | null;
}

/** A key with its value. */
export interface ScannedEntry<T = unknown> extends ScannedKey {
  /** Decoded by the codec it was stored with. */
  readonly value: T;
}

const COUNT_NAMES: ReadonlySet<string> = new Set([...RANGE_NAMES, 'timeoutMs', 'signal']);
const SCAN_NAMES: ReadonlySet<string> = new Set([...COUNT_NAMES, 'reverse', 'limit', 'pageBytes']);
const PAGE_BYTES_MIN = 16 * 1024;
const COUNT_CONCURRENCY_MIN = 4;

/** What pages are asked for. */
export interface PageQuery {
  readonly range: Range;
  readonly content: ScanContent;
  readonly reverse: boolean;
  /** Rows of all pages; Infinity: no bound. */
  readonly limit: number;
  /** 0: the default. */
  readonly pageBytes: number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | null;
  /** Id of the read view that is read; empty: none is. */
  readonly view: string;
}

/** Checks the options of a scan. */
export function scanQuery(
  context: KeyspaceContext,
  range: Range,
  content: ScanContent,
  options: ScanOptions,
): PageQuery {
  checkOptionNames('scan', options, SCAN_NAMES);
  const { reverse = false, limit = Number.POSITIVE_INFINITY, pageBytes } = options;
  if (typeof reverse !== 'boolean') throw invalid('reverse must be true or false');
  if (limit !== Number.POSITIVE_INFINITY && !isIntegerIn(limit, 0))
    throw invalid('limit must be a whole number of at least 0');
  if (pageBytes !== undefined && !isIntegerIn(pageBytes, 1, SCAN_BYTES_MAX))
    throw invalid(`pageBytes must be from 1 to ${SCAN_BYTES_MAX}`);
  const timeoutMs = timeoutOf(context, options);
  const signal = checkSignal(options.signal);
  return { range, content, reverse, limit, pageBytes: pageBytes ?? 0, timeoutMs, signal, view: '' };
}

/** Returns the bytes of a page of one partition, where the caller names none. */
export function defaultPageBytes(partitions: number): number {
  return Math.max(PAGE_BYTES_MIN, Math.floor(SCAN_BYTES_MAX / partitions));
}

/** Reads the answer to a scan. */
export function asPage(reply: Reply, operation: AnsweredOperation): ScanPage {
  const { cursor, index = 0, count = 0, view = '' } = reply.rows ?? throwUnexpectedReply(reply, operation);
  return { rows: operation.rows ?? [], cursor: detachBytes(cursor), index, count, view };
}

/** Asks for one page. */
export function readPage(
  { runner, cluster, name }: KeyspaceContext,
  partition: number,
  query: PageQuery,
  cursor: Uint8Array,
  rowsMax: number,
  viewUse: 'VIEW_NONE' | 'VIEW_OPEN' | 'VIEW_CLOSE' = 'VIEW_NONE',
): Promise<ScanPage> {
  const { range, content, reverse, timeoutMs, signal, view, pageBytes } = query;
  const spec = createSpec('scan', asPage, name, NO_BYTES, performance.now() + timeoutMs);
  spec.signal = signal;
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
    // Always a bound: nodes that know none do not tell all that is needed here.
    rowsMax: Math.min(rowsMax, 2 ** 31),
  };
  return runner.submit(spec);
}

/** Yields the rows of a query in one partition, behind `cursor`, a page at a time and none that is empty. Reads one page ahead. */
export async function* partitionPages(
  context: KeyspaceContext,
  partition: number,
  query: PageQuery,
  cursor: Uint8Array = NO_BYTES,
): AsyncGenerator<readonly ScanRow[], void, undefined> {
  let remaining = query.limit;
  let prefetch: Promise<ScanPage> | null = readPage(context, partition, query, cursor, remaining);
  while (prefetch !== null) {
    const page: ScanPage = await prefetch;
    remaining -= page.rows.length;
    prefetch =
      page.cursor.length === 0 || remaining <= 0
        ? null
        : readPage(context, partition, query, page.cursor, remaining);
    // Looked at when it is needed; until then its failure is nobody's.
    prefetch?.catch(() => undefined);
    if (page.rows.length > 0) yield page.rows;
  }
}

/** A partition in the merge: the page at hand, its next row, and the pages to come. */
interface MergeSource {
  readonly rows: readonly ScanRow[];
  at: number;
  readonly pages: AsyncIterator<readonly ScanRow[], void>;
}

/** Keeps `runs` sorted by their next rows; the one whose row comes first in the scan is last. */
function insertSource(sources: MergeSource[], source: MergeSource, reverse: boolean): void {
  const { key } = source.rows[source.at]!;
  let low = 0;
  for (let high = sources.length; low < high; ) {
    const middle = (low + high) >> 1;
    const { rows, at } = sources[middle]!;
    const order = Buffer.compare(key, rows[at]!.key);
    if (reverse ? order > 0 : order < 0) low = middle + 1;
    else high = middle;
  }
  sources.splice(low, 0, source);
}

/** Yields the rows of a query in the order of their keys. `partitions`: where they may lie; absent: as the range says. */
export async function* scanRows(
  context: KeyspaceContext,
  query: PageQuery,
  partitions?: readonly number[],
): AsyncGenerator<ScanRow, void, undefined> {
  const { range, limit, reverse, timeoutMs } = query;
  if (isEmpty(range) || limit === 0) return;
  const { runner, cluster } = context;
  if (cluster.partitions === 0) await runner.ready(timeoutMs);
  const sources: MergeSource[] = [];
  const load = async (pages: MergeSource['pages']): Promise<void> => {
    const { done, value } = await pages.next();
    if (!done) insertSource(sources, { rows: value, at: 0, pages }, reverse);
  };
  const targets = partitions ?? partitionsOf(range, cluster.partitions);
  await Promise.all(targets.map((partition) => load(partitionPages(context, partition, query))));
  for (let yielded = 0; yielded < limit; yielded++) {
    const source = sources.pop();
    if (source === undefined) return;
    const row = source.rows[source.at++];
    assert(row !== undefined, 'a partition without a row is not among those that are merged');
    yield row;
    if (source.at < source.rows.length) insertSource(sources, source, reverse);
    else await load(source.pages);
  }
}

/** How far a count has come: the keys so far, and a guess at all of them once a partition is through. */
export type CountProgress = (count: number, total: number | null) => void;

function countQuery(context: KeyspaceContext, range: Range, options: CountOptions): PageQuery {
  checkOptionNames('count', options, COUNT_NAMES);
  return { ...scanQuery(context, range, 'SCAN_COUNT', options), pageBytes: SCAN_BYTES_MAX };
}

/** Counts the keys of one partition, by default all of the keyspace; `add` is told those of each page. */
export async function countPartition(
  context: KeyspaceContext,
  partition: number,
  query = countQuery(context, rangeOf('', {}), {}),
  onPage: (keys: number) => void = () => {},
): Promise<number> {
  let count = 0;
  let cursor = NO_BYTES;
  do {
    const page = await readPage(context, partition, query, cursor, Number.POSITIVE_INFINITY);
    count += page.count;
    onPage(page.count);
    cursor = page.cursor;
  } while (cursor.length > 0);
  return count;
}

/** Does `Keyspace.count`. With `progress`, only some partitions are counted at a time, so that the first ones tell of the rest. */
export async function countRows(
  context: KeyspaceContext,
  prefix: Key,
  options: CountOptions,
  progress?: CountProgress,
): Promise<number> {
  const range = rangeOf(prefix, options);
  const query = countQuery(context, range, options);
  const { runner, cluster } = context;
  if (isEmpty(range)) return 0;
  if (cluster.partitions === 0) await runner.ready(query.timeoutMs);
  const partitions = partitionsOf(range, cluster.partitions);
  const completed = { partitions: 0, keys: 0 };
  let count = 0;
  const onPage = (keys: number): void => {
    count += keys;
    progress?.(
      count,
      completed.partitions === 0 ? null : (completed.keys * partitions.length) / completed.partitions,
    );
  };
  const countOne = async (partition: number): Promise<void> => {
    const keys = await countPartition(context, partition, query, onPage);
    completed.keys += keys;
    completed.partitions += 1;
  };
  await mapBounded(partitions, countOne, progress && Math.max(COUNT_CONCURRENCY_MIN, partitions.length >> 2));
  return count;
}

/** Returns a row's key as it is told. */
export function toScannedKey({ key, version, expiresAt }: ScanRow): ScannedKey {
  return { key: asBuffer(key).toString('utf8'), keyBytes: key, version, expiresAt: expiresAt || null };
}

/** Returns a row as it is told. */
export function toScannedEntry<T>(row: ScanRow): ScannedEntry<T> {
  return { ...toScannedKey(row), value: decodeValue(row.codec, row.value) as T };
}

/** Yields what `told` makes of the rows of a query. */
export async function* scanMapped<R>(
  context: KeyspaceContext,
  query: PageQuery,
  convert: (row: ScanRow) => R,
  partitions?: readonly number[],
): AsyncGenerator<R, void, undefined> {
  for await (const row of scanRows(context, query, partitions)) yield convert(row);
}
