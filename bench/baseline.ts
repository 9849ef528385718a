/**
 * Reads the baseline file of `--compare-with`: the `--json` output of an earlier run, in the encodings that
 * shells and editors use, possibly surrounded by npm or progress output. Only the fields needed for a
 * comparison are required, so older and newer documents also work.
 * INVARIANT: the result matches its type, its numbers are in a range that a chart can draw, and all text
 * outside `options` is printable.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { requireFile } from '#src/cli/shared/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { type Fields, isFields, parseFields } from '#src/common/json-shape.ts';
import { detectEncoding } from '#src/common/text-encoding.ts';
import { FORMAT } from './report/document.ts';
import {
  type Baseline,
  type ComparableBenchmark,
  type ComparableStep,
  printable,
} from './report/measured.ts';

/** Maximum size of a baseline file. A one-day run on three nodes produces 50 MiB, or twice that in UTF-16. */
const FILE_BYTES_MAX = 256 * 1024 * 1024;
const CHUNK_BYTES = 64 * 1024;
const NUMBER_MAX = 1e15;
const SAVE_HINT = 'save one with: ringkeep bench --json > FILE';

/**
 * Explains why a baseline file is unusable. The message completes a sentence that starts with the file name.
 */
class BaselineError extends Error {}

/** Validates a JSON value and returns a copy. `path` locates the value in error messages. */
type Reader<T> = (value: unknown, path: string) => T;

function throwInvalid(value: unknown, path: string, wanted: string): never {
  throw new BaselineError(`is damaged: ${path} ${value === undefined ? 'is missing' : `must be ${wanted}`}`);
}

function between(min: number, max: number): Reader<number> {
  return (value, path) =>
    typeof value === 'number' && value >= min && value <= max
      ? value
      : throwInvalid(value, path, `a number from ${min} to ${max}`);
}

const readAmount = between(0, NUMBER_MAX);
const readText: Reader<string> = (value, path) =>
  typeof value === 'string' ? printable(value) : throwInvalid(value, path, 'a string');
const readFlag: Reader<boolean> = (value, path) =>
  typeof value === 'boolean' ? value : throwInvalid(value, path, 'true or false');
const readFields: Reader<Fields> = (value, path) =>
  isFields(value) ? value : throwInvalid(value, path, 'an object');

function orNull<T>(read: Reader<T>): Reader<T | null> {
  return (value, path) => (value === null ? null : read(value, path));
}

function list<T>(read: Reader<T>, lengthMin: 0 | 1 = 0): Reader<T[]> {
  return (value, path) =>
    Array.isArray(value) && value.length >= lengthMin
      ? value.map((item, at) => read(item, `${path}[${at}]`))
      : throwInvalid(value, path, lengthMin === 0 ? 'a list' : 'a list that is not empty');
}

function record<T>(readers: { readonly [Name in keyof T]: Reader<T[Name]> }): Reader<T> {
  const entries = Object.entries<Reader<unknown>>(readers);
  return (value, path) => {
    const found = readFields(value, path);
    const within = path === '' ? '' : `${path}.`;
    return Object.fromEntries(entries.map(([name, read]) => [name, read(found[name], within + name)])) as T;
  };
}

const readCurvePoint: Reader<readonly [number, number]> = (value, path) => {
  const [percentile, ms] = Array.isArray(value) ? value : throwInvalid(value, path, '[percentile, ms]');
  return [between(0, 100)(percentile, `${path}[0]`), readAmount(ms, `${path}[1]`)];
};

function percentiles<T>(read: T): Record<'p50' | 'p90' | 'p99' | 'p999' | 'max', T> {
  return { p50: read, p90: read, p99: read, p999: read, max: read };
}

const readSpread = record({ median: readAmount, min: readAmount, max: readAmount });

const readStep: Reader<ComparableStep> = record({
  rate: orNull(readAmount),
  merged: record({
    throughput: readAmount,
    counts: record({ started: readAmount, failed: readAmount }),
    latency: record({ count: readAmount, ...percentiles(readAmount), curve: list(readCurvePoint) }),
  }),
  spread: record({ throughput: readSpread, ...percentiles(readSpread) }),
  runs: list(
    record({
      elapsedSeconds: readAmount,
      series: list(record({ second: readAmount, succeeded: readAmount, p99: readAmount })),
      // An event's time counts from the end of the warm-up, so it is negative if a node exited during the
      // warm-up.
      events: list(record({ event: readText, second: between(-NUMBER_MAX, NUMBER_MAX) })),
      failover: orNull(record({ longestGapMs: readAmount })),
    }),
    1,
  ),
});

const readMeasured: Reader<ComparableBenchmark> = record({
  version: readText,
  startedAt: readText,
  commit: orNull(record({ hash: readText, changed: readFlag })),
  machine: record({ cpu: readText, cores: readAmount, node: readText }),
  cluster: record({
    nodes: readAmount,
    partitions: readAmount,
    replicationFactor: readAmount,
    spawned: readFlag,
    fileSystem: orNull(readText),
  }),
  options: readFields,
  steps: list(readStep, 1),
  sweep: orNull(record({ knee: orNull(record({ rate: readAmount })) })),
});

/** Reads a file in chunks up to the size limit, because the size of a pipe is not known in advance. */
function readBytes(path: string): Buffer {
  const descriptor = openSync(path, 'r');
  try {
    const chunks: Buffer[] = [];
    const chunk = Buffer.alloc(CHUNK_BYTES);
    const { size } = fstatSync(descriptor);
    for (let total = 0; Math.max(size, total) <= FILE_BYTES_MAX; ) {
      const length = readSync(descriptor, chunk);
      if (length === 0) return Buffer.concat(chunks);
      chunks.push(Buffer.from(chunk.subarray(0, length)));
      total += length;
    }
    throw new BaselineError(
      `is larger than ${FILE_BYTES_MAX / 1024 / 1024} MiB, too large for a benchmark's result`,
    );
  } finally {
    closeSync(descriptor);
  }
}

/**
 * Decodes a baseline file as UTF-8 or UTF-16. Invalid characters are tolerated, because they can occur only
 * where the file was truncated or inside a JSON string, never in a number.
 */
function decode(bytes: Buffer): string {
  if (bytes[0] === 0x1f && bytes[1] === 0x8b)
    throw new BaselineError('is compressed with gzip; unpack it first');
  const encoding = detectEncoding(bytes) ?? 'utf-8';
  const content = encoding.startsWith('utf-32') ? null : new TextDecoder(encoding).decode(bytes);
  if (content === null || content.includes('\0'))
    throw new BaselineError(`is not text in UTF-8 or UTF-16; ${SAVE_HINT}`);
  return content;
}

/**
 * Returns the offset just after the JSON object whose opening brace is at offset `from`, or null if the text
 * ends before the closing brace.
 */
function endOfObject(content: string, from: number): number | null {
  let depth = 0;
  let quoted = false;
  for (let at = from; at < content.length; at += 1) {
    const char = content[at];
    if (char === '"') quoted = !quoted;
    else if (quoted) at += char === '\\' ? 1 : 0;
    else if (char === '{') depth += 1;
    else if (char === '}' && --depth === 0) return at + 1;
  }
  return null;
}

/** Finds and parses the JSON document in the file: the object whose opening brace starts a line. */
function findDocument(content: string): Fields {
  const begin = /^[ \t\ufeff]*\{/m;
  if (content.trim() === '') {
    throw new BaselineError(
      'is empty: the run that wrote it failed, or the output of the current run is redirected to it',
    );
  }
  if (/^\s*<(!doctype|html)/i.test(content))
    throw new BaselineError(`is an HTML page, not the JSON of a run; ${SAVE_HINT}`);
  if (/^\s*\[\s*[{\]]/.test(content))
    throw new BaselineError(`is a list, not the JSON of one run; ${SAVE_HINT}`);
  const line = content.search(begin);
  if (line < 0) throw new BaselineError(`has no JSON document in it; ${SAVE_HINT}`);
  const from = content.indexOf('{', line);
  const to = endOfObject(content, from);
  if (to === null) throw new BaselineError('is truncated: its JSON is incomplete');
  const document = parseFields(content.slice(from, to));
  if (document === null) throw new BaselineError('is damaged: it is not valid JSON');
  if (begin.test(content.slice(to))) throw new BaselineError('has several JSON documents in it; keep one');
  return document;
}

function checkKind(document: Fields): void {
  const { format } = document;
  const isStudy = 'machine' in document && (format === FORMAT || 'sections' in document);
  if (typeof format === 'number' && format !== FORMAT && !isStudy) {
    throw new BaselineError(`has format ${format}, and this version of Ringkeep reads format ${FORMAT}`);
  }
  if (format === FORMAT && ('steps' in document || 'durability' in document)) return;
  const description = isStudy ? 'the result of a study such as bench:compare' : 'some other JSON';
  throw new BaselineError(`is ${description}, not the result of ringkeep bench; ${SAVE_HINT}`);
}

/**
 * Reads and validates the benchmark result stored in a file.
 * @throws RingkeepError INVALID_ARGUMENT, naming the file and the problem
 */
export function readBaseline(path: string): Baseline {
  const file = printable(path, Number.POSITIVE_INFINITY);
  try {
    requireFile(path);
    const document = findDocument(decode(readBytes(path)));
    checkKind(document);
    return { file, measured: readMeasured(document, '') };
  } catch (error) {
    if (!(error instanceof Error && (error instanceof BaselineError || 'code' in (error as object))))
      throw error;
    const cause = `${error instanceof BaselineError ? `${file} ` : ''}${error.message}`;
    throw new RingkeepError('INVALID_ARGUMENT', `--compare-with: ${cause}`);
  }
}
