/** Reads the benchmark's input files, in the encodings that shells and editors save. A file may be a pipe. */
import { isUtf8 } from 'node:buffer';
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { requireFile } from '#src/cli/shared/index.ts';
import { detectEncoding } from '#src/common/text-encoding.ts';

const CHUNK_BYTES = 64 * 1024;

/** Explains why a file is unusable. The message completes a sentence that starts with the file name. */
export class FileError extends Error {}

/** What a file should hold. */
export interface FileKind {
  /** Such as "a property file". */
  readonly name: string;
  readonly bytesMax: number;
  /** What to do about a file that is not text. */
  readonly advice: string;
  /** The encoding of such a file if it is not in Unicode. */
  readonly legacyEncoding?: string;
}

/** Reads a file in chunks up to the size limit, because the size of a pipe is not known in advance. */
function readBytes(path: string, { name, bytesMax }: FileKind): Buffer {
  const descriptor = openSync(path, 'r');
  try {
    const chunks: Buffer[] = [];
    const chunk = Buffer.alloc(CHUNK_BYTES);
    const { size } = fstatSync(descriptor);
    for (let total = 0; Math.max(size, total) <= bytesMax;) {
      const length = readSync(descriptor, chunk);
      if (length === 0) return Buffer.concat(chunks);
      chunks.push(Buffer.from(chunk.subarray(0, length)));
      total += length;
    }
    throw new FileError(`is larger than ${bytesMax / 1024 / 1024} MiB, too large for ${name}`);
  } finally {
    closeSync(descriptor);
  }
}

/**
 * Reads a file in UTF-8, UTF-16 or the legacy encoding of its kind. Invalid characters become U+FFFD: they occur where
 * a file was truncated, or in its comments and strings, but never in a number.
 * @throws FileError, or a system error if the file cannot be read
 */
export function readTextFile(path: string, kind: FileKind): string {
  requireFile(path);
  const bytes = readBytes(path, kind);
  if (bytes[0] === 0x1f && bytes[1] === 0x8b) throw new FileError('is compressed with gzip; unpack it first');
  const { legacyEncoding = 'utf-8' } = kind;
  const encoding = detectEncoding(bytes) ?? (isUtf8(bytes) ? 'utf-8' : legacyEncoding);
  const content = encoding.startsWith('utf-32') ? null : new TextDecoder(encoding).decode(bytes);
  if (content === null || content.includes('\0'))
    throw new FileError(`is not text in UTF-8 or UTF-16; ${kind.advice}`);
  return content;
}
