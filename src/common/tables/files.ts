/**
 * The files in a store's directory, beside LevelDB's own use of them. Not behind `Disk`: the simulation has a store of its own,
 * and these calls (hard links, reads within the call) are needed nowhere else. Everything fails with a DiskError.
 */
import * as fs from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { DiskError } from '../disk/disk.ts';
import { diskError, withDiskErrors } from '../disk/node-disk.ts';

const CHUNK_BYTES = 1024 * 1024;

/** A file of the store is not what was written. */
export class StoreDamage extends DiskError {
  /** Its name; empty: not known. */
  readonly file: string;
  readonly problem: string;

  constructor(file: string, problem: string, cause?: unknown) {
    super('EIO', `${file === '' ? 'the store' : `${file} of the store`} is damaged: ${problem}`, cause);
    this.file = file;
    this.problem = problem;
  }
}

/** Resolves with the damage that a promise is rejected with, instead. */
export function catchDamage<T>(promise: Promise<T>): Promise<T | StoreDamage> {
  return promise.catch((error: unknown) => {
    if (error instanceof StoreDamage) return error;
    throw error;
  });
}

function readError(name: string, cause: unknown): DiskError {
  const error = diskError(cause);
  if (error.code === 'ENOENT') return new StoreDamage(name, 'it is missing', cause);
  return error.code === 'EIO' ? new StoreDamage(name, 'the disk cannot read it', cause) : error;
}

function throwDiskError(cause: unknown): never {
  throw diskError(cause);
}

/** A file that is open for reading, and stays readable when its name is removed. */
export class OpenFile {
  readonly name: string;
  readonly #descriptor: number;

  constructor(name: string, descriptor: number) {
    this.name = name;
    this.#descriptor = descriptor;
  }

  stat(): fs.Stats {
    return withDiskErrors(() => fs.fstatSync(this.#descriptor));
  }

  /** Fills `into` with the bytes at `offset`. */
  readSync(into: Buffer, offset: number): Buffer {
    try {
      if (fs.readSync(this.#descriptor, into, 0, into.length, offset) === into.length) return into;
    } catch (error) {
      throw readError(this.name, error);
    }
    throw new StoreDamage(this.name, 'it is truncated');
  }

  /** The same, on another thread. */
  read(into: Buffer, offset: number): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      fs.read(this.#descriptor, into, 0, into.length, offset, (error, count) => {
        if (error !== null) reject(readError(this.name, error));
        else if (count < into.length) reject(new StoreDamage(this.name, 'it is truncated'));
        else resolve(into);
      });
    });
  }

  /** Makes durable what somebody else has written to it. */
  sync(): Promise<void> {
    return promisify(fs.fdatasync)(this.#descriptor).catch(throwDiskError);
  }

  /** Once, when no read is under way. Nothing was written, so an error tells nothing. */
  close(): void {
    fs.close(this.#descriptor, () => {});
  }
}

/** The directory of a store. */
export class StoreFiles {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
    withDiskErrors(() => fs.mkdirSync(directory, { recursive: true }));
  }

  list(): string[] {
    return withDiskErrors(() => fs.readdirSync(this.directory));
  }

  /** False also where the making of one was interrupted. */
  hasDatabase(): boolean {
    return this.list().some((name) => /^CURRENT$|\.ldb$/.test(name));
  }

  /** Undefined: there is no such file. */
  stat(name: string): fs.Stats | undefined {
    return withDiskErrors(() => fs.statSync(join(this.directory, name), { throwIfNoEntry: false }));
  }

  open(name: string): OpenFile {
    try {
      return new OpenFile(name, fs.openSync(join(this.directory, name), 'r'));
    } catch (error) {
      throw readError(name, error);
    }
  }

  read(name: string): Promise<Buffer> {
    return fs.promises.readFile(join(this.directory, name)).catch((error: unknown) => {
      throw readError(name, error);
    });
  }

  /** Reads a file piece by piece, up to offset `end` at most. For files that may be too large to read at once. */
  async *readChunks(name: string, end = Number.POSITIVE_INFINITY): AsyncGenerator<Buffer> {
    const file = this.open(name);
    try {
      const size = Math.min(end, file.stat().size);
      for (let at = 0; at < size; at += CHUNK_BYTES)
        yield await file.read(Buffer.allocUnsafe(Math.min(CHUNK_BYTES, size - at)), at);
    } finally {
      file.close();
    }
  }

  /** Gives a file a second name; false: it is gone, the name is taken, or the file system has no hard links. */
  link(name: string, linkName: string): Promise<boolean> {
    return new Promise((resolve) => {
      fs.link(join(this.directory, name), join(this.directory, linkName), (error) => resolve(error === null));
    });
  }

  async remove(names: readonly string[]): Promise<void> {
    for (const name of names)
      await fs.promises.rm(join(this.directory, name), { force: true }).catch(throwDiskError);
  }

  /** Replaces a file in one step. It is durable then, and so are all names in the directory. */
  async replace(name: string, contents: Uint8Array): Promise<void> {
    const temporary = join(this.directory, 'NEXT.tmp');
    try {
      await fs.promises.writeFile(temporary, contents, { flush: true });
      await fs.promises.rename(temporary, join(this.directory, name));
      const directory = await fs.promises.open(this.directory, 'r');
      await directory.sync().finally(() => directory.close());
    } catch (error) {
      throwDiskError(error);
    }
  }
}

/** Removes the directory of a store that is not open. */
export function removeStore(directory: string): Promise<void> {
  return fs.promises.rm(directory, { recursive: true, force: true }).catch(throwDiskError);
}
