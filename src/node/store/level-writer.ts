/**
 * Passes the store's batches to LevelDB, and holds them in memory while the disk has no room for them. A LevelDB that has
 * met a full disk fails every later write, and even opening it needs space. Reads never go through LevelDB, so they
 * continue meanwhile (docs/internals/store.md, "A full disk").
 * INVARIANT: LevelDB gets every batch, unchanged and in order, so its sequence numbers match those of the recent rows.
 * INVARIANT: LevelDB never has an open snapshot, because its compactions can then put an old version of a key
 * above a newer one (version-order.ts). Its gets and iterators take snapshots too, so `WriteOnlyLevel` leaves
 * them out.
 */

import { assert } from '../../common/errors.ts';
import { Fifo } from '../../common/structures/fifo.ts';
import { LevelBatchWriter } from '../../disk/level-batch.ts';
import {
  isCorruption,
  type LevelDatabase,
  type LevelStats,
  openLevel,
  parseStats,
  readStats,
  toDiskError,
} from '../../disk/leveldb.ts';
import { StoreDamage, type TablePosition } from '../../disk/tables/index.ts';
import type { Batches } from './contract.ts';
import { flushRoomBytes, type LevelStoreOptions } from './options.ts';
import type { StoreReader } from './reader.ts';
import { chooseStep, sizesAt } from './table-sizes.ts';

/** The subset of LevelDB's methods that take no snapshot. */
type WriteOnlyLevel = Pick<LevelDatabase, 'close' | 'compactRange' | 'getProperty'>;

/**
 * Converts a LevelDB corruption error to StoreDamage, with an empty file name because LevelDB does not
 * identify the file. Other errors are returned unchanged.
 */
export function asDamage(error: unknown): unknown {
  return isCorruption(error) ? new StoreDamage('', toDiskError(error, 'LevelDB').message, error) : error;
}

/** Returns the bytes of the keys and values of batches. */
export function bytesOfBatches(batches: Batches): number {
  let bytes = 0;
  for (const batch of batches) bytes += batch.liveBytes;
  return bytes;
}

/** Owns a store's LevelDB. Only one call of `write`, `hold`, `catchUp` or `reopen` may run at a time, and none after one has failed. */
export class LevelWriter {
  readonly directory: string;
  /** The bytes of the batches that are only in memory. */
  heldBytes = 0;
  readonly #reader: StoreReader;
  readonly #options: LevelStoreOptions;
  /** Null until the disk has had room to open it. */
  #database: WriteOnlyLevel | null = null;
  #batchWriter: LevelBatchWriter | null = null;
  readonly #held = new Fifo<Batches>();
  /** The length of the MANIFEST when LevelDB had been opened. */
  #firstManifestBytes = 0;
  /** The bytes of the tables that LevelDB wrote before it was last reopened. */
  #earlierBytesWritten = 0;
  /** The step of the sizes with which LevelDB writes tables (table-sizes.ts). */
  #step = 0;
  /** The step that the tables at a position need. */
  #needed: { readonly position: TablePosition; readonly step: number } | null = null;

  constructor(directory: string, reader: StoreReader, options: LevelStoreOptions) {
    this.directory = directory;
    this.#reader = reader;
    this.#options = options;
  }

  /** True while LevelDB is not open, or lacks batches. */
  get isBehind(): boolean {
    return this.#database === null || this.#held.first !== undefined;
  }

  /** Returns whether this many bytes may be written now. With 0, returns whether LevelDB may flush or compact. */
  mayWrite(bytes: number): boolean {
    return !this.isBehind && this.#hasRoomFor(bytes);
  }

  #hasRoomFor(bytes: number): boolean {
    const space = this.#options.diskSpace?.();
    return (
      space === undefined || space.freeBytes - bytes >= flushRoomBytes(this.#options, space.reserveBytes)
    );
  }

  /** Writes the batches as one LevelDB batch, without fsync, and makes them readable. LevelDB must not be behind. */
  async write(batches: Batches): Promise<void> {
    await this.#writeToLevel(batches);
    for (const batch of batches) this.#reader.recent.add(batch);
  }

  /** Makes the batches readable, and leaves it to `catchUp` to write copies of them. */
  hold(batches: Batches): void {
    if (this.#held.first === undefined) this.#options.onHolding?.(true);
    this.#held.push(batches.map((batch) => batch.copy()));
    this.heldBytes += bytesOfBatches(batches);
    for (const batch of batches) this.#reader.recent.add(batch);
  }

  /** Opens LevelDB and writes the held batches, as far as the disk has room. */
  async catchUp(): Promise<void> {
    if (this.#database === null) {
      if (!this.#hasRoomFor(0)) return;
      await this.#reader.tables.pinAll();
      await this.#openDatabase();
    }
    for (let batches = this.#held.first; batches !== undefined; batches = this.#held.first) {
      const bytes = bytesOfBatches(batches);
      if (!this.#hasRoomFor(bytes)) return;
      await this.#writeToLevel(batches);
      this.#held.shift();
      this.heldBytes -= bytes;
      if (this.#held.first === undefined) this.#options.onHolding?.(false);
    }
  }

  async #openDatabase(): Promise<void> {
    const { tables } = this.#reader;
    // LevelDB would keep every table that its MANIFEST has ever listed in memory.
    if (tables.set.position.end > this.#options.manifestReadBytesMax) await tables.shortenManifest();
    this.#step = this.#neededStep();
    const sizes = sizesAt(this.#step, this.#options);
    const database = await openLevel(this.directory, { ...this.#options, ...sizes, cacheBytes: 0 });
    this.#database = database;
    this.#batchWriter = new LevelBatchWriter(database);
    await tables.start();
    this.#firstManifestBytes = tables.set.position.end;
  }

  #neededStep(): number {
    const { set } = this.#reader.tables;
    if (this.#needed?.position !== set.position)
      this.#needed = { position: set.position, step: chooseStep(set, this.#step, this.#options) };
    return this.#needed.step;
  }

  /** True if the tables that LevelDB writes have too large indexes, until it is reopened. */
  get needsSmallerIndexes(): boolean {
    return this.#neededStep() > this.#step;
  }

  /** True if LevelDB should write tables with other sizes, or if the MANIFEST has reached its limit and is mostly obsolete. */
  get isReopenDue(): boolean {
    if (this.#neededStep() !== this.#step) return true;
    const { end } = this.#reader.tables.set.position;
    return end > Math.max(this.#options.manifestBytesMax, 2 * this.#firstManifestBytes);
  }

  /** Closes LevelDB and opens it again. Its memtable must be empty, because its log is never trusted. */
  async reopen(): Promise<void> {
    const { tables, recent } = this.#reader;
    const database = this.#open;
    this.#earlierBytesWritten = this.stats().tableBytesWritten;
    this.#database = null;
    this.#batchWriter = null;
    await database.close();
    await this.#reader.refresh();
    assert(
      tables.set.position.sequence === recent.sequence,
      'all writes are in tables when LevelDB is reopened',
    );
    await tables.stop();
    await this.#openDatabase();
  }

  async #writeToLevel(batches: Batches): Promise<void> {
    assert(this.#batchWriter !== null, 'LevelDB is open');
    await this.#batchWriter.write(batches).catch((error: unknown) => this.#reader.fail(asDamage(error)));
  }

  get #open(): WriteOnlyLevel {
    assert(this.#database !== null, 'LevelDB is open');
    return this.#database;
  }

  /** Flushes the memtable, and compacts a key range. Call it only after `mayWrite` has returned true. */
  compactRange(from: Uint8Array, to: Uint8Array): Promise<void> {
    return this.#open.compactRange(from, to);
  }

  /** Returns LevelDB's statistics. Until it is open, they only have the size of its tables. */
  stats(): LevelStats {
    const stats =
      this.#database === null
        ? { ...parseStats(''), tableBytes: this.#reader.tables.set.bytes }
        : readStats(this.#database);
    return { ...stats, tableBytesWritten: this.#earlierBytesWritten + stats.tableBytesWritten };
  }

  /** Closes LevelDB. Held batches are lost, as in a crash. */
  async close(): Promise<void> {
    await this.#database?.close();
  }
}
