/**
 * The lines that an import leaves out, in a file that the same options import once they are mended: a table with its header, all else
 * as JSON Lines. It is made at the first such line; where the input has no folder that can be written, in a temporary one.
 */
import { appendFileSync, closeSync, fstatSync, mkdtempSync, openSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CR, LF } from './boundaries.ts';
import type { Input } from './input.ts';

const END = Uint8Array.of(LF);

/** Keeps the rejected lines of one run. */
export class RejectedLines {
  readonly #input: Input;
  readonly #requestedPath: string | undefined;
  readonly #isResumed: boolean;
  #fd: number | null = null;
  /** Null as long as there is no such file. */
  path: string | null = null;

  /** `isResumed`: the file has the lines of earlier runs, which stay. */
  constructor(input: Input, requestedPath: string | undefined, isResumed: boolean) {
    this.#input = input;
    this.#requestedPath = requestedPath;
    this.#isResumed = isResumed;
  }

  /** Adds a line. Throws the system's error. */
  add(line: Uint8Array): void {
    this.#fd ??= this.#begin();
    const flat =
      this.#input.header === null ? line.map((byte) => (byte === LF || byte === CR ? 0x20 : byte)) : line;
    appendFileSync(this.#fd, Buffer.concat([flat, END]));
  }

  close(): void {
    if (this.#fd !== null) closeSync(this.#fd);
  }

  #begin(): number {
    if (this.#requestedPath !== undefined) return this.#open(this.#requestedPath);
    try {
      if (this.#input.size !== null) return this.#open(`${this.#input.name}.rejected`);
    } catch {
      // The summary says where they are instead.
    }
    return this.#open(join(mkdtempSync(join(tmpdir(), 'ringkeep-import-')), 'rejected'));
  }

  #open(path: string): number {
    const { header, isConverted } = this.#input;
    const fd = openSync(path, this.#isResumed ? 'a' : 'w', 0o600);
    if (fstatSync(fd).size === 0) {
      // A mark counts before --encoding.
      if (isConverted) appendFileSync(fd, '\ufeff');
      if (header !== null) appendFileSync(fd, Buffer.concat([header.line.bytes!, END]));
    }
    this.path = path;
    return fd;
  }
}
