/**
 * Sorts changes by group and name in bounded memory, as an external merge sort. Changes that do not fit are written to
 * a temporary file, as one sorted *run* for each group. The runs of one file are a *tier*. When merging them would exceed the
 * budget, they are merged into one run of the next tier, so the number of runs and files grows only logarithmically.
 * INVARIANT: changes of the same name take effect in the order in which they were added.
 * INVARIANT: a merge holds one block of each run, and these fit into the budget. Only the last one that it takes, or two
 * blocks with larger values, can exceed it.
 */
import { statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { RingkeepError } from '../../common/errors.ts';
import { BACKUP_SORT_BYTES } from '../../common/limits.ts';
import { type BackupRow, packBackupRows, unpackBackupRows } from '../../wire/protocol/index.ts';
import { OUTPUT_PIECE_BYTES } from './envelope.ts';
import { byName, collapseChanges, inBatches, memoryOfRow, type RowSource } from './rows.ts';
import { TemporaryFile } from './temporary-file.ts';
import { ValueSlabs } from './value-slabs.ts';

/** A block ends once its rows take this much memory. */
const BLOCK_BYTES = 192 * 1024;

/** Consecutive blocks of a temporary file. */
interface Run {
  readonly start: number;
  readonly end: number;
  /** The memory that its largest block takes once it is decoded. */
  readonly blockBytes: number;
}

/** Runs that have been merged equally often. */
interface Tier {
  readonly file: TemporaryFile;
  /** By group, the oldest first. */
  readonly runs: Map<number, Run[]>;
}

/** The options of a `ChangeSorter`. */
export interface SorterOptions {
  /** The memory for unsorted changes, and for each merge. */
  readonly bytesMax?: number | undefined;
  /** Returns whether a change takes effect. Until `finish`, the answer may turn from false to true, but never back. */
  readonly isIncluded?: ((change: BackupRow) => boolean) | undefined;
  /** The share of the otherwise free disk space that the files may take, also during a merge. Beyond it, sorting fails with DISK_FULL. */
  readonly diskShareMax?: number | undefined;
}

async function* readRun({ file }: Tier, { start, end }: Run): AsyncGenerator<BackupRow[]> {
  for await (const block of file.read(start, end)) yield unpackBackupRows(block);
}

/** Collects puts, deletes and touches, and returns them sorted. Call `add` and `spillIfFull`, then `finish`, `sources` and `close`. */
export class ChangeSorter {
  readonly #bytesMax: number;
  readonly #isIncluded: (change: BackupRow) => boolean;
  readonly #diskShareMax: number | undefined;
  readonly #values = new ValueSlabs();
  #unsorted = new Map<number, BackupRow[]>();
  #bytes = 0;
  /** The tier with the newest changes is the first. */
  readonly #tiers: Tier[] = [];
  /** Resolves when the spills that have begun are complete. */
  #spilling = Promise.resolve();
  /** How often the memory has been emptied into a file. */
  spills = 0;

  constructor({ bytesMax = BACKUP_SORT_BYTES, isIncluded = () => true, diskShareMax }: SorterOptions = {}) {
    this.#bytesMax = bytesMax;
    this.#isIncluded = isIncluded;
    this.#diskShareMax = diskShareMax;
  }

  /** Adds a change. Await `spillIfFull` from time to time. */
  add(group: number, row: BackupRow): void {
    this.#unsorted.getOrInsertComputed(group, () => []).push({ ...row, value: this.#values.copy(row.value) });
    this.#bytes += memoryOfRow(row);
  }

  /** Moves the changes to a file if they exceed the budget. Several callers may wait at once. Rejects like `TemporaryFile.append`. */
  spillIfFull(): Promise<void> {
    if (this.#bytes < this.#bytesMax) return this.#spilling;
    const groups = this.#unsorted;
    this.#unsorted = new Map();
    this.#bytes = 0;
    this.spills++;
    this.#spilling = this.#spilling.then(() => this.#spill(groups));
    return this.#spilling;
  }

  async #spill(groups: Map<number, BackupRow[]>): Promise<void> {
    for (const [group, rows] of groups) {
      groups.delete(group);
      await this.#writeRun(0, group, [sourceOf(rows.sort(byName))]);
    }
    for (let level = 0; this.#exceedsBudget(this.#tiers.slice(level, level + 1)); level++)
      await this.#mergeTier(level);
  }

  /** Merges runs until each group can be read within the budget. Rejects like `spillIfFull`. */
  async finish(): Promise<void> {
    await this.#spilling;
    for (let level = 0; this.#exceedsBudget(this.#tiers); level++) await this.#mergeTier(level);
  }

  /** Returns whether a group has several runs in these tiers, whose blocks do not fit into the budget together. */
  #exceedsBudget(tiers: readonly Tier[]): boolean {
    const groups = new Set(tiers.flatMap(({ runs }) => [...runs.keys()]));
    return groups.values().some((group) => {
      const runs = tiers.flatMap((tier) => tier.runs.get(group) ?? []);
      return runs.length > 1 && runs.reduce((sum, { blockBytes }) => sum + blockBytes, 0) > this.#bytesMax;
    });
  }

  /** Replaces a tier with one run of each group in the next tier, and releases its file. */
  async #mergeTier(level: number): Promise<void> {
    const tier = this.#tiers[level]!;
    for (const [group, runs] of tier.runs)
      await this.#writeRun(
        level + 1,
        group,
        runs.map((run) => readRun(tier, run)),
      );
    this.#tiers[level] = { file: new TemporaryFile(), runs: new Map() };
    await tier.file.close();
  }

  async #writeRun(level: number, group: number, sources: readonly RowSource[]): Promise<void> {
    this.#tiers[level] ??= { file: new TemporaryFile(), runs: new Map() };
    const { file, runs } = this.#tiers[level];
    const start = file.bytes;
    let largestBytes = 0;
    // The rows of a block may be the few that remain of many blocks, so they are copied.
    let block: BackupRow[] = [];
    let bytes = 0;
    const values = new ValueSlabs();
    const flush = async (): Promise<void> => {
      const content = packBackupRows(block);
      await this.#checkRoom(content.length);
      await file.append(content);
      largestBytes = Math.max(largestBytes, bytes);
      [block, bytes] = [[], 0];
    };
    for await (const rows of collapseChanges(sources, this.#isIncluded))
      for (const row of rows) {
        block.push({ ...row, value: values.copy(row.value) });
        bytes += memoryOfRow(row);
        if (bytes >= BLOCK_BYTES) await flush();
      }
    if (block.length > 0) await flush();
    // Even the smallest block keeps the whole buffer into which it is decompressed.
    const run = { start, end: file.bytes, blockBytes: largestBytes + OUTPUT_PIECE_BYTES };
    runs.getOrInsertComputed(group, () => []).push(run);
  }

  async #checkRoom(addedBytes: number): Promise<void> {
    if (this.#diskShareMax === undefined || (await this.diskShare(addedBytes)) <= this.#diskShareMax) return;
    const text = `${tmpdir()} has too little free space for sorting the changes; set TMPDIR to a larger directory`;
    throw new RingkeepError('DISK_FULL', text);
  }

  /** Resolves with the share of the otherwise free disk space that the temporary files take once they have grown by `addedBytes`. */
  async diskShare(addedBytes = 0): Promise<number> {
    const bytes = this.#tiers.reduce((sum, { file }) => sum + file.bytes, 0);
    const space = await statfs(tmpdir()).catch(() => null);
    // If the directory is unusable, creating the first file reports the reason.
    if (space === null) return bytes === 0 ? 0 : 1;
    return (bytes + addedBytes) / Math.max(1, bytes + space.bavail * space.bsize);
  }

  /** Returns the included changes of a group as the sources of a merge, the oldest first. */
  sources(group: number): RowSource[] {
    const isIncluded = this.#isIncluded;
    async function* included(batches: AsyncIterable<BackupRow[]> | Iterable<BackupRow[]>): RowSource {
      for await (const rows of batches) yield rows.filter(isIncluded);
    }
    const stored = this.#tiers
      .toReversed()
      .flatMap((tier) => (tier.runs.get(group) ?? []).map((run) => readRun(tier, run)));
    return [...stored, inBatches((this.#unsorted.get(group) ?? []).sort(byName))].map(included);
  }

  /** Releases the temporary files. */
  async close(): Promise<void> {
    // The caller of a spill has received its error.
    await this.#spilling.catch(() => undefined);
    for (const { file } of this.#tiers) await file.close();
  }
}

/** Returns sorted rows as a source for a merge. */
export async function* sourceOf(rows: readonly BackupRow[]): AsyncGenerator<readonly BackupRow[]> {
  yield* inBatches(rows);
}
