/**
 * Computes the keys of a cluster at a restore point, without a cluster. The layers of an image come first, then the
 * backup's log up to the cut, the cut's patches, the included entries of the archive, and last the sub-counters.
 * Each key of an image has a value that it had between the start of the log and the cut, so replaying the whole log
 * over the image gives the state at the cut.
 * INVARIANT: a damaged or missing file is either thrown or listed in `losses`. It is never skipped silently.
 */
import { BACKUP_SORT_BYTES } from '../../common/limits.ts';
import {
  type BackupEntry,
  type BackupRow,
  unpackBackupEntries,
  unpackBackupRows,
} from '../../wire/protocol/index.ts';
import {
  byName,
  type Chunk,
  DamagedFileError,
  decodeSegment,
  mergeRows,
  orDamage,
  type Period,
  parseSegmentName,
  type Repository,
  readLayer,
  type Segment,
  type SegmentPart,
} from '../files/index.ts';
import { ChangeSorter, sourceOf } from './change-sorter.ts';
import { Frontier } from './frontier.ts';
import type { RestorePoint } from './point.ts';
import type { Selection } from './selection.ts';
import { TimestampCheck } from './timestamp-check.ts';

/** What a salvage could not read. */
export interface Loss {
  readonly error: DamagedFileError;
  /** For rows: the partition and the chunk. Their keys are missing, or have an older value if `hasOlder`. */
  readonly rows?: { readonly partition: number; readonly chunk: Chunk; readonly hasOlder: boolean };
  /** For a segment of the archive: the period whose changes may be lost. */
  readonly period?: Period;
}

/** The options of `RestoredState.load`. */
export interface StateOptions {
  readonly selection: Selection;
  /** Goes on after a damaged or missing file. */
  readonly isSalvage?: boolean;
  /** The memory for sorting changes. */
  readonly sortBytes?: number;
}

/** The state of a cluster at a restore point. Close it when done. */
export class RestoredState {
  readonly #repository: Repository;
  readonly #options: StateOptions;
  readonly #sorter: ChangeSorter;
  readonly #frontier: Frontier;
  readonly #timestamps: TimestampCheck;
  /** The index up to which each partition's archived entries have been read. */
  readonly #positions: number[];
  /** The totals of each partition's sub-counters at the cut, with the first entry that has folded them since. */
  readonly #subCounters: Map<string, { readonly row: BackupRow; foldIndex: number | null }>[];
  readonly #visited = new Set<string>();
  readonly #losses = new Map<string, Loss>();
  /** The time up to which the archive has been read. */
  #readUntil: number;
  readonly point: RestorePoint;
  /** The users, roles and settings. */
  settings: unknown;

  private constructor(repository: Repository, point: RestorePoint, options: StateOptions) {
    this.#repository = repository;
    this.#options = options;
    this.point = point;
    this.#sorter = new ChangeSorter(options.sortBytes ?? BACKUP_SORT_BYTES);
    this.#positions = point.backup.cut.map(({ index }) => index);
    this.#frontier = new Frontier(this.#positions, point.until);
    this.#timestamps = new TimestampCheck(repository, point);
    this.#subCounters = this.#positions.map(() => new Map());
    this.#readUntil = point.backup.time;
    this.settings = point.backup.settings;
  }

  /**
   * Reads the changes of a restore point. Rejects with `DamagedFileError`, unless it is a salvage, and with
   * INVALID_ARGUMENT if a wrong clock has stamped the changes before the point's moment.
   */
  static async load(
    repository: Repository,
    point: RestorePoint,
    options: StateOptions,
  ): Promise<RestoredState> {
    const state = new RestoredState(repository, point, options);
    try {
      for (const error of point.damage) state.#lose({ error });
      await state.#readBackupLog();
      await state.#readArchive();
      return state;
    } catch (error) {
      await state.close();
      throw error;
    }
  }

  /** The partitions of the backup that the selection covers. */
  get partitions(): number[] {
    return [...this.#positions.keys()].filter((partition) => this.#options.selection.hasPartition(partition));
  }

  /** The highest log index, and so the highest version, that the backup or the archive has seen. */
  get highestIndex(): number {
    return Math.max(...this.#positions);
  }

  /**
   * Every write that was acknowledged before this time is included. It is earlier than the point's time if the
   * archive lacks a part of a transaction.
   */
  get time(): number {
    return Math.min(this.point.time, this.#frontier.incompleteFrom ?? Number.POSITIVE_INFINITY);
  }

  /** What a salvage has found to be lost so far. */
  get losses(): Loss[] {
    return [...this.#losses.values()];
  }

  #lose(loss: Loss): void {
    if (!this.#options.isSalvage) throw loss.error;
    this.#losses.set(loss.error.file, loss);
  }

  #addRows(partition: number, rows: readonly BackupRow[]): void {
    const { selection } = this.#options;
    if (!selection.hasPartition(partition)) return;
    for (const row of rows) if (selection.has(row.name)) this.#sorter.add(partition, row);
  }

  async #readSegment(name: string): Promise<Segment | DamagedFileError> {
    await this.#sorter.spillIfFull();
    return orDamage(this.#repository.read(name, decodeSegment));
  }

  async #readBackupLog(): Promise<void> {
    const { log, cut } = this.point.backup;
    for (const { name } of log) {
      const segment = await this.#readSegment(name);
      if (segment instanceof DamagedFileError) this.#lose({ error: segment });
      else
        for (const [partition, { entries }] of segment.parts.entries())
          for (const { index, rows } of unpackBackupEntries(entries))
            if (index <= cut[partition]!.index) this.#addRows(partition, rows);
    }
    for (const [partition, { patches }] of cut.entries())
      for (const row of unpackBackupRows(Buffer.from(patches, 'base64'))) {
        if (row.kind === 'add') this.#subCounters[partition]!.set(row.name, { row, foldIndex: null });
        else this.#addRows(partition, [row]);
      }
  }

  async #readArchive(): Promise<void> {
    for (const { name } of this.point.segments) {
      if (this.#frontier.isFinal) return;
      await this.#visit(name);
      this.#frontier.advance();
    }
    if (this.#losses.size > 0) this.#frontier.ignoreDependencies();
  }

  /** Applies a segment, after those of its predecessors that are needed and have not been read. */
  async #visit(name: string): Promise<void> {
    if (this.#visited.has(name)) return;
    this.#visited.add(name);
    const segment = await this.#readSegment(name);
    if (segment instanceof DamagedFileError) return this.#loseSegment(segment);
    const { previous, parts, until, settings } = segment;
    const hasGap = (): boolean => parts.some(({ after }, partition) => after > this.#positions[partition]!);
    if (previous !== null && (hasGap() || previous > this.point.backup.anchor!)) await this.#visit(previous);
    if (hasGap()) {
      const loss = this.#losses.get(previous ?? '') ?? {
        error: new DamagedFileError(name, 'does not continue the backup'),
      };
      this.#lose({
        ...loss,
        period: { from: Math.min(this.#readUntil, until), until: parseSegmentName(previous ?? name)!.until },
      });
    }
    const closingTimes = parts.map((part, partition) => this.#addPart(partition, part));
    await this.#timestamps.check(name, segment, Math.max(...closingTimes), this.#readUntil);
    // After a loss, a transaction may wait for an entry that will never come.
    if (this.#losses.size > 0) this.#frontier.ignoreDependencies();
    if (settings !== undefined && until <= this.point.until) this.settings = settings;
    this.#frontier.reachTime(until);
    this.#readUntil = Math.max(this.#readUntil, until);
  }

  #loseSegment(error: DamagedFileError): void {
    const until = parseSegmentName(error.file)?.until ?? this.#readUntil;
    this.#lose({ error, period: { from: Math.min(this.#readUntil, until), until } });
  }

  /** Adds a partition's entries. Returns the timestamp of the first entry after the moment if it is among them, or 0. */
  #addPart(partition: number, { through, entries }: SegmentPart): number {
    let closingTime = 0;
    for (const entry of unpackBackupEntries(entries)) {
      if (entry.index <= this.#positions[partition]!) continue;
      if (entry.timestamp > this.point.until && !this.#frontier.isClosed(partition))
        closingTime = entry.timestamp;
      this.#addEntry(partition, entry);
    }
    this.#positions[partition] = Math.max(this.#positions[partition]!, through);
    this.#frontier.reach(partition, through);
    return closingTime;
  }

  #addEntry(partition: number, entry: BackupEntry): void {
    if (!this.#frontier.add(partition, entry)) return;
    this.#addRows(partition, entry.rows);
    const subCounters =
      entry.kind === 'fold' ? this.#subCounters[partition]!.get(entry.rows[0]!.name) : undefined;
    if (subCounters !== undefined) subCounters.foldIndex ??= entry.index;
  }

  /** Yields the selected keys of a partition in batches, sorted by name. Throws like `load`. */
  async *rows(partition: number): AsyncGenerator<BackupRow[]> {
    const { selection } = this.#options;
    const layers = this.point.backup.images[partition]!.layers.map((layer, age) =>
      readLayer(
        this.#repository,
        layer.filter(({ first, last }) => selection.overlaps(first, last)),
        'rows',
        (error, chunk) => this.#lose({ error, rows: { partition, chunk, hasOlder: age > 0 } }),
      ),
    );
    const changes = this.#sorter.sources(partition, ({ version }) =>
      this.#frontier.includes(partition, version),
    );
    const subCounters = [...this.#subCounters[partition]!.values()]
      .filter(({ foldIndex }) => foldIndex === null || !this.#frontier.includes(partition, foldIndex))
      .map(({ row }) => row);
    for await (const rows of mergeRows([...layers, ...changes, sourceOf(subCounters.sort(byName))])) {
      yield rows.filter(({ name }) => selection.has(name));
    }
  }

  close(): Promise<void> {
    return this.#sorter.close();
  }
}
