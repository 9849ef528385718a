/**
 * Inspects a store's directory before LevelDB opens it. Tables without an index file are verified, or after
 * damage all tables. Damaged files are repaired or rewritten without their bad blocks, and oversized indexes are made
 * smaller. The correctness argument, including crashes during a repair, is in docs/internals/store.md, "Opening".
 * INVARIANT: LevelDB is opened only on files that have been verified, and of which no damage is known.
 * INVARIANT: when a repair drops rows, their key ranges are recorded durably in the CHECKED file before the
 * damaged bytes are deleted.
 */

import { maxOf } from '../../common/structures/arrays.ts';
import { DiskError } from '../../disk/disk.ts';
import {
  CHECKED_NAME,
  type CheckedList,
  CURRENT_NAME,
  catchDamage,
  decodeChecked,
  decodeCurrent,
  EDITS_NAME,
  emptyList,
  encodeChecked,
  highestFileNumber,
  installManifest,
  manifestName,
  mergeBlocks,
  openAndCheckTable,
  readChecked,
  readManifest,
  StoreDamage,
  type StoreFiles,
  type TableEntry,
  type TableLayout,
  type TableList,
  tableName,
  verifyBlockChecksum,
} from '../../disk/tables/index.ts';
import type { FileRepair, RowRange } from './contract.ts';
import { ignoreFullDisk } from './contract.ts';
import { flushRoomBytes, type LevelStoreOptions } from './options.ts';
import { beginTrial, endTrial, hasFailedTrial } from './quick-starts.ts';
import {
  findIntactIndex,
  hasRoomForIndexes,
  IndexMemory,
  indexFileNames,
  isIndexFile,
  TableIndex,
} from './table-indexes.ts';
import { PAGE_BYTES, repairTable } from './table-repair.ts';
import { BLOCK_BYTES_MAX } from './table-sizes.ts';
import { parseValueFileName } from './values/index.ts';

/**
 * The number of tables verified concurrently, so that disk reads overlap with computing checksums on the
 * event loop.
 */
const READ_CONCURRENCY = 4;
/**
 * Sizes of indexes, in multiples of `tableIndexBytes`. One above `each` is oversized, because a compaction loads those of
 * up to 25 tables. If those exceed `total` together, their tables are rewritten with indexes of `rewritten`. An index
 * file above `unmeasured` is trusted only if CHECKED says that the table's index is large.
 */
const OVERSIZED = { each: 4, total: 32, rewritten: 2, unmeasured: 1.5 };

/** Describes a store directory that has been verified and that LevelDB may open. */
export interface InspectionResult {
  readonly list: TableList;
  /** The index of each table, by table number. */
  readonly indexes: ReadonlyMap<number, TableIndex>;
  /** False if there may be damage, so that the caller must verify all of the value log too. */
  readonly isQuick: boolean;
  readonly fileRepairs: readonly FileRepair[];
  /**
   * The key ranges lost to damage, found by this start or by earlier starts that ended before recording the
   * loss for the affected replicas.
   */
  readonly lost: readonly RowRange[];
  /**
   * True if no old version of a key can shadow a newer one. False if tables may have been written while LevelDB snapshots
   * were open, which can cause that (see version-order.ts).
   */
  readonly isOrdered: boolean;
  /** The damage that the store found in its value log when it was last open. The caller must repair it. */
  readonly valueDamage: StoreDamage | null;
}

class Inspection {
  readonly #files: StoreFiles;
  readonly #names: Set<string>;
  readonly #options: LevelStoreOptions;
  readonly #repairs: FileRepair[] = [];
  readonly #indexes = new Map<number, TableIndex>();
  readonly #memory: IndexMemory;
  /** The verified tables with an oversized index. Their entry in `#indexes` has neither memory nor a file. */
  readonly #oversized = new Set<number>();
  #isQuick = false;
  /** The tables that have not been verified. */
  #trusted: TableEntry[] = [];
  readonly #damaged = new Map<number, StoreDamage>();
  #valueDamage: StoreDamage | null = null;
  /** The lost ranges in CHECKED, if only its edits are damaged. */
  #lostBeforeEdits: readonly RowRange[] = [];

  constructor(files: StoreFiles, options: LevelStoreOptions) {
    this.#files = files;
    this.#names = new Set(files.list());
    this.#options = options;
    this.#memory = new IndexMemory(options);
  }

  async run(): Promise<InspectionResult> {
    const checkedList = await this.#readCheckedList();
    const manifestList = await this.#readManifestList(checkedList);
    const hasDamage =
      this.#repairs.length > 0 || checkedList?.met !== undefined || this.#valueDamage !== null;
    this.#isQuick = !hasDamage && !this.#options.verifiesAll && !hasFailedTrial(this.#names);
    let list = await this.#chooseList(checkedList, manifestList);
    let lost = checkedList?.lost ?? this.#lostBeforeEdits;
    const isOrdered = checkedList?.ordered === true && checkedList.manifest === list.manifest;
    if (this.#repairs.length + this.#damaged.size > 0) ({ list, lost } = await this.#repair(list, lost));
    const shrunk = await catchDamage(this.#shrinkIndexes(list, lost));
    if (shrunk instanceof StoreDamage) throw this.#errorForLateDamage(shrunk);
    list = shrunk;
    await this.#tidy(list);
    const found = { fileRepairs: this.#repairs, valueDamage: this.#valueDamage };
    return { list, indexes: this.#indexes, isQuick: this.#isQuick, lost, isOrdered, ...found };
  }

  /**
   * Returns the error for a table that fails when it is read again after its verification. StoreDamage would give up the whole
   * store. Any other error acts like a crash, and the next start verifies the table again and repairs it.
   */
  #errorForLateDamage(damage: StoreDamage): DiskError {
    if (!this.#options.repairsDamage) return damage;
    return new DiskError(
      'EIO',
      `${damage.file} of the store has changed since it was verified: ${damage.problem}`,
    );
  }

  /** Removes the hard links that a crash has left, and the index files that no table uses. */
  async #tidy({ tables }: TableList): Promise<void> {
    const indexes = tables.map(({ number }) => this.#indexes.get(number)!);
    const used = new Set(indexes.filter(({ isInMemory }) => !isInMemory).map(({ fileName }) => fileName));
    const links = [...this.#names].filter((name) => name.endsWith('.kept'));
    if (links.length > 0 && this.#trusted.length > 0) await beginTrial(this.#files).catch(ignoreFullDisk);
    else if (hasFailedTrial(this.#names)) await endTrial(this.#files);
    const unused = this.#files.list().filter((name) => isIndexFile(name) && !used.has(name));
    await this.#files.remove([...links, ...unused]);
  }

  #recordRepair(damage: StoreDamage, action: string, lost: readonly RowRange[] = []): null {
    if (!this.#options.repairsDamage) throw damage;
    this.#repairs.push({ file: damage.file, problem: damage.problem, action, lost });
    return null;
  }

  async #readCheckedList(): Promise<CheckedList | null> {
    if (!this.#names.has(CHECKED_NAME)) return null;
    const checkedList = await catchDamage(readChecked(this.#files));
    if (checkedList instanceof StoreDamage) {
      if (checkedList.file === EDITS_NAME)
        this.#lostBeforeEdits = decodeChecked(await this.#files.read(CHECKED_NAME)).lost;
      return this.#recordRepair(checkedList, 'rewritten from the manifest');
    }
    const { met, ...withoutDamage } = checkedList;
    if (met === undefined || parseValueFileName(met.file) === null) return checkedList;
    this.#valueDamage = new StoreDamage(met.file, met.problem);
    return withoutDamage;
  }

  #manifestNumbers(): number[] {
    return [...this.#names]
      .filter((name) => /^MANIFEST-\d+$/.test(name))
      .map((name) => Number(name.slice(9)));
  }

  /**
   * Returns the list of tables from LevelDB's MANIFEST. Returns null if the MANIFEST is damaged, so that
   * `checkedList`, the last list of verified tables, must be used instead.
   */
  async #readManifestList(checkedList: CheckedList | null): Promise<TableList | null> {
    if (checkedList === null && !this.#files.hasDatabase()) return { ...emptyList(0), sequence: 0 };
    const list = await catchDamage(this.#readManifest(checkedList));
    if (!(list instanceof StoreDamage)) return list;
    if (checkedList === null) throw list;
    return this.#recordRepair(list, `rewritten from ${CHECKED_NAME}`);
  }

  async #readManifest(checkedList: CheckedList | null): Promise<TableList> {
    let number = await catchDamage(this.#files.read(CURRENT_NAME).then(decodeCurrent));
    const [only, another] = this.#manifestNumbers();
    if (only !== undefined && another === undefined && number !== only) {
      const damage =
        number instanceof StoreDamage
          ? number
          : new StoreDamage(CURRENT_NAME, 'it names a different manifest');
      this.#recordRepair(damage, 'rewritten');
      number = only;
    }
    if (number instanceof StoreDamage) throw number;
    const list = await readManifest(this.#files, this.#knownPart(number, checkedList));
    const isBehind =
      checkedList !== null &&
      ((number - checkedList.manifest || list.end - checkedList.end) < 0 || list.log < checkedList.log);
    if (list.sequence < 0 || isBehind)
      throw new StoreDamage(manifestName(number), 'its last records are missing');
    const known = new Map(checkedList?.tables.map((table) => [table.number, table]));
    const withDigest = (table: TableEntry): TableEntry => ({ ...known.get(table.number), ...table });
    return { ...list, tables: list.tables.map(withDigest) };
  }

  /**
   * Returns the list from which a MANIFEST's records are applied. The records that CHECKED covers are skipped if they are
   * many. LevelDB never reads them either, because such a MANIFEST is replaced before it opens.
   */
  #knownPart(number: number, checkedList: CheckedList | null): TableList {
    if (checkedList?.manifest !== number) return emptyList(number);
    const { manifest, end, log, sequence, flushing, flushed, tables } = checkedList;
    const size = this.#files.stat(manifestName(number))?.size ?? 0;
    if (end <= this.#options.manifestReadBytesMax || size < end) return emptyList(number);
    return { manifest, end, log, sequence, flushing, flushed, tables };
  }

  /**
   * Chooses the list of tables to open. Normally this is the list in LevelDB's MANIFEST. The older list of
   * verified tables from the CHECKED file is chosen instead if LevelDB's flushes and compactions since then
   * may be affected by damage and can be undone.
   */
  async #chooseList(checkedList: CheckedList | null, manifestList: TableList | null): Promise<TableList> {
    const list = manifestList ?? checkedList!;
    const listed = new Set(list.tables.map(({ number }) => number));
    for (const table of checkedList?.tables ?? []) {
      const name = tableName(table);
      if (this.#names.has(name) || !(await this.#files.link(tableName(table, 'kept'), name))) continue;
      this.#names.add(name);
      if (manifestList !== null && listed.has(table.number))
        this.#recordRepair(new StoreDamage(name, 'it is missing'), 'restored from its hard link');
    }
    await this.#check(list.tables.filter((table) => !this.#trust(table)));
    if (this.#oversized.size > 0) await this.#distrustLevel0();
    await this.#distrustIfDamaged();
    if (checkedList === null) return list;
    // Another MANIFEST may have the writes of another build. Without new writes, LevelDB has only been opened and has compacted.
    const isSameManifest = checkedList.manifest === list.manifest;
    if (!isSameManifest && checkedList.sequence !== list.sequence) return list;
    const compacted = checkedList.tables.filter(({ number }) => !listed.has(number));
    const { met } = checkedList;
    const hasInputs = compacted.every((table) => this.#names.has(tableName(table)));
    if (!hasInputs && (met === undefined || !isSameManifest)) return list;
    await this.#check(compacted);
    await this.#distrustIfDamaged();
    if (met !== undefined && this.#damaged.size + this.#repairs.length === 0)
      this.#recordRepair(
        new StoreDamage(met.file, met.problem),
        'rolled back to the previously checked tables, which are intact',
      );
    return met !== undefined || this.#damaged.size > 0 ? checkedList : list;
  }

  /** Returns true if a table was verified before, and may be verified again later. Each read verifies its blocks anyway. */
  #trust(table: TableEntry): boolean {
    if (!this.#isQuick || table.digest === undefined) return false;
    const { digest, largeIndex } = table;
    const fileName = indexFileNames(table, digest).find((name) => this.#names.has(name));
    if (fileName === undefined || this.#files.stat(tableName(table))?.size !== table.bytes) return false;
    const isSmallEnough =
      largeIndex === undefined
        ? this.#files.stat(fileName)!.size <= OVERSIZED.unmeasured * this.#options.tableIndexBytes
        : !this.#isOversized(table);
    if (!isSmallEnough) return false;
    this.#indexes.set(table.number, new TableIndex(this.#files, table, { digest, largeIndex, fileName }));
    this.#trusted.push(table);
    return true;
  }

  /** Verifies the trusted tables of level 0, which are copied if an older one is rewritten. */
  async #distrustLevel0(): Promise<void> {
    const level0 = this.#trusted.filter(({ level }) => level === 0);
    this.#trusted = this.#trusted.filter(({ level }) => level > 0);
    await this.#check(level0);
  }

  /** Verifies the trusted tables too once any damage is found, because a repair may read all rows. */
  async #distrustIfDamaged(): Promise<void> {
    if (this.#damaged.size + this.#repairs.length === 0) return;
    this.#isQuick = false;
    await this.#check(this.#trusted.splice(0));
  }

  #isOversized({ largeIndex }: Pick<TableEntry | TableLayout, 'largeIndex'>): boolean {
    return (largeIndex?.bytes ?? 0) > OVERSIZED.each * this.#options.tableIndexBytes;
  }

  /** Notes a verified table. An oversized index is left to `#shrinkIndexes`. */
  async #addVerified(table: TableEntry, layout: TableLayout): Promise<void> {
    if (!this.#isOversized(layout)) return this.#addIndex(table, layout);
    this.#oversized.add(table.number);
    const { digest, largeIndex } = layout;
    const [fileName] = indexFileNames(table, digest);
    this.#indexes.set(table.number, new TableIndex(this.#files, table, { digest, largeIndex, fileName }));
  }

  /** Keeps the index of a verified table, in a file if there are many. On a full disk, it uses the file that exists. */
  async #addIndex(table: TableEntry, layout: TableLayout): Promise<void> {
    const findFile = (): Promise<TableIndex | null> => findIntactIndex(this.#files, table, layout);
    const hasRoom = hasRoomForIndexes(this.#options);
    const index = (hasRoom ? null : await findFile()) ?? new TableIndex(this.#files, table, layout);
    this.#indexes.set(table.number, index);
    if (!index.isInMemory || this.#memory.admits(table, index) || !hasRoom) return;
    await index.store().catch(ignoreFullDisk);
    if (index.isInMemory) this.#indexes.set(table.number, (await findFile()) ?? index);
  }

  /** Rewrites the tables with oversized indexes if those are too many and the disk has room, and otherwise indexes them. */
  async #shrinkIndexes(old: TableList, lost: readonly RowRange[]): Promise<TableList> {
    const indexBytesOf = ({ number }: TableEntry): number => this.#indexes.get(number)!.largeIndex!.bytes;
    const oversizedIn = ({ tables }: TableList): TableEntry[] =>
      tables.filter(({ number }) => this.#oversized.has(number));
    const due = oversizedIn(old).sort((a, b) => indexBytesOf(b) - indexBytesOf(a));
    let list = old;
    if (
      due.reduce((sum, table) => sum + indexBytesOf(table), 0) >
      OVERSIZED.total * this.#options.tableIndexBytes
    ) {
      const merged = this.#fittingOnDisk(due, old);
      const merge = (table: TableEntry, number: number): Promise<TableEntry | null> =>
        merged.has(table.number) ? this.#mergeBlocks(table, number) : this.#rewrite(table, number);
      if (merged.size > 0) list = await this.#install(await this.#replaceTables(old, merged, merge), lost);
    }
    for (const table of oversizedIn(list))
      await this.#addIndex(table, await openAndCheckTable(this.#files, table));
    return list;
  }

  /** Returns the numbers of the first tables for whose rewritten copies the disk has room. */
  #fittingOnDisk(tables: readonly TableEntry[], list: TableList): Set<number> {
    const { freeBytes = Number.POSITIVE_INFINITY, reserveBytes = 0 } = this.#options.diskSpace?.() ?? {};
    // The tables of level 0 may have to be copied too.
    const level0Bytes = list.tables.reduce((sum, { level, bytes }) => sum + (level === 0 ? bytes : 0), 0);
    let room = freeBytes - flushRoomBytes(this.#options, reserveBytes) - level0Bytes;
    const fitting = new Set<number>();
    for (const { number, bytes } of tables) {
      // The new index is in the table, and in an index file.
      room -= bytes + 2 * OVERSIZED.rewritten * this.#options.tableIndexBytes;
      if (room >= 0) fitting.add(number);
    }
    return fitting;
  }

  /** Copies an intact table to a new one with larger blocks. */
  async #mergeBlocks(old: TableEntry, number: number): Promise<TableEntry> {
    const { blocks, checksums, largeIndex } = await openAndCheckTable(this.#files, old);
    const file = await this.#files.read(tableName(old));
    const stored = blocks.map(({ offset, bytes }) => file.subarray(offset, offset + bytes));
    // The copy gets new checksums, so the very bytes from which it is made must be intact.
    if (stored.some((block, at) => verifyBlockChecksum(block) !== checksums[at]))
      throw new StoreDamage(tableName(old), 'a data block fails its checksum');
    const indexShare = (OVERSIZED.rewritten * this.#options.tableIndexBytes) / largeIndex!.contentBytes;
    const bytes = mergeBlocks(stored, BLOCK_BYTES_MAX, indexShare);
    const { level, smallest, largest } = old;
    return this.#writeTable({ number, level, bytes: bytes.length, smallest, largest }, bytes);
  }

  async #check(tables: readonly TableEntry[]): Promise<void> {
    const queue = tables.toSorted((a, b) => a.level - b.level).values();
    const reader = async (): Promise<void> => {
      for (const table of queue) {
        const found = await catchDamage(openAndCheckTable(this.#files, table));
        if (found instanceof StoreDamage) this.#damaged.set(table.number, found);
        else await this.#addVerified(table, found);
      }
    };
    await Promise.all(Array.from({ length: READ_CONCURRENCY }, reader));
  }

  /** Reads as much of a file as the disk can deliver. Pages that cannot be read are returned as zeroes. */
  async #readSurvivingBytes(name: string): Promise<Buffer> {
    const contents = await catchDamage(this.#files.read(name));
    if (!(contents instanceof StoreDamage)) return contents;
    if (!this.#names.has(name)) return Buffer.alloc(0);
    const file = this.#files.open(name);
    try {
      const bytes = Buffer.alloc(file.stat().size);
      for (let at = 0; at < bytes.length; at += PAGE_BYTES)
        await catchDamage(file.read(bytes.subarray(at, at + PAGE_BYTES), at));
      return bytes;
    } finally {
      file.close();
    }
  }

  /**
   * Writes the surviving blocks of damaged tables to tables with new numbers. Then writes the CHECKED file
   * (the list of verified tables) and a new MANIFEST. The repair takes effect only when CHECKED is replaced.
   */
  async #repair(
    old: TableList,
    lostBefore: readonly RowRange[],
  ): Promise<Pick<InspectionResult, 'list' | 'lost'>> {
    if (this.#damaged.size > 0)
      await this.#files.remove([...this.#names].filter((name) => name.endsWith('.damaged')));
    const rewrite = (table: TableEntry, number: number) => this.#rewrite(table, number);
    const list = await this.#replaceTables(old, this.#damaged, rewrite);
    for (const [number, damage] of this.#damaged)
      if (!old.tables.some((table) => table.number === number))
        this.#recordRepair(damage, 'dropped: it was new, and its rows are in the WAL or in older tables');
    const lost = [...lostBefore, ...this.#repairs.flatMap((repair) => repair.lost)];
    return { list: await this.#install(list, lost), lost };
  }

  /** Returns a list in which the tables with the numbers in `due` are replaced by what `rewrite` writes under a new number. */
  async #replaceTables(
    old: TableList,
    due: { has(number: number): boolean },
    rewrite: (table: TableEntry, number: number) => Promise<TableEntry | null>,
  ): Promise<TableList> {
    let highest = maxOf(this.#damaged.keys(), highestFileNumber(this.#names, old));
    const tables: TableEntry[] = [];
    let isLevel0Renumbered = false;
    for (const table of old.tables.toSorted((a, b) => a.number - b.number)) {
      // In level 0, a table with a higher number shadows one with a lower number. Once one table is
      // renumbered, all newer ones must be renumbered too, to keep their order.
      const isUnchanged: boolean = !due.has(table.number) && !(table.level === 0 && isLevel0Renumbered);
      const entry = isUnchanged ? table : await rewrite(table, ++highest);
      if (entry !== null) tables.push(this.#indexes.get(entry.number)!.describe(entry));
      isLevel0Renumbered ||= !isUnchanged && table.level === 0;
    }
    return { ...emptyList(highest + 1), log: old.log, sequence: old.sequence, tables };
  }

  /** Makes a list of verified tables the store's own. */
  async #install(list: TableList, lost: readonly RowRange[]): Promise<TableList> {
    await this.#files.replace(CHECKED_NAME, await encodeChecked({ ...list, lost }));
    await this.#files.remove([EDITS_NAME]);
    await installManifest(this.#files, list);
    return list;
  }

  async #rewrite(old: TableEntry, number: number): Promise<TableEntry | null> {
    const bytes = await this.#readSurvivingBytes(tableName(old));
    const damage = this.#damaged.get(old.number);
    const { table, lost } =
      damage === undefined ? { table: { entry: old, bytes }, lost: [] } : repairTable(bytes, old);
    if (damage !== undefined) {
      const action = lost.length === 0 ? 'rewritten with all its rows' : 'rewritten without the bad blocks';
      this.#recordRepair(damage, table === null ? 'dropped' : action, lost);
    }
    if (lost.length > 0) await this.#files.link(tableName(old), tableName(old, 'damaged'));
    if (table === null) return null;
    return this.#writeTable({ ...table.entry, number }, table.bytes);
  }

  async #writeTable(entry: TableEntry, bytes: Buffer): Promise<TableEntry> {
    await this.#files.replace(tableName(entry), bytes);
    await this.#addVerified(entry, await openAndCheckTable(this.#files, entry));
    return entry;
  }
}

/**
 * Verifies a store directory, and repairs it if `repairsDamage` is set. Without that flag, any damage rejects
 * with StoreDamage. With it, the call rejects with StoreDamage only if no usable list of tables remains.
 */
export function inspectStore(files: StoreFiles, options: LevelStoreOptions): Promise<InspectionResult> {
  return new Inspection(files, options).run();
}
