/**
 * Reads single rows and key ranges from a LevelDB table file that has been verified. A read fails with
 * StoreDamage if the file has been damaged since.
 * INVARIANT: both the presence and the absence of a row are determined only from blocks that passed their
 * checksum: those of the table's index, and data blocks.
 */
import {
  BlockReader,
  blockAt,
  type CachedFile,
  type CheckedBlock,
  checkTable,
  compareTagged,
  DEFAULT_BLOCK_BYTES,
  type FileCache,
  findBlock,
  type TableEntry,
} from '../../disk/tables/index.ts';
import type { BlockCache, BlockLoader, CachedBlock } from './block-cache.ts';
import { DELETED, type SortedRunRange, Versions } from './sorted-runs.ts';
import type { TableIndex } from './table-indexes.ts';

/** The initial size of the buffer for the keys of one block. */
const KEYS_BYTES = 1024;
/** A larger block is decoded in parts, because its keys can have 16 times its size once their prefixes are restored. */
const WHOLE_BLOCK_BYTES_MAX = 3 * DEFAULT_BLOCK_BYTES;

/** The block loader and the caches that all tables of a store share. */
export interface TableCaches {
  readonly files: FileCache;
  readonly loader: BlockLoader;
  readonly rows: BlockCache;
  /** The cache for the pieces of index files. It is separate because each of them serves thousands of keys. */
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
  readonly file: CachedFile;
  /**
   * The table's metadata. `level` is the level that the table had when it was opened, and may be outdated.
   */
  readonly entry: TableEntry;
  readonly index: TableIndex;
  /** True once the store has replaced the table, so that its hard link and index file go with the last reference. */
  isReplaced = false;
  readonly #caches: TableCaches;
  /** The cached blocks by their offsets, which are negated for those of the index file. Null until the first read. */
  #cached: Map<number, CachedBlock> | null = null;
  /**
   * The blocks that a worker thread is reading, with the same keys. Without this, each of many concurrent gets would read
   * the same piece of the index, and the delay would let even more gets pile up.
   */
  #loading: Map<number, Promise<Buffer>> | null = null;
  #refCount = 0;

  constructor(file: CachedFile, entry: TableEntry, index: TableIndex, caches: TableCaches) {
    this.file = file;
    this.entry = index.describe(entry);
    this.index = index;
    this.#caches = caches;
  }

  retain(): void {
    this.#refCount++;
  }

  /** Releases one reference. Releasing the last one evicts the table's cached blocks and closes its file. */
  release(): void {
    if (--this.#refCount > 0) return;
    if (this.#cached !== null) {
      this.#caches.rows.evictTable(this.#cached);
      this.#caches.indexes.evictTable(this.#cached);
    }
    this.file.close(this.isReplaced);
    if (this.isReplaced) this.index.remove();
  }

  /** Reads the whole file again and verifies its checksums. With `withIndex`, also verifies the index file. */
  async check(withIndex = false): Promise<void> {
    this.retain();
    try {
      await checkTable(this.file, this.entry);
      if (withIndex) await this.index.check();
    } finally {
      this.release();
    }
  }

  /** Finds the newest version of a row in this table, whose bounds must include `key`. `hash` is the hash of `key`. */
  find(key: Uint8Array, hash: number, blocking: boolean): LookupResult | Promise<LookupResult> {
    return andThen(this.#loadRoot(blocking), (contents) => {
      const root = new BlockReader(contents);
      return andThen(this.#loadPiece(blockAt(root, root.findRestart(key)), blocking), (piece) => {
        const block = findBlock(piece, key, hash);
        if (block === null) return undefined;
        return andThen(this.#loadBlock(block, this.#caches.rows, blocking), (bytes) => {
          const entries = new BlockReader(bytes);
          const value = entries.seek(key) && entries.compare(key) === 0 ? entries.value() : undefined;
          return value && Buffer.from(value);
        });
      });
    });
  }

  /**
   * Yields the row versions in a key range, a few KiB at a time. The data blocks are not added to the cache,
   * so a scan does not evict other data.
   */
  async *sortedRun(range: SortedRunRange): AsyncGenerator<Versions> {
    const root = new BlockReader(await this.#loadRoot(false));
    for (const outer of entriesIn(root, range)) {
      const piece = new BlockReader(await this.#loadPiece(blockAt(root, outer.at), false));
      for (const { at, isInner } of entriesIn(piece, range)) {
        const loaded = this.#loadBlock(blockAt(piece, at), null, false);
        const contents = loaded instanceof Promise ? await loaded : loaded;
        if (contents.length <= WHOLE_BLOCK_BYTES_MAX) yield versionsIn(contents, range, isInner);
        else for (const part of partsOf(contents, range)) yield versionsIn(contents, range, isInner, part);
      }
    }
  }

  /** Returns one random row version from each of up to `count` evenly spread blocks. A deletion has the value null. */
  async sample(count: number): Promise<{ key: Buffer; value: Buffer | null }[]> {
    const root = new BlockReader(await this.#loadRoot(false));
    const pieces: BlockReader[] = [];
    for (let at = 0; at < root.restarts; at++)
      pieces.push(new BlockReader(await this.#loadPiece(blockAt(root, at), false)));
    const stride = Math.max(1, pieces.reduce((sum, { restarts }) => sum + restarts, 0) / count);
    const samples = [];
    let at = Math.random() * stride;
    for (const piece of pieces) {
      for (; at < piece.restarts; at += stride) {
        const entries = new BlockReader(await this.#loadBlock(blockAt(piece, Math.floor(at)), null, false));
        let chosen = null;
        for (let seen = 1; entries.next(); seen++)
          if (Math.random() * seen < 1) chosen = { key: entries.key(), value: entries.value() };
        if (chosen !== null) samples.push(chosen);
      }
      at -= piece.restarts;
    }
    return samples;
  }

  /** Returns the approximate number of bytes in this table that precede `key`. */
  async bytesBefore(key: Uint8Array): Promise<number> {
    if (compareTagged(this.entry.smallest, key) >= 0) return 0;
    if (compareTagged(this.entry.largest, key) < 0) return this.entry.bytes;
    const root = new BlockReader(await this.#loadRoot(false));
    const piece = new BlockReader(await this.#loadPiece(blockAt(root, root.findRestart(key)), false));
    return blockAt(piece, piece.findRestart(key)).offset;
  }

  #loadRoot(blocking: boolean): Buffer | Promise<Buffer> {
    const root = this.index.root(this.#caches.loader, blocking);
    return root instanceof Promise
      ? root.then((block) => this.#loadPiece(block, false))
      : this.#loadPiece(root, blocking);
  }

  #loadPiece(piece: CheckedBlock, blocking: boolean): Buffer | Promise<Buffer> {
    return this.index.inMemory(piece) ?? this.#loadBlock(piece, this.#caches.indexes, blocking);
  }

  /** Loads a data block, or with the cache of indexes a block of the index file. */
  #loadBlock(block: CheckedBlock, cache: BlockCache | null, blocking: boolean): Buffer | Promise<Buffer> {
    const { loader, indexes } = this.#caches;
    const place = cache === indexes ? -block.offset : block.offset;
    this.#cached ??= new Map();
    const blocks = this.#cached;
    const cached = blocks.get(place);
    if (cached !== undefined) {
      cached.used = true;
      return cached.contents;
    }
    const loading = blocking ? undefined : this.#loading?.get(place);
    if (loading !== undefined) return loading;
    // A scan keeps its pieces of the index during other loads, so they are never transient.
    const isTransient = cache !== indexes && cache?.admitsNext() === false;
    const loaded = loader.load(cache === indexes ? this.index.file : this.file, block, blocking, isTransient);
    const result =
      cache === null || isTransient
        ? loaded
        : andThen(loaded, (contents) => cache.add(blocks, place, contents));
    if (!(result instanceof Promise)) return result;
    const joined = result.finally(() => {
      if (this.#loading?.delete(place) && this.#loading.size === 0) this.#loading = null;
    });
    this.#loading ??= new Map();
    this.#loading.set(place, joined);
    return joined;
  }
}

/** Yields the entries of a root or a piece that a range touches, in its order. `isInner` marks those that it surely covers. */
function* entriesIn(index: BlockReader, range: SortedRunRange): Generator<{ at: number; isInner: boolean }> {
  const first = index.findRestart(range.from);
  const last = Math.min(index.findRestart(range.to), index.restarts - 1);
  for (let step = 0; step <= last - first; step++)
    yield { at: range.reverse ? last - step : first + step, isInner: step > 0 && step < last - first };
}

/** The entries of a data block between two of its restart points. */
type BlockPart = readonly [from: number, to: number];

/** Yields the parts of a large data block that a range touches, in its order. Each is about as large as a default block. */
function* partsOf(contents: Buffer, range: SortedRunRange): Generator<BlockPart> {
  const entries = new BlockReader(contents);
  const first = Math.max(0, entries.findRestart(range.from) - 1);
  const restarts = Math.ceil((entries.restarts * DEFAULT_BLOCK_BYTES) / contents.length);
  const count = Math.ceil((entries.findRestart(range.to) - first) / restarts);
  for (let step = 0; step < count; step++) {
    const from = first + restarts * (range.reverse ? count - 1 - step : step);
    yield [from, from + restarts];
  }
}

/**
 * Decodes the versions in a data block, or in a part of it, that lie within `range`. `isInner` means that the whole
 * block is known to be in the range, so the bounds are not checked.
 */
function versionsIn(contents: Buffer, range: SortedRunRange, isInner: boolean, part?: BlockPart): Versions {
  const entries = new BlockReader(contents);
  const versions = new Versions(Buffer.allocUnsafe(KEYS_BYTES), contents);
  let keyAt = 0;
  if (part !== undefined) entries.select(part[0], part[1]);
  let more = isInner || part !== undefined ? entries.next() : entries.seek(range.from);
  while (more && !isInner && entries.compare(range.from) < 0) more = entries.next();
  for (; more; more = entries.next()) {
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
