/**
 * CSV and TSV: which line is the header, what separates cells, and a row as a JSON object.
 * INVARIANT: cells stay text, as they are written: `007`, `1.10` and `1,5` are nobody's to interpret.
 * INVARIANT: a row whose cells do not match the header is refused, never shifted or filled up.
 */
import Papa from 'papaparse';
import { RingkeepError } from '../../common/errors.ts';
import { textOf } from '../../common/text.ts';
import { rowEnds } from './boundaries.ts';
import { notUtf8 } from './decoding.ts';
import { type Line, LineSplitter } from './line-splitter.ts';

const DELIMITERS = [', ', '; ', ',', ';', '\t', '|'];
/** Rows among which the header is looked for. */
const HEADER_ROWS_MAX = 100;

/** A row that is, or may be, the header. */
export interface Header {
  readonly line: Line;
  readonly delimiter: string;
  /** Some may be empty; the last one is not. */
  readonly names: readonly string[];
}

function invalid(why: string): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', why);
}

/** Null if its quotes are wrong. */
function cellsOf(row: string, delimiter: string): string[] | null {
  if (delimiter.length > 1) {
    // Who types a space behind delimiters leaves one out now and then.
    const padding = new RegExp(`(${delimiter[0]}) ?("[^"]*(?:""[^"]*)*")?`, 'g');
    return cellsOf(`${delimiter[0]}${row}`.replace(padding, '$1$2').slice(1), delimiter[0]!);
  }
  if (!row.includes('"')) return row.split(delimiter);
  const { data, errors } = Papa.parse<string[]>(`${row}\n`, { delimiter, newline: '\n' });
  return errors.length === 0 && data.length === 2 ? data[0]! : null;
}

const filled = (cells: readonly string[]): number => cells.filter((cell) => cell.trim() !== '').length;
const folded = (name: string): string => name.trim().normalize().toLowerCase();

function rowsOf(head: Uint8Array, newline: number, delimiter: string): Header[] {
  const splitter = new LineSplitter(head.length, rowEnds(newline, delimiter));
  const rows: Header[] = [];
  for (const lines of [splitter.push(head), splitter.finish()])
    for (const line of lines) {
      const text = Buffer.from(line.bytes!).toString();
      if (rows.length === HEADER_ROWS_MAX || /^\s*[{[]\s*"/.test(text)) return rows;
      const cells = (cellsOf(text, delimiter) ?? []).map((cell) => cell.trim());
      const names = cells.slice(0, cells.findLastIndex((cell) => cell !== '') + 1);
      const isUsed =
        delimiter.length === 1 || (names.length > 1 && text.split(delimiter).length >= names.length);
      if (names.length > 0 && isUsed) rows.push({ line, delimiter, names });
    }
  return rows;
}

/** Returns the first of the `wanted` rows that is no title: that has few cells, or fewer than the row below it. */
function firstWide(rows: readonly Header[], wanted: readonly Header[]): Header | undefined {
  const widest = Math.max(...wanted.map(({ names }) => filled(names)));
  const wide = wanted
    .filter(({ names }) => 2 * filled(names) > widest)
    .sort((a, b) => a.line.number - b.line.number || b.names.length - a.names.length);
  const fits = (row: Header): boolean => {
    const below = rows[rows.indexOf(row) + 1];
    return below?.delimiter === row.delimiter && below.names.length <= row.names.length;
  };
  return wide.find((row) => filled(row.names) === widest || fits(row));
}

/** Returns the name of the column `key`, in whatever letter case the header has it. */
export function columnOf({ names }: Header, key: string): string | undefined {
  return names.includes(key) ? key : names.find((name) => folded(name) === folded(key));
}

/** Returns the header in the `head` of an input: the row that names `key`, or else the one that looks most like a header. */
export function findHeader(
  head: Uint8Array,
  newline: number,
  key?: string,
  delimiter?: string,
): Header | undefined {
  const rows = (delimiter === undefined ? DELIMITERS : [delimiter]).flatMap((one) =>
    rowsOf(head, newline, one),
  );
  return (
    firstWide(
      rows,
      rows.filter((row) => key !== undefined && columnOf(row, key) !== undefined),
    ) ?? firstWide(rows, rows)
  );
}

/** Returns the names of fields or columns for a message. */
export function listed(names: readonly string[]): string {
  const some = names.slice(0, 12).map((name) => JSON.stringify(name.slice(0, 40)));
  return [...some, ...(names.length > some.length ? ['...'] : [])].join(', ') || 'none';
}

/**
 * Returns what makes JSON of a row; null of an empty one, and of the header if it is repeated.
 * @throws RingkeepError INVALID_ARGUMENT, here for the header and there for a row
 */
export function rowReader({ line, delimiter, names }: Header): (row: string) => string | null {
  if (textOf(line.bytes!) === null) throw notUtf8(line.bytes!);
  const fields = names.map((name, at) => JSON.stringify(name || `column ${at + 1}`));
  const twice = fields.toSorted().find((field, at, sorted) => sorted[at + 1] === field);
  if (twice !== undefined)
    throw invalid(`the header in line ${line.number} has the column ${twice} twice; rename one`);
  return (row) => {
    const cells = cellsOf(row, delimiter);
    if (cells === null) {
      const lines = row.split(/\r\n?|\n/).length;
      throw invalid(
        `a cell begins with a quote and does not end with one${lines > 1 ? `; that takes ${lines} lines with it` : ''}`,
      );
    }
    if (filled(cells) === 0) return null;
    if (cells.length < names.length || filled(cells.slice(names.length)) > 0)
      throw invalid(
        `the header has ${names.length} cells between ${JSON.stringify(delimiter)}, this row has ${cells.length}`,
      );
    if (names.length > 1 && names.every((name, at) => name === cells[at]!.trim())) return null;
    const members = fields.flatMap((field, at) =>
      names[at] === '' && cells[at] === '' ? [] : `${field}:${JSON.stringify(cells[at])}`,
    );
    return `{${members.join(',')}}`;
  };
}
