/**
 * Computes the keys of a cluster at a restore point, without a cluster. The layers of an image come first, then the
 * backup's log up to the cut, the cut's patches, the included entries of the archive, and last the sub-counters.
 * Each key of an image has a value that it had between the start of the log and the cut, so replaying the whole log
 * over the image gives the state at the cut. The changes of a child go to the image of its ancestor, after those of its parent.
 * INVARIANT: a damaged or missing file is either thrown or listed in `losses`. It is never skipped silently.
 */

import { ownerOf, type PartitionMap, parentOf } from '../../common/cluster/partition-map.ts';
import { TRANSACTION_MARKER_PREFIX } from '../../common/keyspaces/internal-keys.ts';
import { BACKUP_SORT_BYTES } from '../../common/limits.ts';
import type { Holding } from '../../common/links/link-history.ts';
import { maxOf } from '../../common/structures/arrays.ts';
import { type BackupEntry, type BackupRow, unpackBackupRows } from '../../wire/protocol/index.ts';
import {
  ancestorIn,
  applyArchivedSettings,
  beginsAfter,
  byName,
  ChangeSorter,
  type Chunk,
  DamagedFileError,
  isInternalName,
  mapOfList,
  mergeRows,
  type PartitionCut,
  type Period,
  parseSegmentName,
  type RowSource,
  readLayer,
  type SorterOptions,
  sourceOf,
} from '../files/index.ts';
import type { Inspection, ReadSegment } from '../restorable/index.ts';
import { Frontier } from './frontier.ts';
import { PositionFinder } from './held-moment.ts';
import { notRestorable, type RestorePoint } from './point.ts';
import { type Selection, splitName } from './selection.ts';
import { isRecord } from './step-items.ts';
import { SubCounters } from './sub-counters.ts';

/** The rows or changes that a salvage could not read. */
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

function patchesOf({ patches }: PartitionCut): BackupRow[] {
  return unpackBackupRows(Buffer.from(patches, 'base64'));
}

/** Returns the number under which the changes of an image's idempotency records are sorted, apart from those of its keys. */
function recordsOf(image: number): number {
  return -1 - image;
}

function isMarker(name: string): boolean {
  return name.startsWith(TRANSACTION_MARKER_PREFIX, 1 + name.charCodeAt(0));
}

/** The state of a cluster at a restore point. Close it when done. */
export class RestoredState {
  readonly #inspection: Inspection;
  readonly #options: StateOptions;
  readonly #sorter: ChangeSorter;
  /** The sorters and tables of the state's readers, which end with the state. */
  readonly resources = new AsyncDisposableStack();
  readonly #frontier: Frontier;
  readonly #positionRow: PositionFinder;
  /** The index up to which each partition's archived entries have been read. */
  readonly #positions: number[];
  /** For each child that the archive has added, its parent's last index before the split. */
  readonly #splitIndexes = new Map<number, number>();
  /** The partitions that have images. */
  readonly #imageMap: PartitionMap;
  readonly #subCounters: SubCounters;
  /** The amounts that the sub-counters add to their counters, once the archive has been read. */
  #additions: BackupRow[] = [];
  /** True if a segment that has been read does not record the increments of sub-counters. */
  #lacksAdds = false;
  #lacksRecords = false;
  readonly #visited = new Set<string>();
  readonly #losses = new Map<string, Loss>();
  /** The time up to which the archive has been read. */
  #readUntil: number;
  /** The latest timestamp in the segments that have been read. */
  #latestTimestamp = 0;
  readonly point: RestorePoint;
  /** The users, roles and settings. */
  settings: unknown;
  /** The state of the copy of a primary that the restored data holds. Null unless it is that of a standby. */
  holding: Holding | null = null;

  private constructor(inspection: Inspection, point: RestorePoint, options: StateOptions) {
    this.#inspection = inspection;
    this.#options = options;
    this.point = point;
    this.#sorter = this.openSorter(({ fingerprint: writer, version }) =>
      this.#frontier.includes(writer, version),
    );
    this.#positions = point.backup.cut.map(({ index }) => index);
    this.#frontier = new Frontier(this.#positions, point.until);
    this.#positionRow = new PositionFinder(this.#frontier);
    this.#imageMap = mapOfList(point.backup, point.backup.images);
    this.#subCounters = new SubCounters(this.#frontier);
    this.#readUntil = point.backup.time;
    this.settings = point.backup.settings;
  }

  /**
   * Reads the changes of a restore point. Rejects with `DamagedFileError`, unless it is a salvage, and with
   * INVALID_ARGUMENT if a wrong clock has stamped the changes before the point's moment.
   */
  static async load(
    inspection: Inspection,
    point: RestorePoint,
    options: StateOptions,
  ): Promise<RestoredState> {
    const state = new RestoredState(inspection, point, options);
    try {
      for (const error of point.damage) state.#lose({ error });
      await state.#readBackupLog();
      await state.#readArchive();
      await state.#sorter.finish();
      state.holding = await state.#positionRow.find(inspection.repository, point.backup);
      return state;
    } catch (error) {
      await state.close();
      throw error;
    }
  }

  /** The memory for sorting changes. */
  get sortBytes(): number {
    return this.#options.sortBytes ?? BACKUP_SORT_BYTES;
  }

  /** Returns a sorter with the state's budget, which is closed with the state. */
  openSorter(isIncluded?: SorterOptions['isIncluded']): ChangeSorter {
    const sorter = new ChangeSorter({ bytesMax: this.sortBytes, isIncluded });
    return this.resources.adopt(sorter, () => sorter.close());
  }

  /** The partitions of the backup's images that the selection covers. */
  get partitions(): number[] {
    return [...this.point.backup.images.keys()].filter((image) =>
      this.#options.selection.hasImage(image, this.#imageMap),
    );
  }

  /** The highest log index, and so the highest version, that the backup or the archive has seen. */
  get highestIndex(): number {
    return maxOf(this.#positions);
  }

  /**
   * Every write that was acknowledged before this time is included. It is earlier than the point's time if the
   * archive lacks a part of a transaction. For a standby, it is about the writes of the link; see `holding`.
   */
  get time(): number {
    return Math.min(this.point.time, this.#frontier.incompleteFrom ?? Number.POSITIVE_INFINITY);
  }

  /** True if a backup from the point's own up to its time has salted counters, whose `add`s the archive lacks. */
  get hasSaltedCounters(): boolean {
    if (!this.#lacksAdds) return false;
    const { backup, time } = this.point;
    return this.#inspection.catalog.backups
      .filter((each) => each.time >= backup.time && each.time <= time)
      .some(({ cut }) => cut.some((each) => patchesOf(each).some(({ kind }) => kind === 'add')));
  }

  /** True if a segment that has been read was written without idempotency records. */
  get lacksRecords(): boolean {
    return this.#lacksRecords;
  }

  /** True also if the images have no records, which may be because they were copied without their records. */
  get mayLackRecords(): boolean {
    const chunks = this.point.backup.images.flatMap(({ layers }) => layers.flat());
    return this.#lacksRecords || !chunks.some(({ first }) => isInternalName(first));
  }

  /** Returns whether the state includes the entry `index` in the history of a partition, which may have been split off since. */
  hasEntry(partition: number, index: number): boolean {
    const isInherited =
      partition >= this.#positions.length || index <= (this.#splitIndexes.get(partition) ?? -1);
    return isInherited
      ? this.hasEntry(parentOf(partition, this.#imageMap.basePartitions), index)
      : this.#frontier.includes(partition, index);
  }

  /** Returns the partition whose image can have a key. */
  imageOf(name: string): number {
    return ownerOf(splitName(name).key, this.#imageMap);
  }

  /** The losses that a salvage has found so far. */
  get losses(): Loss[] {
    return [...this.#losses.values()];
  }

  #lose(loss: Loss): void {
    if (!this.#options.isSalvage) throw loss.error;
    this.#losses.set(loss.error.file, loss);
  }

  #addRows(partition: number, rows: readonly BackupRow[]): void {
    const { selection } = this.#options;
    this.#positionRow.add(partition, rows);
    const image = ancestorIn(this.#imageMap, partition);
    const hasImage = selection.hasImage(image, this.#imageMap);
    // A version identifies an entry only together with its partition. Changes have no fingerprint, so that field carries it.
    for (const row of rows) {
      const isSelected = hasImage && (isInternalName(row.name) ? isRecord(row) : selection.has(row.name));
      const group = isInternalName(row.name) ? recordsOf(image) : image;
      if (isSelected || (group === image && isMarker(row.name)))
        this.#sorter.add(group, { ...row, fingerprint: partition });
    }
  }

  async #readBackupLog(): Promise<void> {
    const { log, cut } = this.point.backup;
    for await (const [, segment] of this.#inspection.readSegments(log)) {
      await this.#sorter.spillIfFull();
      if (segment instanceof DamagedFileError) {
        this.#lose({ error: segment });
        continue;
      }
      this.#lacksRecords ||= !segment.hasRecords;
      for (const [partition, entries] of segment.entries.entries())
        for (const { index, rows } of entries)
          if (index <= (cut[partition]?.index ?? 0)) this.#addRows(partition, rows);
    }
    for (const [partition, position] of cut.entries())
      for (const row of patchesOf(position)) {
        if (row.kind === 'add') this.#subCounters.addTotal(row);
        else this.#addRows(partition, [row]);
      }
  }

  async #readArchive(): Promise<void> {
    let last = '';
    for await (const [name, segment] of this.#inspection.readSegments(this.point.segments)) {
      await this.#visit(name, segment);
      this.#frontier.advance();
      this.#subCounters.settle();
      last = name;
      if (this.#frontier.isFinal) break;
    }
    if (this.#losses.size > 0) this.#frontier.ignoreDependencies();
    this.#subCounters.settle();
    this.#additions = this.#subCounters.rows();
    await this.#checkTimestamps(last);
  }

  async #checkTimestamps(last: string): Promise<void> {
    const { backup, until } = this.point;
    if (until === Number.POSITIVE_INFINITY) return;
    await this.#inspection.checkTimestamps(this.point, last, this.#latestTimestamp);
    const { wrongTimestamps } = this.#inspection.spanOf(backup);
    const wrong = wrongTimestamps.find((period) => period.from < until && until <= period.until);
    if (wrong === undefined) return;
    const stamp = new Date(wrong.timestamp).toISOString();
    const cause = `a node's clock was ahead, and has stamped earlier changes with ${stamp}`;
    throw notRestorable(this.#inspection, until, cause);
  }

  /** Applies a segment, after those of its predecessors that are needed and have not been read. */
  async #visit(name: string, segment: ReadSegment | DamagedFileError): Promise<void> {
    if (this.#visited.has(name)) return;
    this.#visited.add(name);
    // The predecessors are read twice, so that only their names are held.
    const needed: string[] = [];
    for (let earlier = this.#neededBefore(segment); earlier !== null;) {
      this.#visited.add(earlier);
      needed.push(earlier);
      earlier = this.#neededBefore(await this.#inspection.readSegment(earlier));
    }
    for (const earlier of needed.reverse())
      await this.#apply(earlier, await this.#inspection.readSegment(earlier));
    await this.#apply(name, segment);
  }

  /** Returns the name of a segment's predecessor if that is needed and has not been read, or else null. */
  #neededBefore(segment: ReadSegment | DamagedFileError): string | null {
    if (segment instanceof DamagedFileError) return null;
    const { previous } = segment;
    if (previous === null || this.#visited.has(previous)) return null;
    return beginsAfter(segment, this.#positions) || previous > this.point.backup.anchor! ? previous : null;
  }

  async #apply(name: string, segment: ReadSegment | DamagedFileError): Promise<void> {
    await this.#sorter.spillIfFull();
    if (segment instanceof DamagedFileError) return this.#loseSegment(segment);
    const { previous, parts, entries, until, settings } = segment;
    if (beginsAfter(segment, this.#positions)) {
      const loss = this.#losses.get(previous ?? '') ?? {
        error: new DamagedFileError(name, 'does not continue the backup'),
      };
      this.#lose({
        ...loss,
        period: { from: Math.min(this.#readUntil, until), until: parseSegmentName(previous ?? name)!.until },
      });
    }
    this.#addChildren(segment);
    this.#lacksAdds ||= !segment.hasAdds;
    this.#lacksRecords ||= !segment.hasRecords;
    for (const [partition, { through }] of parts.entries())
      this.#addPart(partition, entries[partition]!, through);
    // After a loss, a transaction may wait for an entry that will never come.
    if (this.#losses.size > 0) this.#frontier.ignoreDependencies();
    if (settings !== undefined && until <= this.point.until)
      this.settings = applyArchivedSettings(this.settings, settings, this.point.backup.settings);
    this.#frontier.reachTime(until);
    this.#readUntil = Math.max(this.#readUntil, until);
  }

  #loseSegment(error: DamagedFileError): void {
    const until = parseSegmentName(error.file)?.until ?? this.#readUntil;
    this.#lose({ error, period: { from: Math.min(this.#readUntil, until), until } });
  }

  #addChildren({ parts }: ReadSegment): void {
    for (const { after } of parts.slice(this.#positions.length)) {
      this.#frontier.addChild(parentOf(this.#positions.length, this.#imageMap.basePartitions), after);
      this.#splitIndexes.set(this.#positions.length, after);
      this.#positions.push(after);
    }
  }

  #addPart(partition: number, entries: readonly BackupEntry[], through: number): void {
    for (const entry of entries) {
      this.#latestTimestamp = Math.max(this.#latestTimestamp, entry.timestamp);
      if (entry.index > this.#positions[partition]!) this.#addEntry(partition, entry);
    }
    this.#positions[partition] = Math.max(this.#positions[partition]!, through);
    this.#frontier.reach(partition, through);
  }

  #addEntry(partition: number, entry: BackupEntry): void {
    if (!this.#frontier.add(partition, entry)) return;
    this.#addRows(partition, entry.rows);
    this.#subCounters.addEntry(partition, entry);
  }

  #layers(partition: number, isWanted: (chunk: Chunk) => boolean): RowSource[] {
    return this.point.backup.images[partition]!.layers.map((layer, age) =>
      readLayer(this.#inspection.repository, layer.filter(isWanted), 'rows', (error, chunk) => {
        this.#inspection.note(error);
        this.#lose({ error, rows: { partition, chunk, hasOlder: age > 0 } });
      }),
    );
  }

  /** Yields all idempotency records of one of `partitions` in batches, whatever the selection. Throws like `load`. */
  records(partition: number): AsyncGenerator<BackupRow[]> {
    const layers = this.#layers(partition, ({ first }) => isInternalName(first));
    return mergeRows([...layers, ...this.#sorter.sources(recordsOf(partition))]);
  }

  /**
   * Yields the selected keys of one of `partitions` in batches, sorted by name. Throws like `load`. Another `selection` may
   * have only markers of transactions, of any image.
   */
  async *rows(
    partition: number,
    selection: Selection = this.#options.selection,
  ): AsyncGenerator<BackupRow[]> {
    const layers = this.#layers(
      partition,
      ({ first, last }) => !isInternalName(first) && selection.overlaps(first, last),
    );
    const changes = this.#sorter.sources(partition);
    const subCounters = this.#additions.filter(({ name }) => this.imageOf(name) === partition);
    for await (const rows of mergeRows([...layers, ...changes, sourceOf(subCounters.sort(byName))])) {
      yield rows.filter(({ name }) => selection.has(name));
    }
  }

  close(): Promise<void> {
    return this.resources.disposeAsync();
  }
}
