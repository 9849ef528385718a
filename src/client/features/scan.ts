/**
 * Scans of a keyspace: pages of its partitions, merged into the order of the keys. Each page is one linearizable read with retries of its own, and
 * says by its cursor where the next one begins, so it makes no difference which node answers that. Together they are no snapshot: a key that is
 * there all the time is told once, one that comes or goes meanwhile may be told or not. A read view (read-view.ts) has pages of one moment.
 * INVARIANT: of each partition at most one page is held and one under way; nothing is asked for while the caller has not used up what there is.
 */
import { assert, RingkeepError } from '../../common/errors.ts';
import { SCAN_BYTES_MAX } from '../../common/limits.ts';
import type { ScanContent } from '../../wire/protocol/index.ts';
import { decodeValue } from '../calls/codec.ts';
import type { KeyspaceContext } from './context.ts';
import { inTurn } from './concurrency.ts';
import { DEFAULT_READ, NO_WRITE } from '../engine/operation.ts';
import { checkNames, checkSignal, checkTimeout } from '../calls/options.ts';
import { isEmpty, partitionsOf, RANGE_NAMES, type Range, type RangeOptions } from './range.ts';
import type { ScanPage, ScanRow } from '../calls/results.ts';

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
const NO_BYTES = new Uint8Array(0);

function invalid(text: string): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', text);
}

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

/** Checks the options of a count. */
export function countQuery(context: KeyspaceContext, range: Range, options: CountOptions): PageQuery {
  checkNames('count', options, COUNT_NAMES);
  const timeoutMs = checkTimeout('timeoutMs', options.timeoutMs, context.requestTimeoutMs);
  const rest = { reverse: false, limit: Number.POSITIVE_INFINITY, pageBytes: SCAN_BYTES_MAX, view: '' };
  return { range, content: 'SCAN_COUNT', timeoutMs, signal: checkSignal(options.signal), ...rest };
}

/** Checks the options of a scan. */
export function scanQuery(
  context: KeyspaceContext,
  range: Range,
  content: ScanContent,
  options: ScanOptions,
): PageQuery {
  checkNames('scan', options, SCAN_NAMES);
  const { reverse = false, limit = Number.POSITIVE_INFINITY, pageBytes } = options;
  if (typeof reverse !== 'boolean') throw invalid('reverse must be true or false');
  if (!(Number.isSafeInteger(limit) || limit === Number.POSITIVE_INFINITY) || limit < 0)
    throw invalid('limit must be a whole number from 0');
  if (
    pageBytes !== undefined &&
    !(Number.isInteger(pageBytes) && pageBytes >= 1 && pageBytes <= SCAN_BYTES_MAX)
  )
    throw invalid(`pageBytes must be from 1 to ${SCAN_BYTES_MAX}`);
  const timeoutMs = checkTimeout('timeoutMs', options.timeoutMs, context.requestTimeoutMs);
  const signal = checkSignal(options.signal);
  return { range, content, reverse, limit, pageBytes: pageBytes ?? 0, timeoutMs, signal, view: '' };
}

/** Asks for one page. */
export function readPage(
  { engine, name }: KeyspaceContext,
  partition: number,
  query: PageQuery,
  cursor: Uint8Array,
  rowsMax: number,
  viewUse: 'VIEW_NONE' | 'VIEW_OPEN' | 'VIEW_CLOSE' = 'VIEW_NONE',
): Promise<ScanPage> {
  const { range, content, reverse, timeoutMs, signal, view, pageBytes } = query;
  const { from, to } = range;
  const bytesMax =
    pageBytes || Math.max(PAGE_BYTES_MIN, Math.floor(SCAN_BYTES_MAX / engine.cluster.partitions));
  const scan = {
    partition,
    cursor,
    bytesMax,
    allKeyspaces: false,
    from,
    to,
    reverse,
    content,
    view,
    viewUse,
  };
  return engine.submit<ScanPage>({
    kind: 'scan',
    shape: 'page',
    keyspace: name,
    key: NO_BYTES,
    deadline: performance.now() + timeoutMs,
    ...NO_WRITE,
    // Always a bound: nodes that know none do not tell all that is needed here.
    scan: { ...scan, rowsMax: Math.min(rowsMax, 2 ** 31) },
    ...DEFAULT_READ,
    signal,
  });
}

/** The rows of one partition, of which the next page is asked for when the last one is begun. */
class PartitionRows {
  readonly #next: (cursor: Uint8Array, rowsMax: number) => Promise<ScanPage>;
  /** Rows that may still be wanted, of those that have not come. */
  #wanted: number;
  #rows: readonly ScanRow[] = [];
  #at = 0;
  #page: Promise<ScanPage> | null;

  constructor(wanted: number, next: (cursor: Uint8Array, rowsMax: number) => Promise<ScanPage>) {
    this.#wanted = wanted;
    this.#next = next;
    this.#page = this.#ask(NO_BYTES);
  }

  #ask(cursor: Uint8Array): Promise<ScanPage> {
    const page = this.#next(cursor, this.#wanted);
    // Looked at when it is needed; until then its failure is nobody's.
    page.catch(() => undefined);
    return page;
  }

  get head(): ScanRow | undefined {
    return this.#rows[this.#at];
  }

  /** Goes on to the next row. Returns whether there is one at hand; if not, `load` finds out whether there is any. */
  advance(): boolean {
    this.#at += 1;
    return this.#at < this.#rows.length;
  }

  /** Resolves with whether there is a further row. */
  async load(): Promise<boolean> {
    while (this.#at >= this.#rows.length) {
      if (this.#page === null) return false;
      const { rows, cursor } = await this.#page;
      this.#rows = rows;
      this.#at = 0;
      this.#wanted -= rows.length;
      this.#page = cursor.length === 0 || this.#wanted === 0 ? null : this.#ask(cursor);
    }
    return true;
  }
}

/** A heap of the partitions by their next rows. */
class Merge {
  readonly #heap: PartitionRows[] = [];
  readonly #sign: 1 | -1;

  constructor(reverse: boolean) {
    this.#sign = reverse ? -1 : 1;
  }

  get first(): PartitionRows | undefined {
    return this.#heap[0];
  }

  #isBefore(one: number, other: number): boolean {
    return this.#sign * Buffer.compare(this.#heap[one]!.head!.key, this.#heap[other]!.head!.key) < 0;
  }

  #swap(one: number, other: number): void {
    const rows = this.#heap[one]!;
    this.#heap[one] = this.#heap[other]!;
    this.#heap[other] = rows;
  }

  add(rows: PartitionRows): void {
    let at = this.#heap.push(rows) - 1;
    for (let parent = (at - 1) >> 1; at > 0 && this.#isBefore(at, parent); parent = (at - 1) >> 1) {
      this.#swap(at, parent);
      at = parent;
    }
  }

  /** The first one has another row now, or is at its end. */
  changed(isOver: boolean): void {
    if (isOver) {
      const last = this.#heap.pop()!;
      if (this.#heap.length === 0) return;
      this.#heap[0] = last;
    }
    for (let at = 0; ; ) {
      const left = 2 * at + 1;
      if (left >= this.#heap.length) return;
      const least = left + 1 < this.#heap.length && this.#isBefore(left + 1, left) ? left + 1 : left;
      if (!this.#isBefore(least, at)) return;
      this.#swap(at, least);
      at = least;
    }
  }
}

/** Yields the rows of a query in the order of their keys. `partitions`: where they may lie; absent: as the range says. */
export async function* scanRows(
  context: KeyspaceContext,
  query: PageQuery,
  partitions?: readonly number[],
): AsyncGenerator<ScanRow, void, undefined> {
  const { range, limit, reverse, timeoutMs } = query;
  if (isEmpty(range) || limit === 0) return;
  const { engine } = context;
  if (engine.cluster.partitions === 0) await engine.ready(performance.now() + timeoutMs);
  const merge = new Merge(reverse);
  const all = (partitions ?? partitionsOf(range, engine.cluster.partitions)).map(
    (partition) =>
      new PartitionRows(limit, (cursor, rowsMax) => readPage(context, partition, query, cursor, rowsMax)),
  );
  await Promise.all(
    all.map(async (rows) => {
      if (await rows.load()) merge.add(rows);
    }),
  );
  for (let told = 0; told < limit; told++) {
    const { first } = merge;
    if (first === undefined) return;
    const row = first.head;
    assert(row !== undefined, 'a partition without a row is not among those that are merged');
    yield row;
    merge.changed(!(first.advance() || (await first.load())));
  }
}

/** Counts what a query finds. */
export async function countRows(context: KeyspaceContext, query: PageQuery): Promise<number> {
  const { range, timeoutMs } = query;
  const { engine } = context;
  if (isEmpty(range)) return 0;
  if (engine.cluster.partitions === 0) await engine.ready(performance.now() + timeoutMs);
  const partitions = partitionsOf(range, engine.cluster.partitions);
  let count = 0;
  await inTurn(partitions.length, async (at) => {
    let cursor: Uint8Array = NO_BYTES;
    do {
      const page = await readPage(context, partitions[at]!, query, cursor, Number.POSITIVE_INFINITY);
      count += page.count;
      cursor = page.cursor;
    } while (cursor.length > 0);
  });
  return count;
}

/** Returns a row's key as it is told. */
export function keyOf({ key, version, expiresAt }: ScanRow): ScannedKey {
  const buffer = Buffer.from(key.buffer, key.byteOffset, key.length);
  return { key: buffer.toString('utf8'), keyBytes: key, version, expiresAt: expiresAt || null };
}

/** Returns a row as it is told. */
export function entryOf<T>(row: ScanRow): ScannedEntry<T> {
  return { ...keyOf(row), value: decodeValue(row.codec, row.value) as T };
}

/** Yields what `told` makes of the rows of a query. */
export async function* scanned<R>(
  context: KeyspaceContext,
  query: PageQuery,
  told: (row: ScanRow) => R,
  partitions?: readonly number[],
): AsyncGenerator<R, void, undefined> {
  for await (const row of scanRows(context, query, partitions)) yield told(row);
}
