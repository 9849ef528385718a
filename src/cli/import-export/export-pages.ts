/**
 * The lines of an export, a page at a time, partition after partition. The next page is read while one is written.
 * INVARIANT: an export that goes on from the place behind a piece yields exactly what would have come after that piece.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { RingkeepClient, ScanRow } from '../../client/index.ts';
import { NO_BYTES } from '../../common/bytes.ts';
import { given, invalid } from '../shared/index.ts';
import { type Row, rowLine, valueLine } from './export-row.ts';

/** Lines become bytes so many at a time: the pieces of text of a whole page would outlive a collection, and be copied by it. */
const ROWS_AS_TEXT = 128;

/** How far an export has come: `rows` in all, the partitions before `partition`, and of that one what lies before `cursor`. */
export interface Place {
  readonly partition: number;
  readonly cursor: Uint8Array;
  readonly rows: number;
}

/** Where an export begins. */
export const BEGINNING: Place = { partition: 0, cursor: NO_BYTES, rows: 0 };

/** Whole lines, and the place behind them. */
export interface Piece {
  readonly bytes: Buffer;
  readonly place: Place;
}

/** What is exported. */
export interface Wanted {
  readonly keyspace: string;
  readonly withKeys: boolean;
}

/** Rows that are not empty, with the place behind them. */
interface Page {
  readonly rows: readonly ScanRow[];
  readonly place: Place;
}

async function* pagesFrom(
  client: RingkeepClient,
  keyspace: string,
  start: Place,
  signal?: AbortSignal,
): AsyncGenerator<Page> {
  const partitions = await client.partitions();
  let told = start.rows;
  for (let partition = start.partition; partition < partitions; partition++) {
    const from = partition === start.partition ? start.cursor : NO_BYTES;
    for await (const { rows, cursor } of client.pages({
      partition,
      keyspace,
      cursor: from,
      ...given({ signal }),
    })) {
      told += rows.length;
      const place = { partition: cursor.length === 0 ? partition + 1 : partition, cursor, rows: told };
      if (rows.length > 0) yield { rows, place };
    }
  }
}

/** Yields the pieces of an export from `start` on. Rejects as a read does: with CANCELLED soon after `signal`. */
export async function* exportPieces(
  client: RingkeepClient,
  { keyspace, withKeys }: Wanted,
  start = BEGINNING,
  signal?: AbortSignal,
): AsyncGenerator<Piece> {
  const lineOf = (row: ScanRow & Row): string => `${withKeys ? rowLine(row) : valueLine(row)}\n`;
  const pages = pagesFrom(client, keyspace, start, signal);
  let next = await pages.next();
  if (next.done && withKeys && start.rows > 0)
    throw invalid(
      'all that was left to export is gone, and a backup needs its last row; without --resume the export begins anew',
    );
  let ahead = pages.next();
  while (!next.done) {
    const { rows, place } = next.value;
    // Which row is the last one is known only from the page after it.
    next = await ahead;
    ahead = pages.next();
    // Looked at when it is needed; until then its failure is nobody's.
    ahead.catch(() => undefined);
    // By then its request has left, so the cluster reads while the lines are made.
    for (let turn = 0; turn < 2; turn++) await nextTurn();
    const all = next.done ? rows.with(-1, { ...rows.at(-1)!, rows: place.rows } as ScanRow) : rows;
    const parts: Buffer[] = [];
    for (let at = 0; at < all.length; at += ROWS_AS_TEXT)
      parts.push(
        Buffer.from(
          all
            .slice(at, at + ROWS_AS_TEXT)
            .map(lineOf)
            .join(''),
        ),
      );
    yield { bytes: Buffer.concat(parts), place };
  }
}
