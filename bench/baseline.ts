/**
 * Reads the file of `--compare-with`: the document of an earlier `--json`, as shells and editors save it, with whatever npm or
 * the progress wrote around it. Only what a comparison needs is asked of it, so that older and newer documents do as well.
 * INVARIANT: what is returned has the shape of its type, numbers that a chart can draw, and, outside `options`, printable text.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { requireFile } from '#src/cli/shared/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { type Fields, isFields, parseFields } from '#src/common/json-shape.ts';
import { encodingOf } from '#src/common/saved-text.ts';
import { FORMAT } from './report/document.ts';
import { type Baseline, type Measured, type MeasuredStep, printable } from './report/measured.ts';

/** A day of a cluster of three comes to 50 MiB, and twice that in UTF-16. */
const FILE_BYTES_MAX = 256 * 1024 * 1024;
const CHUNK_BYTES = 64 * 1024;
const NUMBER_MAX = 1e15;
const HOW = 'save one with: ringkeep bench --json > FILE';

/** Why a file is of no use, as the end of a sentence that begins with its name. */
class Unusable extends Error {}

/** Returns a checked copy of the value at `path`. */
type Reader<T> = (value: unknown, path: string) => T;

function wrong(value: unknown, path: string, wanted: string): never {
  throw new Unusable(`is damaged: ${path} ${value === undefined ? 'is missing' : `must be ${wanted}`}`);
}

function between(min: number, max: number): Reader<number> {
  return (value, path) =>
    typeof value === 'number' && value >= min && value <= max
      ? value
      : wrong(value, path, `a number from ${min} to ${max}`);
}

const amount = between(0, NUMBER_MAX);
const text: Reader<string> = (value, path) =>
  typeof value === 'string' ? printable(value) : wrong(value, path, 'a string');
const flag: Reader<boolean> = (value, path) =>
  typeof value === 'boolean' ? value : wrong(value, path, 'true or false');
const fields: Reader<Fields> = (value, path) => (isFields(value) ? value : wrong(value, path, 'an object'));

function orNull<T>(read: Reader<T>): Reader<T | null> {
  return (value, path) => (value === null ? null : read(value, path));
}

function list<T>(read: Reader<T>, lengthMin: 0 | 1 = 0): Reader<T[]> {
  return (value, path) =>
    Array.isArray(value) && value.length >= lengthMin
      ? value.map((item, at) => read(item, `${path}[${at}]`))
      : wrong(value, path, lengthMin === 0 ? 'a list' : 'a list that is not empty');
}

function record<T>(readers: { readonly [Name in keyof T]: Reader<T[Name]> }): Reader<T> {
  const entries = Object.entries<Reader<unknown>>(readers);
  return (value, path) => {
    const found = fields(value, path);
    const within = path === '' ? '' : `${path}.`;
    return Object.fromEntries(entries.map(([name, read]) => [name, read(found[name], within + name)])) as T;
  };
}

const curvePoint: Reader<readonly [number, number]> = (value, path) => {
  const [percentile, ms] = Array.isArray(value) ? value : wrong(value, path, '[percentile, ms]');
  return [between(0, 100)(percentile, `${path}[0]`), amount(ms, `${path}[1]`)];
};

function percentiles<T>(read: T): Record<'p50' | 'p90' | 'p99' | 'p999' | 'max', T> {
  return { p50: read, p90: read, p99: read, p999: read, max: read };
}

const spread = record({ median: amount, min: amount, max: amount });

const step: Reader<MeasuredStep> = record({
  rate: orNull(amount),
  merged: record({
    throughput: amount,
    counts: record({ started: amount, failed: amount }),
    latency: record({ count: amount, ...percentiles(amount), curve: list(curvePoint) }),
  }),
  spread: record({ throughput: spread, ...percentiles(spread) }),
  runs: list(
    record({
      elapsedSeconds: amount,
      series: list(record({ second: amount, succeeded: amount, p99: amount })),
      // A node may end during the warm-up.
      events: list(record({ event: text, second: between(-NUMBER_MAX, NUMBER_MAX) })),
      failover: orNull(record({ longestGapMs: amount })),
    }),
    1,
  ),
});

const measured: Reader<Measured> = record({
  version: text,
  startedAt: text,
  commit: orNull(record({ hash: text, changed: flag })),
  machine: record({ cpu: text, cores: amount, node: text }),
  cluster: record({
    ...{ nodes: amount, partitions: amount, replicationFactor: amount },
    ...{ spawned: flag, fileSystem: orNull(text) },
  }),
  options: fields,
  steps: list(step, 1),
  sweep: orNull(record({ knee: orNull(record({ rate: amount })) })),
});

/** In pieces, because a pipe does not tell its size. */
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
    throw new Unusable(
      `is larger than ${FILE_BYTES_MAX / 1024 / 1024} MiB, too large for a benchmark's result`,
    );
  } finally {
    closeSync(descriptor);
  }
}

/** A broken character is let through: it is where the file was cut off, or in a name, and never in a figure. */
function decode(bytes: Buffer): string {
  if (bytes[0] === 0x1f && bytes[1] === 0x8b) throw new Unusable('is compressed with gzip; unpack it first');
  const encoding = encodingOf(bytes) ?? 'utf-8';
  const saved = encoding.startsWith('utf-32') ? null : new TextDecoder(encoding).decode(bytes);
  if (saved === null || saved.includes('\0')) throw new Unusable(`is not text in UTF-8 or UTF-16; ${HOW}`);
  return saved;
}

/** Returns the place after the brace that closes the one at `from`; null if the text ends first. */
function endOfObject(saved: string, from: number): number | null {
  let depth = 0;
  let quoted = false;
  for (let at = from; at < saved.length; at += 1) {
    const sign = saved[at];
    if (sign === '"') quoted = !quoted;
    else if (quoted) at += sign === '\\' ? 1 : 0;
    else if (sign === '{') depth += 1;
    else if (sign === '}' && --depth === 0) return at + 1;
  }
  return null;
}

/** The document is the object that begins a line. */
function findDocument(saved: string): Fields {
  const begin = /^[ \t\ufeff]*\{/m;
  if (saved.trim() === '') {
    throw new Unusable('is empty: its run failed, or the output of this one is sent to the same file');
  }
  if (/^\s*<(!doctype|html)/i.test(saved))
    throw new Unusable(`is a page of HTML, not the JSON of a run; ${HOW}`);
  if (/^\s*\[\s*[{\]]/.test(saved)) throw new Unusable(`is a list, not the JSON of one run; ${HOW}`);
  const line = saved.search(begin);
  if (line < 0) throw new Unusable(`has no JSON document in it; ${HOW}`);
  const from = saved.indexOf('{', line);
  const to = endOfObject(saved, from);
  if (to === null) throw new Unusable('is cut off: its JSON does not end');
  const document = parseFields(saved.slice(from, to));
  if (document === null) throw new Unusable('is damaged: it is not valid JSON');
  if (begin.test(saved.slice(to))) throw new Unusable('has several JSON documents in it; keep one');
  return document;
}

function checkKind(document: Fields): void {
  const { format } = document;
  if (typeof format === 'number' && format !== FORMAT) {
    throw new Unusable(`has format ${format}, and this version of Ringkeep reads format ${FORMAT}`);
  }
  if (format === FORMAT && ('steps' in document || 'durability' in document)) return;
  const isStudy = format === FORMAT && 'machine' in document;
  const what = isStudy ? 'the result of a study such as bench:compare' : 'some other JSON';
  throw new Unusable(`is ${what}, not the result of ringkeep bench; ${HOW}`);
}

/**
 * Returns the benchmark that a file holds.
 * @throws RingkeepError INVALID_ARGUMENT, with the file and what is wrong with it
 */
export function readBaseline(path: string): Baseline {
  const file = printable(path, Number.POSITIVE_INFINITY);
  try {
    requireFile(path);
    const document = findDocument(decode(readBytes(path)));
    checkKind(document);
    return { file, measured: measured(document, '') };
  } catch (error) {
    if (!(error instanceof Error && (error instanceof Unusable || 'code' in (error as object)))) throw error;
    const cause = `${error instanceof Unusable ? `${file} ` : ''}${error.message}`;
    throw new RingkeepError('INVALID_ARGUMENT', `--compare-with: ${cause}`);
  }
}
