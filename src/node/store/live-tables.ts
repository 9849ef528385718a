/**
 * Follows LevelDB's flushes and compactions in an open store through its MANIFEST, and maintains the set of
 * verified tables that reads use.
 * INVARIANT: a new table is read only after it has been verified, and after the tables that it replaces have
 * been verified again *after* the compaction that read them. A compaction verifies nothing, and writes valid
 * checksums for whatever it has read.
 * INVARIANT: each table listed in the CHECKED file is preserved by a hard link until CHECKED no longer lists
 * it.
 */

import { crc32c } from '../../common/crc32c.ts';
import { DiskError } from '../../disk/disk.ts';
import {
  applyManifestRecords,
  CHECKED_NAME,
  type CheckedList,
  CURRENT_NAME,
  checkTable,
  decodeCurrent,
  emptyList,
  encodeChecked,
  highestFileNumber,
  installManifest,
  manifestName,
  type OpenFile,
  StoreDamage,
  type StoreFiles,
  type TableEntry,
  type TableList,
  tableName,
} from '../../disk/tables/index.ts';
import { ignoreFullDisk, type RowRange } from './contract.ts';
import type { InspectionResult } from './inspection.ts';
import { Table, type TableCaches } from './table.ts';
import { TableIndex } from './table-indexes.ts';
import { openTableSet, TableSet } from './table-set.ts';

/**
 * While the disk is short of space, this many tables are verified at a time. Each read waits for a turn of the event
 * loop, and on a busy node compactions would otherwise replace tables faster than their space is released.
 */
const URGENT_CHECKS_MAX = 16;
/** The disk space that is then set aside for the next CHECKED file, beyond twice its present size. */
const CHECKED_MARGIN_BYTES = 64 * 1024;

/**
 * Maintains the set of verified tables of an open store. Methods reject with a DiskError (which includes
 * StoreDamage), and then leave the set unchanged.
 */
export class LiveTables {
  /** The verified tables that reads currently use. */
  set: TableSet;
  /**
   * The key ranges lost to damage. They are saved in the CHECKED file, along with the list of verified
   * tables.
   */
  lost: readonly RowRange[];
  /** True if the disk was short of space when the last refresh began. Reading it costs no system call. */
  wasSpaceShort = false;
  readonly #files: StoreFiles;
  readonly #caches: TableCaches;
  readonly #isSpaceShort: () => boolean;
  #manifest: OpenFile | null = null;
  /**
   * The list of tables according to the part of the MANIFEST read so far. The next field holds the checksum
   * of those bytes.
   */
  #newest: TableList = emptyList(0);
  #manifestCrc = 0;
  #damageRecord: Pick<CheckedList, 'met'> = {};
  #failure: DiskError | null = null;
  /** The bytes last written to the CHECKED file, which lists the verified tables. */
  #saved: Buffer = Buffer.alloc(0);
  /** Resolves when all queued operations have finished. It is used to run them one at a time. */
  #queue: Promise<unknown> = Promise.resolve();

  /**
   * Opens the tables that the startup inspection has verified. Call it before LevelDB is opened, because
   * LevelDB may start compacting immediately.
   */
  constructor(
    files: StoreFiles,
    inspected: InspectionResult,
    caches: TableCaches,
    isSpaceShort: () => boolean,
  ) {
    this.#isSpaceShort = isSpaceShort;
    this.#files = files;
    this.#caches = caches;
    this.lost = inspected.lost;
    this.set = openTableSet(files, inspected, caches);
  }

  /**
   * Creates a hard link to every table, so that a compaction cannot delete its data. Call it before LevelDB
   * is opened.
   */
  pinAll(): Promise<void> {
    return this.#serialize(async () => {
      const { list, byNumber } = this.set;
      await this.#pin(list.tables);
      if ([...byNumber.values()].every(({ index }) => index.isInMemory)) return;
      // Some tables may not have been verified at this start. If LevelDB compacts one and the process crashes, the next
      // start must be able to return to this list.
      const manifest = this.#files.open(manifestName(list.manifest));
      await manifest.sync().finally(() => manifest.close());
      await this.#save(list, this.lost);
    });
  }

  /** Starts following the new MANIFEST that LevelDB creates when it opens. Call it after LevelDB is open. */
  async start(): Promise<void> {
    const number = decodeCurrent(await this.#files.read(CURRENT_NAME));
    this.#manifest = this.#files.open(manifestName(number));
    this.#newest = emptyList(number);
    this.#manifestCrc = 0;
    await this.refresh();
  }

  /** Stops following the MANIFEST until the next `start`. Call it after LevelDB is closed and a refresh has succeeded. */
  stop(): Promise<void> {
    return this.#serialize(async () => {
      this.#manifest?.close();
      this.#manifest = null;
    });
  }

  /** Replaces the MANIFEST with one that lists only the current tables. LevelDB must be closed. */
  shortenManifest(): Promise<void> {
    return this.#serialize(() => {
      const { list } = this.set;
      return installManifest(this.#files, {
        ...list,
        manifest: highestFileNumber(this.#files.list(), list) + 1,
      });
    });
  }

  /**
   * Reads the new MANIFEST records, verifies the affected tables, and durably switches to the new set of
   * tables.
   */
  refresh(): Promise<void> {
    return this.#serialize(async () => {
      if (this.#failure !== null) throw this.#failure;
      // On a full disk, LevelDB may not be open yet.
      if (this.#manifest === null) return;
      await this.#refresh().catch((error: unknown) => {
        // After an I/O error, fail all later refreshes too. A retry might see only tables that were compacted
        // from the damaged data, and a retried fsync proves nothing.
        if (error instanceof DiskError && error.code === 'EIO') this.#failure = error;
        throw error;
      });
    });
  }

  /** Resolves when the operations that have been started so far have ended. It never rejects. */
  async settled(): Promise<void> {
    await this.#queue;
  }

  /**
   * Durably records in the CHECKED file that a table or a file of the value log was found damaged. The next
   * start might not find the damage itself, because a compaction may delete the table before then, and because
   * it does not compare every record of the value log with its pointer.
   */
  recordDamage({ file, problem }: StoreDamage): Promise<void> {
    this.#damageRecord = { met: { file, problem } };
    return this.#serialize(() => this.#save(this.set.list, this.lost));
  }

  /** Durably adds key ranges to those that are lost to damage. */
  recordLost(ranges: readonly RowRange[]): Promise<void> {
    return this.#serialize(() => this.#save(this.set.list, [...this.lost, ...ranges]));
  }

  /**
   * Removes the key ranges lost to damage from the CHECKED file. Call it once the loss is durably recorded
   * for the affected replicas.
   */
  forgetLost(): Promise<void> {
    return this.#serialize(async () => {
      if (this.lost.length > 0) await this.#save(this.set.list, []);
    });
  }

  /**
   * Verifies that the files that list the store's tables (CHECKED, CURRENT and the MANIFEST) still contain
   * what was written. The next start relies on them.
   */
  checkLists(): Promise<void> {
    return this.#serialize(async () => {
      if (this.#manifest === null) return;
      const { manifest, end } = this.#newest;
      const expect = async (name: string, isIntact: (bytes: Buffer) => boolean): Promise<void> => {
        if (!isIntact(await this.#files.read(name)))
          throw new StoreDamage(name, 'its content differs from what was written');
      };
      await expect(CHECKED_NAME, (bytes) => bytes.equals(this.#saved));
      await expect(CURRENT_NAME, (bytes) => decodeCurrent(bytes) === manifest);
      let crc = 0;
      for await (const chunk of this.#files.readChunks(manifestName(manifest), 0, end))
        crc = crc32c(chunk, crc);
      if (crc !== this.#manifestCrc)
        throw new StoreDamage(manifestName(manifest), 'its content differs from what was written');
    });
  }

  /**
   * Verifies a table's checksums, and that its file name still refers to the same file that this process has
   * open.
   */
  async checkTable(table: Table): Promise<void> {
    const { file, entry } = table;
    if (this.#files.stat(file.name)?.ino !== file.stat().ino && this.#isListed(entry))
      throw new StoreDamage(file.name, 'it was removed or replaced');
    await table.check(true);
  }

  /**
   * Closes the tables. Call it after LevelDB is closed. `isCaughtUp` says that all tables that LevelDB has
   * written are verified. Only then are the hard links removed that preserve the last verified tables for the
   * next start.
   */
  close(isCaughtUp: boolean): Promise<void> {
    return this.#serialize(async () => {
      this.#manifest?.close();
      this.set.refs.release();
      if (isCaughtUp) await this.#unpin(this.set.list.tables);
    });
  }

  #serialize(task: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(task);
    this.#queue = done.catch(() => undefined);
    return done;
  }

  #readManifest(): TableList {
    const { end } = this.#newest;
    const { size } = this.#manifest!.stat();
    if (size <= end) return this.#newest;
    const bytes = this.#manifest!.readSync(Buffer.allocUnsafe(size - end), end);
    this.#newest = applyManifestRecords(this.#newest, bytes);
    this.#manifestCrc = crc32c(bytes.subarray(0, this.#newest.end - end), this.#manifestCrc);
    return this.#newest;
  }

  /**
   * Checks whether the current MANIFEST lists a table. LevelDB deletes a table only after removing it from
   * the MANIFEST, so a listed table must exist. While LevelDB is being opened, nothing is known to be listed.
   */
  #isListed({ number }: TableEntry): boolean {
    return this.#manifest !== null && this.#readManifest().tables.some((table) => table.number === number);
  }

  async #refresh(): Promise<void> {
    this.wasSpaceShort = this.#isSpaceShort();
    // Replaced tables are released only by writing the CHECKED file, so a compaction must not take the space for it.
    if (this.wasSpaceShort)
      await this.#files
        .reserveReplacement(2 * this.#saved.length + CHECKED_MARGIN_BYTES)
        .catch(ignoreFullDisk);
    const list = this.#readManifest();
    const old = this.set;
    if (list.manifest === old.list.manifest && list.end === old.list.end) return;
    const added = list.tables.filter(({ number }) => !old.byNumber.has(number));
    const files: OpenFile[] = [];
    const tables = new Map(old.byNumber);
    try {
      for (const entry of added) files.push(this.#files.open(tableName(entry)));
      await this.#pin(added);
      await this.#checkEach([...added.entries()], async ([at, entry]) => {
        const index = new TableIndex(this.#files, entry, await checkTable(files[at]!, entry));
        tables.set(entry.number, new Table(files[at]!, entry, index, this.#caches));
      });
    } catch (error) {
      for (const file of files) file.close();
      const unopened = added[files.length];
      if (unopened !== undefined && !this.#isListed(unopened)) return this.#refresh();
      await this.#unpin(added);
      throw error;
    }
    await this.#switchTo(new TableSet(list, tables));
  }

  /** Runs a check for each table. After a failure, it waits for the checks that are running, and starts no others. */
  async #checkEach<T>(tables: readonly T[], check: (table: T) => Promise<void>): Promise<void> {
    for (let at = 0; at < tables.length; ) {
      const group = tables.slice(at, at + (this.#isSpaceShort() ? URGENT_CHECKS_MAX : 1));
      for (const result of await Promise.allSettled(group.map(check)))
        if (result.status === 'rejected') throw result.reason;
      at += group.length;
    }
  }

  async #switchTo(next: TableSet): Promise<void> {
    const old = this.set;
    const removed = old.list.tables.filter(({ number }) => !next.byNumber.has(number));
    try {
      await this.#checkEach(removed, ({ number }) => old.byNumber.get(number)!.check());
      // Fsync the MANIFEST before writing the list of verified tables to the CHECKED file. Otherwise a power
      // failure could leave the MANIFEST older than CHECKED, which would look like damage.
      await this.#manifest!.sync();
      await this.#save(next.list, this.lost);
    } catch (error) {
      next.refs.release();
      throw error;
    }
    this.set = next;
    for (const { number } of removed) old.byNumber.get(number)!.isReplaced = true;
    old.refs.release();
    await this.#unpin(removed);
  }

  async #save(list: TableList, lost: readonly RowRange[]): Promise<void> {
    const bytes = encodeChecked({ ...list, lost, ordered: true, ...this.#damageRecord });
    await this.#files.replace(CHECKED_NAME, bytes);
    this.#saved = bytes;
    this.lost = lost;
  }

  async #pin(tables: readonly TableEntry[]): Promise<void> {
    await Promise.all(tables.map((table) => this.#files.link(tableName(table), tableName(table, 'kept'))));
  }

  #unpin(tables: readonly TableEntry[]): Promise<void> {
    return this.#files.remove(tables.map((table) => tableName(table, 'kept')));
  }
}
