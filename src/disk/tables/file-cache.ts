/**
 * Limits the descriptors that a store keeps open for its tables and value files, which would otherwise grow with its data.
 * INVARIANT: a descriptor is closed early only if its file has a name that stays until the file's last user releases it.
 * INVARIANT: no descriptor is closed during a read.
 */
import { type OpenFile, StoreDamage, type StoreFiles } from './files.ts';

/** The open files of one store. */
export class FileCache {
  readonly directory: StoreFiles;
  readonly #filesMax: number;
  /** The files with an open descriptor, in the order in which eviction considers them. */
  readonly #open = new Set<CachedFile>();
  readonly #linkRemovals = new Set<Promise<void>>();
  #fileRemovals: Promise<void> = Promise.resolve();

  constructor(directory: StoreFiles, filesMax: number) {
    this.directory = directory;
    this.#filesMax = filesMax;
  }

  get isFull(): boolean {
    return this.#open.size >= this.#filesMax;
  }

  /** Counts a file's descriptor, and closes others to make room for it. Recently used ones get a second chance. */
  add(file: CachedFile): void {
    let turns = 2 * this.#open.size;
    for (const other of this.#open) {
      if (!this.isFull || turns-- === 0) break;
      this.#open.delete(other);
      if (!other.evict()) this.#open.add(other);
    }
    this.#open.add(file);
  }

  /** Stops counting a file's descriptor. */
  delete(file: CachedFile): void {
    this.#open.delete(file);
  }

  /** Deletes a hard link in the background. The next start deletes it if this fails. */
  removeLink(name: string): void {
    const removal = this.#remove(name).finally(() => this.#linkRemovals.delete(removal));
    this.#linkRemovals.add(removal);
  }

  /** Deletes a file likewise, but after the earlier ones. Hundreds may be due at once, and would hold up the fsyncs. */
  removeFile(name: string): void {
    this.#fileRemovals = this.#fileRemovals.then(() => this.#remove(name));
  }

  #remove(name: string): Promise<void> {
    return this.directory.remove([name]).catch(() => {});
  }

  /** Resolves when the calls of `removeLink` so far have had their effect. */
  async linksRemoved(): Promise<void> {
    await Promise.all(this.#linkRemovals);
  }

  /** Resolves when all deletions that have been asked for have ended. */
  async settled(): Promise<void> {
    await Promise.all([this.linksRemoved(), this.#fileRemovals]);
  }
}

/** A file that is opened again when it is read, after the cache has closed it. Reads fail like those of `OpenFile`. */
export class CachedFile {
  readonly name: string;
  readonly #cache: FileCache;
  /** A hard link that may outlast the file's own name. */
  readonly #linkName: string | null;
  #file: OpenFile | null = null;
  /** The reads in progress, and the calls of `hold` that have not been undone. */
  #holds = 0;
  #wasUsed = false;

  /** Opens the file if the cache has room, unless `file` is its open descriptor. Throws DiskError. */
  constructor(cache: FileCache, name: string, linkName: string | null = null, file: OpenFile | null = null) {
    this.#cache = cache;
    this.name = name;
    this.#linkName = linkName;
    if (file === null && cache.isFull) return;
    this.#file = file ?? cache.directory.open(name);
    cache.add(this);
  }

  #use(): OpenFile {
    this.#wasUsed = true;
    if (this.#file !== null) return this.#file;
    this.#file = this.#reopen();
    this.#cache.add(this);
    return this.#file;
  }

  #reopen(): OpenFile {
    const { directory } = this.#cache;
    try {
      return directory.open(this.#linkName ?? this.name, this.name);
    } catch (error) {
      if (this.#linkName === null || !(error instanceof StoreDamage)) throw error;
      return directory.open(this.name);
    }
  }

  /** Returns the descriptor, which stays open until `unhold` or `close`. */
  hold(): OpenFile {
    const file = this.#use();
    this.#holds++;
    return file;
  }

  /** Keeps the descriptor until `close`, outside the cache's count. */
  keepOpen(): void {
    this.#use();
    this.#cache.delete(this);
  }

  unhold(): void {
    this.#holds--;
  }

  stat(): ReturnType<OpenFile['stat']> {
    return this.#use().stat();
  }

  readSync(into: Buffer, offset: number): Buffer {
    return this.#use().readSync(into, offset);
  }

  read(into: Buffer, offset: number): Promise<Buffer> {
    return this.withDescriptor((file) => file.read(into, offset));
  }

  /** Keeps the descriptor open during a task. */
  async withDescriptor<T>(task: (file: OpenFile) => Promise<T>): Promise<T> {
    const file = this.hold();
    try {
      return await task(file);
    } finally {
      this.unhold();
    }
  }

  /** Closes the descriptor and returns true, unless it is held or has been used since the last call. For the cache only. */
  evict(): boolean {
    const isIdle = this.#holds === 0 && !this.#wasUsed;
    this.#wasUsed = false;
    if (!isIdle) return false;
    this.#file!.closeSync();
    this.#file = null;
    return true;
  }

  /** Closes the file for good, when no read is in progress. With `removes`, deletes the name that has preserved it. */
  close(removes = false): void {
    this.#cache.delete(this);
    this.#file?.close();
    this.#file = null;
    if (!removes) return;
    if (this.#linkName === null) this.#cache.removeFile(this.name);
    else this.#cache.removeLink(this.#linkName);
  }
}
