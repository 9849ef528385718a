/**
 * Reads single rows and key ranges from a LevelDB table file that has been verified. A read fails with
 * StoreDamage if the file has been damaged since.
 * INVARIANT: both the presence and the absence of a row are determined only from blocks that passed their
 * checksum: index, filter and data blocks.
 */
import {
  BlockReader,
  type CheckedBlock,
  checkTable,
  compareTagged,
  mayContain,
  type OpenFile,
  type TableEntry,
  type TableLayout,
} from '../../disk/tables/index.ts';
import type { BlockCache, BlockLoader, CachedBlock } from './block-cache.ts';
import { DELETED, type SortedRunRange, Versions } from './sorted-runs.ts';

/** The initial size of the buffer for the keys of one block. */
const KEYS_BYTES = 1024;

/** The block loader and the caches that all tables of a store share. */
export interface TableCaches {
  readonly loader: BlockLoader;
  readonly rows: BlockCache;
  /**
   * The cache for index and filter blocks. It is separate because reading one of them takes as long as
   * reading a hundred data blocks.
   */
  readonly indexes: BlockCache;
}

/**
 * The result of looking up a key: a copy of its value, null if the key was deleted, or undefined if no
 * version was found.
 */
export type LookupResult = Buffer | null | undefined;

/**
 * Calls `next` with `result`: synchronously if it is a plain value, or after it resolves if it is a promise.
 */
export function andThen<A, B>(result: A | Promise<A>, next: (result: A) => B | Promise<B>): B | Promise<B> {
  return result instanceof Promise ? result.then(next) : next(result);
}

/** An open, reference-counted table file. Every block read from it is verified against its checksum. */
export class Table {
  readonly file: OpenFile;
  /**
   * The table's metadata. `level` is the level that the table had when it was opened, and may be outdated.
   */
  readonly entry: Required<TableEntry>;
  readonly #layout: TableLayout;
  readonly #caches: TableCaches;
  readonly #cached = new Map<number, CachedBlock>();
  /**
   * The blocks that a worker thread is reading, by offset. Without this, each of many concurrent gets would read,
   * verify and decompress the same large index block, and the delay would let even more gets pile up.
   */
  readonly #loading = new Map<number, Promise<Buffer>>();
  #refCount = 0;

  constructor(file: OpenFile, entry: TableEntry, layout: TableLayout, caches: TableCaches) {
    this.file = file;
    this.entry = { ...entry, digest: layout.digest };
    this.#layout = layout;
    this.#caches = caches;
  }

  retain(): void {
    this.#refCount++;
  }

  /** Releases one reference. Releasing the last one evicts the table's cached blocks and closes its file. */
  release(): void {
    if (--this.#refCount > 0) return;
    this.#caches.rows.evictTable(this.#cached);
    this.#caches.indexes.evictTable(this.#cached);
    this.file.close();
  }

  /** Reads the whole file again and verifies its checksums. */
  async check(): Promise<void> {
    this.retain();
    await checkTable(this.file, this.entry).finally(() => this.release());
  }

  /** Finds the newest version of a row in this table. `hash` is the hash of `key`. */
  find(key: Uint8Array, hash: number, blocking: boolean): LookupResult | Promise<LookupResult> {
    const { index, filter } = this.#layout;
    const { rows, indexes } = this.#caches;
    return andThen(this.#loadBlock(index, indexes, blocking), (contents) => {
      const reader = new BlockReader(contents);
      const block = this.#blockAt(reader, reader.findRestart(key));
      return andThen(filter && this.#loadBlock(filter, indexes, blocking), (filters) => {
        if (filters !== null && !mayContain(filters, block.offset, hash)) return undefined;
        return andThen(this.#loadBlock(block, rows, blocking), (bytes) => {
          const entries = new BlockReader(bytes);
          const value = entries.seek(key) && entries.compare(key) === 0 ? entries.value() : undefined;
          return value && Buffer.from(value);
        });
      });
    });
  }

  /**
   * Yields the row versions in a key range, one block at a time. The data blocks are not added to the cache,
   * so a scan does not evict other data.
   */
  async *sortedRun(range: SortedRunRange): AsyncGenerator<Versions> {
    const index = await this.#loadIndex();
    const first = index.findRestart(range.from);
    const last = Math.min(index.findRestart(range.to), index.restarts - 1);
    for (let step = 0; step <= last - first; step++) {
      const block = this.#blockAt(index, range.reverse ? last - step : first + step);
      const isInner = step > 0 && step < last - first;
      yield andThen(this.#loadBlock(block, null, false), (contents) => versionsIn(contents, range, isInner));
    }
  }

  /** Returns one random row version from each of up to `count` evenly spread blocks. A deletion has the value null. */
  async sample(count: number): Promise<{ key: Buffer; value: Buffer | null }[]> {
    const index = await this.#loadIndex();
    const stride = Math.max(1, index.restarts / count);
    const samples = [];
    for (let at = Math.random() * stride; at < index.restarts; at += stride) {
      const entries = new BlockReader(
        await this.#loadBlock(this.#blockAt(index, Math.floor(at)), null, false),
      );
      let chosen = null;
      for (let seen = 1; entries.next(); seen++)
        if (Math.random() * seen < 1) chosen = { key: entries.key(), value: entries.value() };
      if (chosen !== null) samples.push(chosen);
    }
    return samples;
  }

  /** Returns the approximate number of bytes in this table that precede `key`. */
  async bytesBefore(key: Uint8Array): Promise<number> {
    if (compareTagged(this.entry.smallest, key) >= 0) return 0;
    if (compareTagged(this.entry.largest, key) < 0) return this.entry.bytes;
    const index = await this.#loadIndex();
    return index.handleAt(index.findRestart(key)).offset;
  }

  async #loadIndex(): Promise<BlockReader> {
    return new BlockReader(await this.#loadBlock(this.#layout.index, this.#caches.indexes, false));
  }

  #blockAt(index: BlockReader, at: number): CheckedBlock {
    const { offset, bytes } = index.handleAt(at);
    return { offset, bytes, checksum: this.#layout.checksums[at]! };
  }

  #loadBlock(block: CheckedBlock, cache: BlockCache | null, blocking: boolean): Buffer | Promise<Buffer> {
    const cached = this.#cached.get(block.offset);
    if (cached !== undefined) {
      cached.used = true;
      return cached.contents;
    }
    const { offset } = block;
    const loading = blocking ? undefined : this.#loading.get(offset);
    if (loading !== undefined) return loading;
    const isTransient = cache?.admitsNext() === false;
    const loaded = this.#caches.loader.load(this.file, block, blocking, isTransient);
    const result =
      cache === null || isTransient
        ? loaded
        : andThen(loaded, (contents) => cache.add(this.#cached, offset, contents));
    if (!(result instanceof Promise)) return result;
    const shared = result.finally(() => this.#loading.delete(offset));
    this.#loading.set(offset, shared);
    return shared;
  }
}

/**
 * Decodes the versions in a data block that lie within `range`. `isInner` means that the whole block is known
 * to be in the range, so the bounds are not checked.
 */
function versionsIn(contents: Buffer, range: SortedRunRange, isInner: boolean): Versions {
  const entries = new BlockReader(contents);
  const versions = new Versions(Buffer.allocUnsafe(KEYS_BYTES), contents);
  let keyAt = 0;
  for (let more = isInner ? entries.next() : entries.seek(range.from); more; more = entries.next()) {
    if (!isInner && entries.compare(range.to) >= 0) break;
    const sequence = entries.sequence();
    const keyEnd = keyAt + entries.keyBytes;
    if (keyEnd > versions.keys.length) versions.keys = Buffer.concat([versions.keys], 2 * keyEnd);
    entries.copyKey(versions.keys, keyAt);
    versions.add(keyAt, keyEnd, entries.isDeletion ? DELETED : entries.valueAt, entries.valueEnd, sequence);
    keyAt = keyEnd;
  }
  return versions;
}
