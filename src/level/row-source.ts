/**
 * Rows of a level database as its reads take them, page by page. A database with one hash tag is read as of one moment: what one page tells is one by
 * itself, and a read view keeps it where that page is not all that may be read. Spread over partitions, rows are shown as they are when they are reached.
 */

import { CODEC_TAGS, invalid, type ScanPage, type ScanRow } from '../client/calls/index.ts';
import {
  isWithin,
  type KeyspaceContext,
  keyAfter,
  type PageQuery,
  partitionPages,
  partitionsOf,
  ReadView,
  rangeOfKey,
  readPage,
  scanRows,
} from '../client/features/index.ts';
import { NO_BYTES, toLatin1 } from '../common/bytes.ts';
import { assert } from '../common/errors.ts';
import { hashTag, partitionOf } from '../common/hash.ts';

/** Rows that an iterator reads. */
export interface RowSource {
  /** Yields the rows of a query in order. */
  pages(query: PageQuery): AsyncGenerator<readonly ScanRow[], void, undefined>;
  /** Gives up what is kept for it. */
  close(): void;
}

/** What is read of a moment: the rows of its first query up to the limit, any within the query's range, or any at all. */
export type AccessPattern = 'single-pass' | 'range' | 'random';

/** Refuses values that no level database has written. */
function checkRows(rows: readonly ScanRow[]): readonly ScanRow[] {
  for (const { codec } of rows) checkCodec(codec === 0 || codec === CODEC_TAGS.bytes);
  return rows;
}

/** Refuses a value of the database's keyspace unless it was written as bytes. */
export function checkCodec(isBytes: boolean): void {
  if (isBytes) return;
  const text = 'a value in the keyspace of this database was not written by a level database';
  throw invalid(text);
}

/** Reads the row of a stored key; `view`: as that read view shows it. */
export async function readRow(
  context: KeyspaceContext,
  key: Uint8Array,
  query: PageQuery,
  view = '',
): Promise<ScanRow | undefined> {
  const range = rangeOfKey(key);
  const partition = partitionOf(key, context.cluster.partitions);
  const { rows } = await readPage(context, partition, { ...query, range, view }, NO_BYTES, 1);
  return checkRows(rows)[0];
}

/** A database with one hash tag as it was at one moment. */
export class PointInTimeView implements RowSource {
  readonly #context: KeyspaceContext;
  readonly #partition: number;
  /** What was asked for first, and answered by `#page`. */
  readonly #query: PageQuery;
  readonly #page: ScanPage;
  /** Null: nothing is read but what the first page has told. */
  readonly #view: ReadView | null;
  #byKey: Map<string, ScanRow> | null = null;

  constructor(
    context: KeyspaceContext,
    partition: number,
    query: PageQuery,
    page: ScanPage,
    view: ReadView | null,
  ) {
    this.#context = context;
    this.#partition = partition;
    this.#query = query;
    this.#page = page;
    this.#view = view;
  }

  /** Takes the present moment, which it is sure of when it resolves. */
  static async open(
    context: KeyspaceContext,
    query: PageQuery,
    access: AccessPattern,
  ): Promise<PointInTimeView> {
    const { limit, range } = query;
    const [partition] = partitionsOf(range, context.cluster.partitions);
    assert(partition !== undefined, 'a range of one hash tag lies in a partition');
    const isComplete = ({ cursor, rows }: ScanPage): boolean =>
      (access !== 'random' && cursor.length === 0) || (access === 'single-pass' && rows.length >= limit);
    // A limit is usually reached before the end of the range.
    if (access === 'single-pass' || (access === 'range' && limit === Number.POSITIVE_INFINITY)) {
      const page = await readPage(context, partition, query, NO_BYTES, limit);
      if (isComplete(page)) return new PointInTimeView(context, partition, query, page, null);
    }
    const page = await readPage(context, partition, query, NO_BYTES, limit, 'VIEW_OPEN');
    const view = new ReadView(context, partition, hashTag(range.prefix), page);
    if (!isComplete(page)) return new PointInTimeView(context, partition, query, page, view);
    void view.close();
    return new PointInTimeView(context, partition, query, page, null);
  }

  /** Takes the present moment of some keys, two at least. Those that lie together come with its first page. */
  static openForKeys(
    context: KeyspaceContext,
    keys: readonly Uint8Array[],
    query: PageQuery,
  ): Promise<PointInTimeView> {
    const sorted = keys.toSorted(Buffer.compare);
    const range = { ...query.range, from: sorted[0]!, to: keyAfter(sorted[sorted.length - 1]!) };
    return PointInTimeView.open(context, { ...query, range, limit: 2 * keys.length }, 'range');
  }

  async *pages(query: PageQuery): AsyncGenerator<readonly ScanRow[], void, undefined> {
    const { rows, cursor, view } = this.#page;
    const isFirst = query.range === this.#query.range;
    if (isFirst) yield checkRows(rows);
    else if (this.#view === null) yield checkRows(rows.filter(({ key }) => isWithin(query.range, key)));
    const limit = isFirst ? query.limit - rows.length : query.limit;
    if (this.#view === null || (isFirst && (cursor.length === 0 || limit <= 0))) return;
    const rest = { ...query, view, limit };
    for await (const page of partitionPages(
      this.#context,
      this.#partition,
      rest,
      isFirst ? cursor : NO_BYTES,
    ))
      yield checkRows(page);
  }

  /** Reads the row of a stored key as it was. */
  async row(key: Uint8Array, query: PageQuery): Promise<ScanRow | undefined> {
    const { rows, cursor, view } = this.#page;
    const { from, to } = this.#query.range;
    const last = rows[rows.length - 1];
    const pageEnd = cursor.length === 0 ? to : last === undefined ? from : keyAfter(last.key);
    if (Buffer.compare(key, from) < 0 || Buffer.compare(key, pageEnd) >= 0) {
      assert(this.#view !== null, 'without a read view, only keys within the range of the page are read');
      return readRow(this.#context, key, query, view);
    }
    this.#byKey ??= new Map(checkRows(rows).map((row) => [toLatin1(row.key), row]));
    return this.#byKey.get(toLatin1(key));
  }

  close(): void {
    void this.#view?.close();
  }
}

/** The rows of a database that is spread over partitions, as they are when they are reached. */
export function liveRows(context: KeyspaceContext): RowSource {
  return {
    async *pages(query) {
      for await (const row of scanRows(context, query)) yield checkRows([row]);
    },
    close() {},
  };
}
