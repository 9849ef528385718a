/**
 * The input of an import: a file, a pipe or stdin, from its beginning or from where an earlier run has come to.
 * INVARIANT: lines are skipped only if the text before them has the checksum that the earlier run took of it.
 */
import { createReadStream, fstatSync, openSync, statSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { invalidArgument } from '../shared/index.ts';
import { type Chunks, peek } from './decoding.ts';
import { openReader, type ReaderOptions, type RecordReader } from './formats.ts';
import type { Line, Position } from './line-splitter.ts';

const CHUNK_BYTES = 64 * 1024;
const STDIN = ['-', '/dev/stdin', '/dev/fd/0'];

/** An input that can be read once. */
export interface Input extends RecordReader {
  readonly name: string;
  /** Length in bytes of a file, which can be read again and has a folder; null for all else. */
  readonly size: number | null;
  /** Bytes of it that were read so far. */
  bytesRead(): number;
  /** Ends a wait for more of it; the lines may then reject. */
  close(): void;
}

function openStream(path: string): { readonly stream: Readable; readonly size: number | null } {
  if (STDIN.includes(path)) return { stream: process.stdin, size: null };
  const stats = statSync(path);
  if (stats.isDirectory()) throw invalidArgument(`${path} is a directory; name a file`);
  const fd = openSync(path, 'r');
  // Read as a file, a silent pipe would hold a thread, and with it the exit. On macOS a socket misses the end of a named one.
  if (stats.isFIFO() && process.platform === 'linux')
    return { stream: new Socket({ fd, writable: false }), size: null };
  const size = stats.isFile() && !/^\/(dev|proc\/\w+)\/fd\//.test(path) ? stats.size : null;
  return { stream: createReadStream(path, { fd, highWaterMark: CHUNK_BYTES }), size };
}

/** Whether `other` names the file that is read as `path`. */
export function isInputFile(path: string, other: string): boolean {
  const read = STDIN.includes(path) ? fstatSync(0) : statSync(path);
  const named = statSync(other, { throwIfNoEntry: false });
  return read.isFile() && read.dev === named?.dev && read.ino === named.ino;
}

/** Opens a path, or stdin for `-`. Rejects with the system's error, such as ENOENT, or with RingkeepError INVALID_ARGUMENT. */
export async function openInput(path: string, options: ReaderOptions): Promise<Input> {
  const { stream, size } = openStream(path);
  let read = 0;
  async function* countBytes(): Chunks {
    for await (const chunk of stream as Chunks) {
      read += chunk.length;
      yield chunk;
    }
  }
  const reader = await openReader(countBytes(), options);
  return {
    ...reader,
    name: path === '-' ? 'stdin' : path,
    size,
    bytesRead: () => read,
    close: () => stream.destroy(),
  };
}

/** Reads the lines up to a position; resolves with whether they are those that led to it before. */
export async function skipTo({ lines }: Input, position: Position): Promise<boolean> {
  // Not `for await`, which would end the lines.
  const rest = lines[Symbol.asyncIterator]();
  for (let next = await rest.next(); !next.done; next = await rest.next()) {
    const { end, checksum } = next.value;
    if (end >= position.end) return end === position.end && checksum === position.checksum;
  }
  return false;
}

/** Returns the first few lines that are not blank, as text, and the input with all of its lines. */
export async function firstLines(input: Input): Promise<[string[], Input]> {
  const isNonBlank = ({ bytes }: Line): boolean => bytes?.some((byte) => byte > 0x20) ?? false;
  const { head, all } = await peek(
    input.lines,
    (seen) => seen.length >= 100 || seen.filter(isNonBlank).length >= 3,
  );
  return [
    head.filter(isNonBlank).map(({ bytes }) => Buffer.from(bytes!).toString()),
    { ...input, lines: all },
  ];
}
