/**
 * What happens to a store's directory before LevelDB sees it: every block is checked, and what is damaged is mended or cut out.
 * The argument, crashes in between included, is in docs/internals/store.md, "Opening".
 * INVARIANT: LevelDB is opened on whole files only.
 * INVARIANT: where rows are cut out, CHECKED says so durably before the bytes that showed it go.
 */

import {
  CHECKED_NAME,
  type Checked,
  CURRENT_NAME,
  checkNamed,
  decodeChecked,
  decodeCurrent,
  emptyList,
  encodeChecked,
  highestNumber,
  installManifest,
  manifestName,
  orDamage,
  readManifest,
  StoreDamage,
  type StoreFiles,
  type TableEntry,
  type TableList,
  type TableParts,
  tableName,
} from '../../common/tables/index.ts';
import type { RowRange } from './contract.ts';
import { mendTable, PAGE_BYTES } from './table-mend.ts';

/** Tables that are read side by side: the disk works while the event loop sums up. */
const READERS = 4;

/** A damaged file, and what was done with it. */
export interface Mended {
  readonly file: string;
  readonly problem: string;
  readonly action: string;
  readonly lost: readonly RowRange[];
}

/** A directory that LevelDB may open. */
export interface Inspected {
  readonly list: TableList;
  /** Of its tables, by number. */
  readonly parts: ReadonlyMap<number, TableParts>;
  readonly mended: readonly Mended[];
  /** By this start, and by earlier ones that did not get as far as telling the replicas. */
  readonly lost: readonly RowRange[];
  /** False if a build that takes LevelDB snapshots may have written tables: see version-order.ts. */
  readonly isOrdered: boolean;
}

class Inspection {
  readonly #files: StoreFiles;
  readonly #names: Set<string>;
  readonly #mends: boolean;
  readonly #mended: Mended[] = [];
  readonly #parts = new Map<number, TableParts>();
  readonly #damaged = new Map<number, StoreDamage>();

  constructor(files: StoreFiles, mends: boolean) {
    this.#files = files;
    this.#names = new Set(files.list());
    this.#mends = mends;
  }

  async run(): Promise<Inspected> {
    const own = await this.#ownList();
    const theirs = await this.#levelList(own);
    let list = await this.#choose(own, theirs);
    let lost = own?.lost ?? [];
    const isOrdered = own?.ordered === true && own.manifest === list.manifest;
    if (this.#mended.length + this.#damaged.size > 0) ({ list, lost } = await this.#mend(list, lost));
    await this.#files.remove([...this.#names].filter((name) => name.endsWith('.kept')));
    return { list, parts: this.#parts, mended: this.#mended, lost, isOrdered };
  }

  #note(damage: StoreDamage, action: string, lost: readonly RowRange[] = []): null {
    if (!this.#mends) throw damage;
    this.#mended.push({ file: damage.file, problem: damage.problem, action, lost });
    return null;
  }

  async #ownList(): Promise<Checked | null> {
    if (!this.#names.has(CHECKED_NAME)) return null;
    const own = await orDamage(this.#files.read(CHECKED_NAME).then(decodeChecked));
    return own instanceof StoreDamage ? this.#note(own, 'written anew from the manifest') : own;
  }

  #manifests(): number[] {
    return [...this.#names]
      .filter((name) => /^MANIFEST-\d+$/.test(name))
      .map((name) => Number(name.slice(9)));
  }

  /** What LevelDB would go by; null: that is damaged, and `own` stands for it. */
  async #levelList(own: Checked | null): Promise<TableList | null> {
    if (own === null && !this.#files.hasDatabase()) return { ...emptyList(0), sequence: 0 };
    const list = await orDamage(this.#readManifest(own));
    if (!(list instanceof StoreDamage)) return list;
    if (own === null) throw list;
    return this.#note(list, `written anew from ${CHECKED_NAME}`);
  }

  async #readManifest(own: Checked | null): Promise<TableList> {
    let number = await orDamage(this.#files.read(CURRENT_NAME).then(decodeCurrent));
    const [only, another] = this.#manifests();
    if (only !== undefined && another === undefined && number !== only) {
      const damage =
        number instanceof StoreDamage ? number : new StoreDamage(CURRENT_NAME, 'it names another manifest');
      this.#note(damage, 'written anew');
      number = only;
    }
    if (number instanceof StoreDamage) throw number;
    const list = await readManifest(this.#files, number);
    const isBehind =
      own !== null && ((number - own.manifest || list.end - own.end) < 0 || list.log < own.log);
    if (list.sequence < 0 || isBehind)
      throw new StoreDamage(manifestName(number), 'its last records are gone');
    const known = new Map(own?.tables.map((table) => [table.number, table]));
    const withDigest = (table: TableEntry): TableEntry => ({ ...known.get(table.number), ...table });
    return { ...list, tables: list.tables.map(withDigest) };
  }

  /** LevelDB's list, unless what it has done since our own was written has met damage, and can be undone. */
  async #choose(own: Checked | null, theirs: TableList | null): Promise<TableList> {
    const list = theirs ?? own!;
    const listed = new Set(list.tables.map(({ number }) => number));
    for (const table of own?.tables ?? []) {
      const name = tableName(table);
      if (this.#names.has(name) || !(await this.#files.link(tableName(table, 'kept'), name))) continue;
      this.#names.add(name);
      if (theirs !== null && listed.has(table.number))
        this.#note(new StoreDamage(name, 'it is missing'), 'put back from its second name');
    }
    await this.#check(list.tables);
    if (own === null || own.manifest !== list.manifest) return list;
    const compacted = own.tables.filter(({ number }) => !listed.has(number));
    const { met } = own;
    if (met === undefined && !compacted.every((table) => this.#names.has(tableName(table)))) return list;
    await this.#check(compacted);
    if (met !== undefined && this.#damaged.size + this.#mended.length === 0)
      this.#note(
        new StoreDamage(met.file, met.problem),
        'went back to the tables that were checked before, which are whole',
      );
    return met !== undefined || this.#damaged.size > 0 ? own : list;
  }

  async #check(tables: readonly TableEntry[]): Promise<void> {
    const queue = tables.values();
    const reader = async (): Promise<void> => {
      for (const table of queue) {
        const found = await orDamage(checkNamed(this.#files, table));
        if (found instanceof StoreDamage) this.#damaged.set(table.number, found);
        else this.#parts.set(table.number, found);
      }
    };
    await Promise.all(Array.from({ length: READERS }, reader));
  }

  /** What the disk gives of a file; zeroes for the pages that it does not. */
  async #remainsOf(name: string): Promise<Buffer> {
    const whole = await orDamage(this.#files.read(name));
    if (!(whole instanceof StoreDamage)) return whole;
    if (!this.#names.has(name)) return Buffer.alloc(0);
    const file = this.#files.open(name);
    try {
      const bytes = Buffer.alloc(file.stat().size);
      for (let at = 0; at < bytes.length; at += PAGE_BYTES)
        await orDamage(file.read(bytes.subarray(at, at + PAGE_BYTES), at));
      return bytes;
    } finally {
      file.close();
    }
  }

  /** Writes what is left of damaged tables under new numbers, then both lists. Until CHECKED is replaced, nothing has changed. */
  async #mend(old: TableList, lostBefore: readonly RowRange[]): Promise<Pick<Inspected, 'list' | 'lost'>> {
    let highest = Math.max(highestNumber(this.#names, old), ...this.#damaged.keys());
    if (this.#damaged.size > 0)
      await this.#files.remove([...this.#names].filter((name) => name.endsWith('.damaged')));
    const tables: TableEntry[] = [];
    let isLevel0Renumbered = false;
    for (const table of old.tables.toSorted((a, b) => a.number - b.number)) {
      // In level 0 the higher number shadows the lower one, so those above a new table get new numbers as well.
      const stays: boolean = !this.#damaged.has(table.number) && !(table.level === 0 && isLevel0Renumbered);
      const entry = stays ? table : await this.#rewrite(table, ++highest);
      if (entry !== null) tables.push({ ...entry, digest: this.#parts.get(entry.number)!.digest });
      isLevel0Renumbered ||= !stays && table.level === 0;
    }
    for (const [number, damage] of this.#damaged)
      if (!old.tables.some((table) => table.number === number))
        this.#note(damage, 'dropped: it was new, and its rows are in the WAL or in older tables');
    const list = { ...emptyList(highest + 1), log: old.log, sequence: old.sequence, tables };
    const lost = [...lostBefore, ...this.#mended.flatMap((mended) => mended.lost)];
    await this.#files.replace(CHECKED_NAME, encodeChecked({ ...list, lost }));
    await installManifest(this.#files, list);
    return { list, lost };
  }

  async #rewrite(old: TableEntry, number: number): Promise<TableEntry | null> {
    const bytes = await this.#remainsOf(tableName(old));
    const damage = this.#damaged.get(old.number);
    const { table, lost } =
      damage === undefined ? { table: { entry: old, bytes }, lost: [] } : mendTable(bytes, old);
    if (damage !== undefined) {
      const written =
        lost.length === 0 ? 'written anew with all its rows' : 'written anew without the bad blocks';
      this.#note(damage, table === null ? 'dropped' : written, lost);
    }
    if (lost.length > 0) await this.#files.link(tableName(old), tableName(old, 'damaged'));
    if (table === null) return null;
    const entry = { ...table.entry, number };
    await this.#files.replace(tableName(entry), table.bytes);
    this.#parts.set(number, await checkNamed(this.#files, entry));
    return entry;
  }
}

/** Checks a directory, and `mends` it. Rejects with StoreDamage: for any damage unless it mends, else if no list of tables is left. */
export function inspect(files: StoreFiles, mends: boolean): Promise<Inspected> {
  return new Inspection(files, mends).run();
}
