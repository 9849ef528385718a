/** Implements a node's `Disk` in memory. This disk never fails or loses power, so syncs are no-ops. */
import { posix } from 'node:path';
import { type Callback, type Disk, DiskError, type DiskFile, expectDiskError } from '../disk/disk.ts';

/** A growable file in memory. The bytes of its buffer beyond the file size are always zero. */
class MemoryFile {
  #bytes = new Uint8Array(0);
  #size = 0;

  write(offset: number, chunks: readonly Uint8Array[]): void {
    let at = offset;
    for (const chunk of chunks) {
      if (chunk.length === 0) continue;
      if (at + chunk.length > this.#size) this.#resize(at + chunk.length);
      this.#bytes.set(chunk, at);
      at += chunk.length;
    }
  }

  read(offset = 0, length = this.#size): Uint8Array {
    return this.#bytes.slice(offset, Math.min(offset + length, this.#size));
  }

  /**
   * Opens a handle to the file. Once closed, the handle changes nothing and invokes no callbacks, because a
   * restarted node may be using the file by then.
   */
  open(): DiskFile {
    let isOpen = true;
    return {
      write: (offset, chunks, done) => {
        if (!isOpen) return;
        this.write(offset, chunks);
        process.nextTick(done, null);
      },
      sync: (done) => {
        if (isOpen) process.nextTick(done, null);
      },
      read: (offset, length, done) => {
        if (isOpen) process.nextTick(() => done(null, this.read(offset, length)));
      },
      truncateSync: (length) => {
        if (!isOpen) throw new DiskError('EOTHER', 'the file handle is no longer open');
        this.#resize(length);
      },
      sizeSync: () => this.#size,
      closeSync: () => {
        isOpen = false;
      },
    };
  }

  #resize(length: number): void {
    if (length > this.#bytes.length) {
      const larger = new Uint8Array(2 ** Math.ceil(Math.log2(length)));
      larger.set(this.#bytes);
      this.#bytes = larger;
    }
    this.#bytes.fill(0, length, this.#size);
    this.#size = length;
  }
}

/** Runs a blocking call, and reports its result as an asynchronous call does. */
function complete(call: () => void, done: Callback): void {
  try {
    call();
    process.nextTick(done, null);
  } catch (error) {
    process.nextTick(done, expectDiskError(error));
  }
}

/** An in-memory disk. Its contents survive a restart of the node that wrote them. */
export class MemoryDisk implements Disk {
  readonly #files = new Map<string, MemoryFile>();
  /** The paths of all directories except the root. */
  readonly #directories = new Set<string>();

  openSync(path: string, create: boolean): DiskFile {
    if (create && !this.#files.has(path)) this.#link(path, new MemoryFile());
    return this.#file(path).open();
  }

  listSync(directory: string): string[] {
    const paths = [...this.#files.keys(), ...this.#directories];
    const inside = paths.filter((path) => posix.dirname(path) === (directory || '.'));
    return inside.map((path) => posix.basename(path)).sort();
  }

  makeDirectorySync(path: string): void {
    for (let at = path || '.'; at !== posix.dirname(at); at = posix.dirname(at)) this.#directories.add(at);
  }

  existsSync(path: string): boolean {
    return path === '' || this.#files.has(path) || this.#directories.has(path);
  }

  readSync(path: string): Uint8Array {
    return this.#file(path).read();
  }

  replaceSync(path: string, contents: Uint8Array): void {
    this.#link(path, new MemoryFile()).write(0, [contents]);
  }

  renameSync(from: string, to: string): void {
    const file = this.#file(from);
    this.#files.delete(from);
    this.#link(to, file);
  }

  removeSync(path: string): void {
    if (!this.#files.delete(path)) throw new DiskError('ENOENT', path);
  }

  syncDirectorySync(): void {}

  rename(from: string, to: string, done: Callback): void {
    complete(() => this.renameSync(from, to), done);
  }

  remove(path: string, done: Callback): void {
    complete(() => this.removeSync(path), done);
  }

  syncDirectory(_path: string, done: Callback): void {
    process.nextTick(done, null);
  }

  totalBytesSync(): number {
    return Number.POSITIVE_INFINITY;
  }

  freeBytesSync(): number {
    return Number.POSITIVE_INFINITY;
  }

  #file(path: string): MemoryFile {
    const file = this.#files.get(path);
    if (file === undefined) throw new DiskError('ENOENT', path);
    return file;
  }

  #link(path: string, file: MemoryFile): MemoryFile {
    const directory = posix.dirname(path);
    if (directory !== '.' && !this.#directories.has(directory)) throw new DiskError('ENOENT', directory);
    this.#files.set(path, file);
    return file;
  }
}
