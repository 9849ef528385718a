/**
 * Opens and verifies the value log of a store, and repairs it after damage.
 * INVARIANT: a key whose value cannot be read is durably recorded as lost before it is deleted, so a crash during the
 * repair cannot make it look absent.
 * INVARIANT: afterwards, every pointer leads to an intact record within the listed length of an intact file.
 */
import { keyAfter, NO_BYTES } from '../../../common/bytes.ts';
import { catchDamage, StoreDamage } from '../../../common/tables/index.ts';
import type { RowRange, StoreRow, StoreWrite } from '../contract.ts';
import type { FileRepair } from '../inspection.ts';
import { decodeFileRow, decodePointer, FILE_ROWS, fileRow, RECORD_HEADER_BYTES } from './format.ts';
import type { ValueHost } from './host.ts';
import type { ValueFile } from './value-file.ts';
import type { ValueLog } from './value-log.ts';

const PAGE_BYTES = 1024 * 1024;
/** More lost ranges than this are merged, which also gives up the intact keys between them. */
const LOST_RANGES_MAX = 4_096;
const CALLER_ROWS: RowRange = { from: NO_BYTES, to: FILE_ROWS.from };

async function* storedPages(host: ValueHost, { from, to }: RowRange): AsyncGenerator<StoreRow[]> {
  for (let start: Uint8Array | null = from; start !== null; ) {
    const { rows, more } = await host.pageStored({ from: start, to, bytesMax: PAGE_BYTES });
    start = more ? keyAfter(rows.at(-1)!.key) : null;
    yield rows;
  }
}

function commonPrefixBytes(a: Uint8Array, b: Uint8Array): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return length;
}

/** Halves the number of sorted ranges by closing the gaps between the most similar keys. */
function mergeRanges(ranges: readonly RowRange[]): RowRange[] {
  const gaps = ranges
    .slice(1)
    .map(({ from }, at) => ({ at: at + 1, common: commonPrefixBytes(ranges[at]!.to, from) }));
  const closed = new Set(
    gaps
      .sort((a, b) => b.common - a.common)
      .slice(0, gaps.length >> 1)
      .map(({ at }) => at),
  );
  const merged: RowRange[] = [];
  for (const [at, range] of ranges.entries())
    merged.push(closed.has(at) ? { from: merged.pop()!.from, to: range.to } : range);
  return merged;
}

class Repair {
  readonly #log: ValueLog;
  readonly #host: ValueHost;
  /** The listed files that have passed their check. */
  readonly #intact = new Map<number, ValueFile>();
  /** The other files, whose pointers are checked one by one, with the damage that was found. */
  readonly #suspect = new Map<number, StoreDamage | null>();

  constructor(log: ValueLog, host: ValueHost) {
    this.#log = log;
    this.#host = host;
  }

  /** Opens and verifies the files, and resolves with the damage. */
  async open(): Promise<StoreDamage[]> {
    const opened: ValueFile[] = [];
    const read = async (number: number, bytes: number): Promise<void> => {
      const file = this.#log.open(number, bytes);
      opened.push(file);
      for await (const records of file.records(bytes))
        for (const { key, value } of records) file.addRecord(key, value.length);
      if (bytes > 0) this.#intact.set(number, file);
    };
    const lengths = new Map(this.#log.listDirectory().map((number) => [number, 0]));
    for await (const rows of storedPages(this.#host, FILE_ROWS))
      for (const { number, bytes } of rows.map(({ key, value }) => decodeFileRow(key, value)))
        lengths.set(number, bytes);
    try {
      for (const [number, bytes] of [...lengths].sort(([a], [b]) => a - b)) {
        const damage = await catchDamage(read(number, bytes));
        if (!this.#intact.has(number)) this.#suspect.set(number, damage ?? null);
      }
    } finally {
      this.#log.add(opened);
    }
    return [...this.#suspect.values()].filter((damage) => damage !== null);
  }

  /** Resolves with nothing if a row needs no repair, with its value if that must be moved, or with the damage. */
  async #examine({ key, value }: StoreRow): Promise<Buffer | StoreDamage | undefined> {
    const pointer = decodePointer(value);
    if (pointer === null) return undefined;
    const end = pointer.offset + RECORD_HEADER_BYTES + key.length + pointer.valueBytes;
    if (end <= (this.#intact.get(pointer.file)?.bytes ?? 0)) return undefined;
    return catchDamage((async () => this.#log.set.read(key, pointer, false))());
  }

  /** Finds the keys whose values cannot be read. Resolves with their ranges, and the first damage that they met. */
  async findLost(): Promise<{ lost: RowRange[]; damage: StoreDamage | null }> {
    let lost: RowRange[] = [];
    let damage: StoreDamage | null = null;
    let isPreviousLost = false;
    for await (const rows of storedPages(this.#host, CALLER_ROWS)) {
      for (const row of rows) {
        const result = await this.#examine(row);
        if (result instanceof StoreDamage) {
          damage ??= result;
          lost.push({
            from: isPreviousLost ? lost.pop()!.from : Buffer.from(row.key),
            to: keyAfter(row.key),
          });
          if (lost.length > LOST_RANGES_MAX) lost = mergeRanges(lost);
        }
        isPreviousLost = result instanceof StoreDamage;
      }
    }
    return { lost, damage };
  }

  /** Deletes the keys whose values cannot be read, and moves the other values out of the suspect files. */
  async rewrite(): Promise<void> {
    for await (const rows of storedPages(this.#host, CALLER_ROWS)) {
      const writes: StoreWrite[] = [];
      for (const row of rows) {
        const result = await this.#examine(row);
        if (result !== undefined)
          writes.push({ key: row.key, value: result instanceof StoreDamage ? null : result });
      }
      if (writes.length > 0) await this.#host.rewrite(async () => writes);
    }
    await this.#host.rewrite(async () => [...this.#suspect.keys()].map((number) => fileRow(number, null)));
    await this.#host.sync();
  }

  deleteSuspectFiles(): Promise<void> {
    return this.#log.delete([...this.#suspect.keys()]);
  }
}

/**
 * Opens the value log, and resolves with the repairs that it has made. `hasLostRows` says that the tables have lost rows,
 * so that old pointers may have returned and files may lack their rows. Without `repairsDamage`, damage rejects with
 * StoreDamage.
 */
export async function openValueLog(
  log: ValueLog,
  host: ValueHost,
  { hasLostRows, repairsDamage }: { readonly hasLostRows: boolean; readonly repairsDamage: boolean },
): Promise<FileRepair[]> {
  const repair = new Repair(log, host);
  const found = await repair.open();
  if (found.length > 0 && !repairsDamage) throw found[0];
  const repairs: FileRepair[] = [];
  if (found.length > 0 || hasLostRows) {
    const { lost, damage } = await repair.findLost();
    if (lost.length > 0) await host.recordLost(lost);
    if (lost.length > 0 || log.set.byNumber.size + found.length > 0) await repair.rewrite();
    const action =
      lost.length > 0 ? 'replaced without the values that cannot be read' : 'replaced, with all its values';
    for (const { file, problem } of found.length === 0 && damage !== null ? [damage] : found)
      repairs.push({ file, problem, action, lost });
  }
  await repair.deleteSuspectFiles();
  return repairs;
}
