/**
 * A table that was found whole, open for reading: single rows, and runs of them. Fails with StoreDamage where it is not whole any more.
 * INVARIANT: that a row is there, and that it is not, is told from checked blocks alone: index, filter and rows.
 */
import {
  BlockReader,
  type CheckedBlock,
  checkTable,
  compareTagged,
  mayHave,
  type OpenFile,
  type TableEntry,
  type TableParts,
} from '../../common/tables/index.ts';
import type { BlockCache, BlockLoader, Cached } from './block-cache.ts';
import { DELETED, type RunRange, Versions } from './runs.ts';

/** Room for the keys of a block, at first. */
const KEYS_BYTES = 1024;

/** What all tables of a store share. */
export interface TableMemory {
  readonly loader: BlockLoader;
  readonly rows: BlockCache;
  /** Indexes and filters, apart: one of them takes as long to read as a hundred blocks of rows. */
  readonly indexes: BlockCache;
}

/** What is found of a key: a copy of its value, null for a deletion, undefined for nothing. */
export type Found = Buffer | null | undefined;

/** Goes on with a result: at once if it is there, else when it has come. */
export function whenThere<A, B>(result: A | Promise<A>, next: (result: A) => B | Promise<B>): B | Promise<B> {
  return result instanceof Promise ? result.then(next) : next(result);
}

/** See the head of this file. */
export class Table {
  readonly file: OpenFile;
  /** Its level is the one that it had when it was opened. */
  readonly entry: Required<TableEntry>;
  readonly #parts: TableParts;
  readonly #memory: TableMemory;
  readonly #cached = new Map<number, Cached>();
  #users = 0;

  constructor(file: OpenFile, entry: TableEntry, parts: TableParts, memory: TableMemory) {
    this.file = file;
    this.entry = { ...entry, digest: parts.digest };
    this.#parts = parts;
    this.#memory = memory;
  }

  hold(): void {
    this.#users++;
  }

  /** The last one closes it. */
  release(): void {
    if (--this.#users > 0) return;
    this.#memory.rows.forget(this.#cached);
    this.#memory.indexes.forget(this.#cached);
    this.file.close();
  }

  /** Reads the whole file again. */
  async check(): Promise<void> {
    this.hold();
    await checkTable(this.file, this.entry).finally(() => this.release());
  }

  /** Finds the newest version of a row. `hash` is the key's. */
  find(key: Uint8Array, hash: number, blocking: boolean): Found | Promise<Found> {
    const { index, filter } = this.#parts;
    const { rows, indexes } = this.#memory;
    return whenThere(this.#block(index, indexes, blocking), (contents) => {
      const reader = new BlockReader(contents);
      const block = this.#blockAt(reader, reader.restartOf(key));
      return whenThere(filter && this.#block(filter, indexes, blocking), (filters) => {
        if (filters !== null && !mayHave(filters, block.offset, hash)) return undefined;
        return whenThere(this.#block(block, rows, blocking), (bytes) => {
          const entries = new BlockReader(bytes);
          const value = entries.seek(key) && entries.compare(key) === 0 ? entries.value() : undefined;
          return value && Buffer.from(value);
        });
      });
    });
  }

  /** The rows of a range, block by block. They push nothing out of the cache. */
  async *run(range: RunRange): AsyncGenerator<Versions> {
    const index = await this.#index();
    const first = index.restartOf(range.from);
    const last = Math.min(index.restartOf(range.to), index.restarts - 1);
    for (let step = 0; step <= last - first; step++) {
      const block = this.#blockAt(index, range.reverse ? last - step : first + step);
      const isInner = step > 0 && step < last - first;
      yield whenThere(this.#block(block, null, false), (contents) => versionsIn(contents, range, isInner));
    }
  }

  /** How many of its bytes lie before a key, about. */
  async bytesBefore(key: Uint8Array): Promise<number> {
    if (compareTagged(this.entry.smallest, key) >= 0) return 0;
    if (compareTagged(this.entry.largest, key) < 0) return this.entry.bytes;
    const index = await this.#index();
    return index.handleAt(index.restartOf(key)).offset;
  }

  async #index(): Promise<BlockReader> {
    return new BlockReader(await this.#block(this.#parts.index, this.#memory.indexes, false));
  }

  #blockAt(index: BlockReader, at: number): CheckedBlock {
    const { offset, bytes } = index.handleAt(at);
    return { offset, bytes, checksum: this.#parts.checksums[at]! };
  }

  #block(block: CheckedBlock, cache: BlockCache | null, blocking: boolean): Buffer | Promise<Buffer> {
    const cached = this.#cached.get(block.offset);
    if (cached !== undefined) {
      cached.used = true;
      return cached.contents;
    }
    const fleeting = cache?.takesNext() === false;
    const loaded = this.#memory.loader.load(this.file, block, blocking, fleeting);
    return cache === null || fleeting
      ? loaded
      : whenThere(loaded, (contents) => cache.add(this.#cached, block.offset, contents));
  }
}

/** `isInner`: all its rows are within the range. */
function versionsIn(contents: Buffer, range: RunRange, isInner: boolean): Versions {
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
