/**
 * Follows what LevelDB does with the tables of an open store, and says which of them are read.
 * INVARIANT: a new table is read only after it was checked, and so were the tables that have gone since, *after* the compaction that
 * read them: it checks nothing, and gives whatever it has read a right checksum.
 * INVARIANT: the tables that CHECKED names keep their bytes, by a second name, until it names others.
 */
import { crc32c } from '../../common/crc32c.ts';
import { DiskError } from '../../common/disk/disk.ts';
import {
  applyManifestRecords,
  CHECKED_NAME,
  type CheckedList,
  CURRENT_NAME,
  checkTable,
  decodeCurrent,
  emptyList,
  encodeChecked,
  manifestName,
  type OpenFile,
  StoreDamage,
  type StoreFiles,
  type TableEntry,
  type TableList,
  tableName,
} from '../../common/tables/index.ts';
import type { RowRange } from './contract.ts';
import type { InspectionResult } from './inspection.ts';
import { Table, type TableCaches } from './table.ts';
import { openTableSet, TableSet } from './table-set.ts';

/** See the head of this file. Everything rejects with a DiskError, StoreDamage included; nothing has changed then. */
export class LiveTables {
  /** What is read. */
  set: TableSet;
  /** What CHECKED tells besides. */
  lost: readonly RowRange[];
  readonly #files: StoreFiles;
  readonly #caches: TableCaches;
  #manifest: OpenFile | null = null;
  /** What the MANIFEST says as far as it was read, and the checksum of those bytes. */
  #newest: TableList = emptyList(0);
  #manifestCrc = 0;
  #damageRecord: Pick<CheckedList, 'met'> = {};
  #failure: DiskError | null = null;
  /** The bytes of CHECKED. */
  #saved: Buffer = Buffer.alloc(0);
  /** Ends with the steps so far: one at a time. */
  #queue: Promise<unknown> = Promise.resolve();

  /** Before LevelDB is opened, which may begin to compact at once. */
  constructor(files: StoreFiles, inspected: InspectionResult, caches: TableCaches) {
    this.#files = files;
    this.#caches = caches;
    this.lost = inspected.lost;
    this.set = openTableSet(files, inspected, caches);
  }

  /** Before it, too. */
  pinAll(): Promise<void> {
    return this.#pin(this.set.list.tables);
  }

  /** Once LevelDB is open: it has begun another MANIFEST. */
  async start(): Promise<void> {
    const number = decodeCurrent(await this.#files.read(CURRENT_NAME));
    this.#manifest = this.#files.open(manifestName(number));
    this.#newest = emptyList(number);
    await this.refresh();
  }

  /** Takes over what the MANIFEST says by now, durably. */
  refresh(): Promise<void> {
    return this.#serialize(async () => {
      if (this.#failure !== null) throw this.#failure;
      await this.#refresh().catch((error: unknown) => {
        // For good: the next look might find only what was made of the damage, and a second fsync proves nothing.
        if (error instanceof DiskError && error.code === 'EIO') this.#failure = error;
        throw error;
      });
    });
  }

  /** Notes a damaged table, durably: a compaction may remove it before the next opening sees it. */
  recordDamage({ file, problem }: StoreDamage): Promise<void> {
    this.#damageRecord = { met: { file, problem } };
    return this.#serialize(() => this.#save(this.set.list, this.lost));
  }

  /** The replicas know of `lost`, durably. */
  forgetLost(): Promise<void> {
    return this.#serialize(async () => {
      if (this.lost.length > 0) await this.#save(this.set.list, []);
    });
  }

  /** Checks that the files which the next start goes by are as they were written. */
  checkLists(): Promise<void> {
    return this.#serialize(async () => {
      const { manifest, end } = this.#newest;
      const expect = async (name: string, isIntact: (bytes: Buffer) => boolean): Promise<void> => {
        if (!isIntact(await this.#files.read(name)))
          throw new StoreDamage(name, 'its content differs from what was written');
      };
      await expect(CHECKED_NAME, (bytes) => bytes.equals(this.#saved));
      await expect(CURRENT_NAME, (bytes) => decodeCurrent(bytes) === manifest);
      let crc = 0;
      for await (const chunk of this.#files.readChunks(manifestName(manifest), end)) crc = crc32c(chunk, crc);
      if (crc !== this.#manifestCrc)
        throw new StoreDamage(manifestName(manifest), 'its content differs from what was written');
    });
  }

  /** Checks a table of the set, and that LevelDB finds that very file under its name. */
  async checkTable(table: Table): Promise<void> {
    const { file, entry } = table;
    if (this.#files.stat(file.name)?.ino !== file.stat().ino && this.#isListed(entry))
      throw new StoreDamage(file.name, 'it was removed or replaced');
    await table.check();
  }

  /** After LevelDB is closed. The second names stay unless all that it has done `isFollowed`. */
  close(isCaughtUp: boolean): Promise<void> {
    return this.#serialize(async () => {
      this.#manifest?.close();
      this.set.release();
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

  /** LevelDB removes a file only after its MANIFEST has dropped it. */
  #isListed({ number }: TableEntry): boolean {
    return this.#readManifest().tables.some((table) => table.number === number);
  }

  async #refresh(): Promise<void> {
    const list = this.#readManifest();
    const old = this.set;
    if (list.manifest === old.list.manifest && list.end === old.list.end) return;
    const added = list.tables.filter(({ number }) => !old.byNumber.has(number));
    const files: OpenFile[] = [];
    const tables = new Map(old.byNumber);
    try {
      for (const entry of added) files.push(this.#files.open(tableName(entry)));
      await this.#pin(added);
      for (const [at, entry] of added.entries())
        tables.set(
          entry.number,
          new Table(files[at]!, entry, await checkTable(files[at]!, entry), this.#caches),
        );
    } catch (error) {
      for (const file of files) file.close();
      const unopened = added[files.length];
      if (unopened !== undefined && !this.#isListed(unopened)) return this.#refresh();
      await this.#unpin(added);
      throw error;
    }
    await this.#switchTo(new TableSet(list, tables));
  }

  async #switchTo(next: TableSet): Promise<void> {
    const old = this.set;
    const removed = old.list.tables.filter(({ number }) => !next.byNumber.has(number));
    try {
      for (const { number } of removed) await old.byNumber.get(number)!.check();
      // Or a power cut could leave it the older list, which looks like damage.
      await this.#manifest!.sync();
      await this.#save(next.list, this.lost);
    } catch (error) {
      next.release();
      throw error;
    }
    this.set = next;
    old.release();
    await this.#unpin(removed);
  }

  async #save(list: TableList, lost: readonly RowRange[]): Promise<void> {
    const bytes = encodeChecked({ ...list, lost, ordered: true, ...this.#damageRecord });
    await this.#files.replace(CHECKED_NAME, bytes);
    this.#saved = bytes;
    this.lost = lost;
  }

  async #pin(tables: readonly TableEntry[]): Promise<void> {
    for (const table of tables) await this.#files.link(tableName(table), tableName(table, 'kept'));
  }

  #unpin(tables: readonly TableEntry[]): Promise<void> {
    return this.#files.remove(tables.map((table) => tableName(table, 'kept')));
  }
}
