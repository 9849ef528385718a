/**
 * Reads a file of lost writes. Whether a write is safe to import can depend on later lines, so the file is read twice.
 * INVARIANT: `readTransactions` reports a transaction as whole only if it has a valid line for each of its keys.
 */
import { nameOf } from '../client/contention/index.ts';
import { RingkeepError } from '../common/errors.ts';
import type { LostOrigin } from '../common/links/lost-origin.ts';
import { invalidArgument } from '../environment/index.ts';
import { type BadLine, badLineOf } from './bad-line.ts';
import { EXPORT_MARKER, LOST_FORMAT, type Row, UNMARKED_LOST_FORMAT } from './export-row.ts';
import type { Input } from './input.ts';
import type { Line } from './line-splitter.ts';

/** A lost write that names its transaction. */
export interface MarkedRow extends Row {
  readonly keyspace: string;
  readonly origin: LostOrigin;
}

/** Adjacent lines that name the same transaction. */
export interface LostTransaction {
  readonly id: string;
  readonly promotion: string;
  /** One row for each key, and the line of each. */
  readonly rows: readonly MarkedRow[];
  readonly lines: readonly Line[];
  readonly isWhole: boolean;
}

/** Returns the format of the lost writes with which an input begins, or null if it has other content. */
export function lostFormatOf(firstLines: readonly string[]): number | null {
  const hasFormat = (format: number): boolean => {
    const mark = new RegExp(`"\\${EXPORT_MARKER}"\\s*:\\s*\\{[^{}]*"format"\\s*:\\s*${format}\\b`);
    return firstLines.some((line) => mark.test(line));
  };
  return [LOST_FORMAT, UNMARKED_LOST_FORMAT].find(hasFormat) ?? null;
}

function markedRowOf(input: Input, line: Line): MarkedRow | null {
  const row = input.rowOf(line);
  if (row === null || row.origin !== undefined) return row as MarkedRow | null;
  throw invalidArgument('the row names no transaction, unlike the others; import it from a file of its own');
}

function transactionOf(members: ReadonlyMap<string, readonly [MarkedRow, Line]>): LostTransaction {
  const rows = [...members.values()].map(([row]) => row);
  const lines = [...members.values()].map(([, line]) => line);
  const { transaction: id, promotion } = rows[0]!.origin;
  return { id, promotion, rows, lines, isWhole: rows.every(({ origin }) => origin.keys === rows.length) };
}

/** Yields the transactions of an input in their order. Invalid lines go to `onBadLine`, and a repeated line counts once. */
export async function* readTransactions(
  input: Input,
  onBadLine: (bad: BadLine, line: Line) => void,
): AsyncGenerator<LostTransaction> {
  const members = new Map<string, readonly [MarkedRow, Line]>();
  let last: LostOrigin | undefined;
  for await (const line of input.lines) {
    let row: MarkedRow | null = null;
    try {
      row = markedRowOf(input, line);
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      onBadLine(badLineOf(line, error), line);
    }
    if (row === null) continue;
    if (last !== undefined && row.origin.promotion !== last.promotion)
      throw invalidArgument(
        `line ${line.number} was lost in another promotion than the lines before it; import each file by itself`,
      );
    if (last !== undefined && row.origin.transaction !== last.transaction) {
      yield transactionOf(members);
      members.clear();
    }
    last = row.origin;
    members.set(nameOf(row.keyspace, row.key), [row, line]);
  }
  if (members.size > 0) yield transactionOf(members);
}
