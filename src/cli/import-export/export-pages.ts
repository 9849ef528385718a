/**
 * The lines of an export, a page at a time, partition after partition. The next page is read while one is written.
 * INVARIANT: an export that goes on from the place behind a piece yields exactly what would have come after that piece.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { RingkeepClient, ScanRow } from '../../client/index.ts';
import { NO_BYTES } from '../../common/bytes.ts';
import { invalidArgument, omitUndefined } from '../shared/index.ts';
import { type Row, rowLine, valueLine } from './export-row.ts';

/** Lines become bytes so many at a time: the pieces of text of a whole page would outlive a collection, and be copied by it. */
const ROWS_PER_BUFFER = 128;

/** How far an export has come: `rows` in all, the partitions before `partition`, and of that one what lies before `cursor`. */
export interface ExportPosition {
  readonly partition: number;
  readonly cursor: Uint8Array;
  readonly rows: number;
}

/** Where an export begins. */
export const EXPORT_START: ExportPosition = { partition: 0, cursor: NO_BYTES, rows: 0 };

/** Whole lines, and the place behind them. */
export interface ExportChunk {
  readonly bytes: Buffer;
  readonly position: ExportPosition;
}

/** What is exported. */
export interface ExportOptions {
  readonly keyspace: string;
  readonly withKeys: boolean;
}

/** Rows that are not empty, with the place behind them. */
interface Page {
  readonly rows: readonly ScanRow[];
  readonly position: ExportPosition;
}

async function* pagesFrom(
  client: RingkeepClient,
  keyspace: string,
  start: ExportPosition,
  signal?: AbortSignal,
): AsyncGenerator<Page> {
  const partitions = await client.partitions();
  let rowCount = start.rows;
  for (let partition = start.partition; partition < partitions; partition++) {
    const from = partition === start.partition ? start.cursor : NO_BYTES;
    for await (const { rows, cursor } of client.pages({
      partition,
      keyspace,
      cursor: from,
      ...omitUndefined({ signal }),
    })) {
      rowCount += rows.length;
      const position = { partition: cursor.length === 0 ? partition + 1 : partition, cursor, rows: rowCount };
      if (rows.length > 0) yield { rows, position };
    }
  }
}

/** Yields the pieces of an export from `start` on. Rejects as a read does: with CANCELLED soon after `signal`. */
export async function* exportChunks(
  client: RingkeepClient,
  { keyspace, withKeys }: ExportOptions,
  start = EXPORT_START,
  signal?: AbortSignal,
): AsyncGenerator<ExportChunk> {
  const lineOf = (row: ScanRow & Row): string => `${withKeys ? rowLine(row) : valueLine(row)}\n`;
  const pages = pagesFrom(client, keyspace, start, signal);
  let next = await pages.next();
  if (next.done && withKeys && start.rows > 0)
    throw invalidArgument(
      'all remaining keys were deleted or have expired, so the backup cannot get its last row; ' +
        'without --resume the export starts over',
    );
  let prefetched = pages.next();
  while (!next.done) {
    const { rows, position } = next.value;
    // Which row is the last one is known only from the page after it.
    next = await prefetched;
    prefetched = pages.next();
    // Looked at when it is needed; until then its failure is nobody's.
    prefetched.catch(() => undefined);
    // By then its request has left, so the cluster reads while the lines are made.
    for (let turn = 0; turn < 2; turn++) await nextTurn();
    const all = next.done ? rows.with(-1, { ...rows.at(-1)!, rows: position.rows } as ScanRow) : rows;
    const parts: Buffer[] = [];
    for (let at = 0; at < all.length; at += ROWS_PER_BUFFER)
      parts.push(
        Buffer.from(
          all
            .slice(at, at + ROWS_PER_BUFFER)
            .map(lineOf)
            .join(''),
        ),
      );
    yield { bytes: Buffer.concat(parts), position };
  }
}
