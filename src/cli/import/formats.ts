/**
 * What an input is, by its content: JSON Lines, a JSON array or a table; and its records as lines, with what reads each.
 * What is none of them counts as JSON Lines, whose lines then say what is wrong.
 */
import { RingkeepError } from '../../common/errors.ts';
import { IMPORT_LINE_BYTES_MAX, IMPORT_ROW_BYTES_MAX } from '../../common/limits.ts';
import { textOf } from '../../common/text.ts';
import type { Row } from '../export-row.ts';
import { compact } from '../json-source.ts';
import { isJson } from '../values.ts';
import { type Boundary, CR, elementEnds, LF, lineEnds, rowEnds } from './boundaries.ts';
import { type Chunks, decoded, notUtf8, peek } from './decoding.ts';
import { type Line, LineSplitter } from './line-splitter.ts';
import { mayRestore, parseRecord, type RecordOptions } from './records.ts';
import { columnOf, findHeader, type Header, listed, rowReader } from './table.ts';

/** Formats by the names that `--format` takes. */
export const FORMATS = ['jsonl', 'json', 'csv', 'tsv'] as const;

/** What a person has said of an input. */
export interface ReadingOptions extends RecordOptions {
  readonly format?: (typeof FORMATS)[number];
  readonly delimiter?: string;
  readonly encoding?: string;
}

/** An input whose format is known. */
export interface Reading {
  /** Of a table. */
  readonly header: Header | null;
  /** Whether the lines have another encoding than the input. */
  readonly isConverted: boolean;
  /** Without title and header. They reject with RingkeepError INVALID_ARGUMENT where the input cannot be read on. */
  readonly lines: AsyncIterable<Line>;
  /** Returns what is stored of a line; null for a blank one. Throws RingkeepError that says what is wrong with it. */
  rowOf(line: Line): Row | null;
}

interface Format {
  readonly header: Header | null;
  readonly boundary: Boundary;
  isRecord(line: Line): boolean;
  rowOf(text: string): Row | null;
}

const HEAD_BYTES = 256 * 1024;
/** Enough to know the format, so that a pipe that brings a record now and then is not waited for. */
const JSON_LINE = /^\ufeff?\{ ?"[^\n]*\n/m;
const ARRAY = /^\s*\[\s*([{\]]|$)|^\s*[{[][ \t]*[\r\n][\r\n \t]*["\d[]/;
const ARRAY_THEN_LINES = /^\s*\[[^\n]*\]\r?\n\s*\{/;

function jsonLines(newline: number, options: RecordOptions): Format {
  return {
    header: null,
    boundary: lineEnds(newline),
    isRecord: () => true,
    rowOf: (text) => parseRecord(text.trim(), options),
  };
}

function jsonArray(newline: number, options: RecordOptions): Format {
  return {
    header: null,
    boundary: elementEnds(newline),
    isRecord: ({ bytes }) => bytes?.some((byte) => byte > 0x20) ?? true,
    rowOf: (text) => parseRecord(isJson(text) ? compact(text) : text.trim(), options),
  };
}

function table(newline: number, header: Header, { key: wanted, codec }: RecordOptions): Format {
  const jsonOf = rowReader(header);
  const key = wanted === undefined ? undefined : columnOf(header, wanted);
  if (wanted !== undefined && key === undefined) {
    const text = `there is no column "${wanted}"; line ${header.line.number} has ${listed(header.names)}`;
    throw new RingkeepError('INVALID_ARGUMENT', text);
  }
  return {
    header,
    boundary: rowEnds(newline, header.delimiter),
    isRecord: ({ end }) => end > header.line.end,
    rowOf: (text) => {
      const json = jsonOf(text);
      return json === null ? null : parseRecord(json, { key, codec });
    },
  };
}

function formatOf(head: Buffer, options: ReadingOptions): Format {
  const { key, delimiter = options.format === 'tsv' ? '\t' : undefined } = options;
  const format = options.format ?? (delimiter === undefined ? null : 'csv');
  const text = head.toString();
  const newline = /^[^\r\n]*\r+[^\r\n]/.test(text) && !JSON_LINE.test(text) ? CR : LF;
  if (format === 'json' || (format === null && ARRAY.test(text) && !ARRAY_THEN_LINES.test(text)))
    return jsonArray(newline, options);
  const header = format === 'jsonl' ? undefined : findHeader(head, newline, key, delimiter);
  if (header === undefined) return jsonLines(newline, options);
  const hasKey = key !== undefined && columnOf(header, key) !== undefined;
  const isTable = format !== null || hasKey || (header.names.length > 1 && !/^\ufeff?[ \t]*[{[]/m.test(text));
  return isTable ? table(newline, header, options) : jsonLines(newline, options);
}

async function* linesOf(
  chunks: Chunks,
  { boundary, isRecord }: Format,
  bytesMax: number,
): AsyncGenerator<Line> {
  const splitter = new LineSplitter(bytesMax, boundary);
  for await (const chunk of chunks) for (const line of splitter.push(chunk)) if (isRecord(line)) yield line;
  yield* [...splitter.finish()].filter(isRecord);
  boundary.finish?.();
}

/** Reads as much of an input as tells its format. Rejects with RingkeepError INVALID_ARGUMENT. */
export async function beginReading(input: Chunks, options: ReadingOptions): Promise<Reading> {
  const { text, isConverted } = await decoded(input, options.encoding);
  let seen = Buffer.alloc(0);
  const { all } = await peek(text, (head) => {
    seen = Buffer.concat([seen, ...head.slice(-1)]);
    return seen.length >= HEAD_BYTES || JSON_LINE.test(seen.toString());
  });
  const format = formatOf(seen.subarray(0, HEAD_BYTES), options);
  const bytesMax = mayRestore(options) ? IMPORT_ROW_BYTES_MAX : IMPORT_LINE_BYTES_MAX;
  const rowOf = ({ bytes }: Line): Row | null => {
    if (bytes === null)
      throw new RingkeepError('VALUE_TOO_LARGE', 'the line is too long, also for the file of rejected lines');
    const line = textOf(bytes);
    if (line === null) throw notUtf8(bytes);
    // DOS programs end a file with Ctrl-Z.
    return ['', '\x1a'].includes(line.trim()) ? null : format.rowOf(line);
  };
  return { header: format.header, isConverted, lines: linesOf(all, format, bytesMax), rowOf };
}
