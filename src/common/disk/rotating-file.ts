/**
 * A log file of bounded size: when it is full it becomes `NAME.1`, that one `NAME.2`, and so on as far as they are kept.
 * INVARIANT: trouble with the disk loses log lines, never the process that writes them.
 */
import { closeSync, existsSync, fstatSync, openSync, renameSync, writeSync } from 'node:fs';

/** Size of one log file, in bytes. */
export const LOG_BYTES_MAX = 8 * 1024 * 1024;

/** Appends to a file and rotates it. Writes are synchronous, so that the last words of a process are kept. */
export class RotatingFile {
  readonly #path: string;
  readonly #bytesMax: number;
  readonly #backupCount: number;
  #file: number | null = null;
  #bytes = 0;

  /** `kept`: full files beside the one that is written. */
  constructor(path: string, bytesMax: number = LOG_BYTES_MAX, backupCount = 1) {
    this.#backupCount = backupCount;
    this.#path = path;
    this.#bytesMax = bytesMax;
  }

  /** Appends whole pieces; a piece is never divided between two files. Returns whether it was written. */
  write(chunk: Uint8Array): boolean {
    try {
      // A file that somebody has deleted would take lines that nobody can read.
      if (this.#file !== null && fstatSync(this.#file).nlink === 0) this.close();
      let file = this.#file ?? this.#open();
      if (this.#bytes > 0 && this.#bytes + chunk.length > this.#bytesMax) {
        this.close();
        for (let n = this.#backupCount - 1; n > 0; n--)
          if (existsSync(`${this.#path}.${n}`)) renameSync(`${this.#path}.${n}`, `${this.#path}.${n + 1}`);
        renameSync(this.#path, `${this.#path}.1`);
        file = this.#open();
      }
      const written = writeSync(file, chunk);
      this.#bytes += written;
      return written === chunk.length;
    } catch {
      this.close();
      return false;
    }
  }

  /** Closes the file; a later write opens it again. */
  close(): void {
    const file = this.#file;
    this.#file = null;
    if (file === null) return;
    try {
      closeSync(file);
    } catch {
      // The file is given up either way.
    }
  }

  #open(): number {
    const file = openSync(this.#path, 'a', 0o600);
    this.#file = file;
    this.#bytes = fstatSync(file).size;
    return file;
  }
}
