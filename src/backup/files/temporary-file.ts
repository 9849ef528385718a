/**
 * Keeps on disk what a command cannot hold in memory, as a sequence of blocks.
 *
 *   block   u32 LE length | content in an envelope
 *
 * INVARIANT: the file has no name and is encrypted with a key that only this process knows, so a crash leaves nothing behind.
 */
import { randomBytes } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RingkeepError } from '../../common/errors.ts';
import { Envelope } from './envelope.ts';

const LENGTH_BYTES = 4;

/** All files share one envelope, because deriving its master key takes 100 ms and 32 MiB. */
let envelope: Envelope | undefined;

/**
 * Returns the error for temporary data that cannot be written. `reason` is the system's code or message. The error never has
 * the code INVALID_ARGUMENT, for which an import would blame one line and continue.
 */
export function temporaryFileError(reason: string, isFull: boolean, cause: unknown): RingkeepError {
  const text = `cannot write a temporary file in ${tmpdir()} (${reason}); set TMPDIR to a writable directory with enough space`;
  return new RingkeepError(isFull ? 'DISK_FULL' : 'UNAVAILABLE', text, 'not_applied', { cause });
}

/** A file that is created by its first block. Close it when done. */
export class TemporaryFile {
  readonly #id = randomBytes(8).toString('hex');
  #file: FileHandle | null = null;
  /** The size of the file, which is the offset of the next block. */
  bytes = 0;

  /** Appends a block. Only one call may run at a time. Rejects with DISK_FULL or UNAVAILABLE. */
  async append(content: Uint8Array): Promise<void> {
    envelope ??= new Envelope(randomBytes(32).toString('hex'));
    const wrapped = await envelope.wrap(`${this.#id}/${this.bytes}`, content);
    const length = Buffer.alloc(LENGTH_BYTES);
    length.writeUInt32LE(wrapped.length);
    try {
      if (this.#file === null) {
        const path = join(tmpdir(), `ringkeep-temporary-${this.#id}`);
        this.#file = await open(path, 'ax+', 0o600);
        await unlink(path);
      }
      await this.#file.appendFile(Buffer.concat([length, wrapped]));
    } catch (cause) {
      const { code = 'unknown error' } = cause as NodeJS.ErrnoException;
      throw temporaryFileError(code, code === 'ENOSPC', cause);
    }
    this.bytes += LENGTH_BYTES + wrapped.length;
  }

  /** Yields the content of each block between two offsets. It reads a block only when the caller asks for it. */
  async *read(start: number, end: number): AsyncGenerator<Buffer> {
    for (let offset = start; offset < end;) {
      const length = (await this.#readAt(offset, LENGTH_BYTES)).readUInt32LE();
      yield this.#readBlock(offset, length);
      offset += LENGTH_BYTES + length;
    }
  }

  async #readBlock(offset: number, length: number): Promise<Buffer> {
    return envelope!.unwrap(`${this.#id}/${offset}`, await this.#readAt(offset + LENGTH_BYTES, length));
  }

  async #readAt(offset: number, length: number): Promise<Buffer> {
    return (await this.#file!.read(Buffer.alloc(length), 0, length, offset)).buffer;
  }

  /** Releases the file's disk space. */
  async close(): Promise<void> {
    await this.#file?.close();
  }
}
