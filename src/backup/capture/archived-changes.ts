/**
 * Reads the changes that lead from the images of a backup to the end of the archive: the backup's own log, and then the
 * segments. The result is what the nodes had stored at that end, so it takes the place of a copy. It needs neither the
 * old cut's patches nor a restore's frontier: the write of a locked transaction comes with its `finish` entry, and the
 * new backup's log and patches add whatever is later, and the totals of the sub-counters.
 * INVARIANT: the changes of each partition are complete, in the order of its log, and from the history that the backup
 * belongs to. Whatever casts doubt on that is thrown, and the caller compares the keys instead.
 */

import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import { BACKUP_ARCHIVE_AGE_MS_MAX } from '../../common/limits.ts';
import { type BackupRow, isCounterSet } from '../../wire/protocol/index.ts';
import {
  ancestorIn,
  beginsAfter,
  ChangeSorter,
  chainOf,
  collapseChanges,
  DamagedFileError,
  type FileRef,
  type Manifest,
  mapOfList,
  missingFile,
  type Segment,
  type StoredSegment,
} from '../files/index.ts';
import { checkSignal } from '../pacing/index.ts';
import type { Inspection, ReadSegment } from '../restorable/index.ts';
import { type ClusterReader, clusterTimeOf, type LogPage } from './cluster-reader.ts';
import { LogFollower } from './log-follower.ts';
import { LogJunction } from './log-junction.ts';
import { positionsAfter } from './log-position.ts';

/**
 * Sorting the archive costs more than comparing the keys if it is larger than this share of the images, as it is when
 * the same keys are written again and again. The share also bounds the temporary file.
 */
const ARCHIVE_SHARE_MAX = 0.5;
/** An archive of up to this many stored bytes is used whatever the size of the images. */
const SMALL_ARCHIVE_BYTES = 16 * 1024 * 1024;
/** How often the sorter may empty its memory. That is about 8 GiB of changes. */
const SPILLS_MAX = 512;
/** The share of the free space that the temporary files may take. The disk may also be that of a node. */
const DISK_SHARE_MAX = 0.25;

const TOO_MANY_CHANGES = 'the archive has too many changes since the last backup';
const NOT_CONTINUED = 'the archive does not continue the last backup';
const CLOCK_SET_BACK = "the cluster's clock was set back";

/** The error for an archive from which no backup can be derived, although its files may be intact. */
export class UnusableArchiveError extends RingkeepError {
  constructor(reason: string) {
    super('UNAVAILABLE', reason);
  }
}

function bytesOf(files: readonly FileRef[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}

function orThrow(segment: ReadSegment | DamagedFileError): ReadSegment {
  if (segment instanceof DamagedFileError) throw segment;
  return segment;
}

function throwAsUnusable(error: unknown): never {
  throw error instanceof RingkeepError ? new UnusableArchiveError(messageWithoutCode(error)) : error;
}

/** Throws if the expiry times in a segment may differ from those that the nodes would send now. */
function checkClocks({ logAheadMs }: Segment): void {
  if (logAheadMs === undefined) throw new UnusableArchiveError('the archive records no clocks');
  if (Object.keys(logAheadMs).length > 0) throw new UnusableArchiveError(CLOCK_SET_BACK);
}

/**
 * Resolves with the one fork of a chain that leads to `last`, from the anchor or a segment before it on. It reads only
 * the first segment of each writer, and assumes that the others follow their writer's previous one.
 */
async function findFork(
  inspection: Inspection,
  base: Manifest,
  last: StoredSegment,
): Promise<StoredSegment[]> {
  const chain = inspection.catalog.segments.filter((segment) => segment.chain === last.chain);
  const place = (name: string, sequence: number): string => `${sequence}${name.slice(name.lastIndexOf('-'))}`;
  const byPlace = new Map(chain.map((segment) => [place(segment.name, segment.sequence), segment]));
  const fork = [last];
  for (let { name, sequence } = last; name > base.anchor!; { name, sequence } = fork.at(-1)!) {
    let before = byPlace.get(place(name, sequence - 1));
    if (before === undefined) {
      const { previous } = orThrow(await inspection.readSegment(name));
      before = chain.find((segment) => segment.name === previous);
      if (before === undefined)
        throw previous ? missingFile(previous) : new UnusableArchiveError(NOT_CONTINUED);
    }
    fork.push(before);
  }
  return fork.reverse();
}

/** The changes since a backup. Call `follow`, `sort`, `of` and `close` in this order. */
export class ArchivedChanges {
  readonly base: Manifest;
  readonly #inspection: Inspection;
  readonly #fork: readonly StoredSegment[];
  /** The last segment of the fork. */
  readonly #end: Segment;
  readonly #sorter = new ChangeSorter({ diskShareMax: DISK_SHARE_MAX });

  private constructor(inspection: Inspection, base: Manifest, fork: readonly StoredSegment[], end: Segment) {
    this.base = base;
    this.#inspection = inspection;
    this.#fork = fork;
    this.#end = end;
  }

  /**
   * Finds the segments that continue `base` up to nearly the present, which is that of the logs' `ends`.
   * @throws UnusableArchiveError, DamagedFileError, or the errors of the target
   */
  static async find(
    inspection: Inspection,
    base: Manifest,
    ends: readonly LogPage[],
  ): Promise<ArchivedChanges> {
    const { segments, lapses } = inspection.catalog;
    const [damage] = inspection.damageOf(base);
    if (damage !== undefined) throw damage;
    const last = segments.at(-1);
    const continuedTo = inspection.spanOf(base).segments.at(-1)?.name ?? base.anchor;
    if (last?.name !== continuedTo || last.chain !== chainOf(base))
      throw new UnusableArchiveError(NOT_CONTINUED);
    if (lapses.some(({ until }) => until >= base.time))
      throw new UnusableArchiveError('the standby has been incomplete or far behind since the last backup');
    if (ends.some(({ clock }) => clock.logAheadMs)) throw new UnusableArchiveError(CLOCK_SET_BACK);
    const { entries: _, ...end } = orThrow(await inspection.readSegment(last.name));
    checkClocks(end);
    const isBehind =
      end.until < clusterTimeOf(ends) - BACKUP_ARCHIVE_AGE_MS_MAX ||
      base.cut.some(({ index }, partition) => index > (end.parts[partition]?.through ?? -1));
    if (isBehind) throw new UnusableArchiveError('the archive is behind');
    // Without stamps or with a split that was undone, the logs cannot show that they continue the archive.
    if (end.parts.length > ends.length || !end.entryTimes?.every((time) => time > 0))
      throw new UnusableArchiveError('the cluster may not continue the archive');
    const fork = await findFork(inspection, base, last);
    const imageBytes = bytesOf(base.images.flatMap(({ layers }) => layers.flat().map(({ rows }) => rows)));
    if (bytesOf([...base.log, ...fork]) > Math.max(SMALL_ARCHIVE_BYTES, ARCHIVE_SHARE_MAX * imageBytes))
      throw new UnusableArchiveError(TOO_MANY_CHANGES);
    return new ArchivedChanges(inspection, base, fork, end);
  }

  /**
   * Resolves with a follower that has begun to read the logs at the end of the archive.
   * @throws HistoryLostError if the nodes do not continue the archive, or RingkeepError CANCELLED
   */
  async follow(reader: ClusterReader, signal: AbortSignal): Promise<LogFollower> {
    const positions = await positionsAfter(this.#inspection.repository, this.#end);
    const follower = new LogFollower(reader, positions, this.#end);
    await follower.poll(signal);
    return follower;
  }

  /** Reads and sorts the changes. Rejects like `find`, and with CANCELLED. */
  async sort(signal: AbortSignal): Promise<void> {
    const junction = new LogJunction();
    for await (const [, read] of this.#inspection.readSegments(this.base.log)) {
      const segment = orThrow(read);
      junction.addLogged(segment);
      await this.#add(segment, [], signal);
    }
    const { ends } = junction;
    let previous: string | null = null;
    for await (const [name, read] of this.#inspection.readSegments(this.#fork)) {
      const segment = orThrow(read);
      if (previous === null ? beginsAfter(segment, ends) : segment.previous !== previous)
        throw new UnusableArchiveError(NOT_CONTINUED);
      previous = name;
      junction.addArchived(segment);
      await this.#add(segment, ends, signal);
    }
    if (!junction.isOneHistory)
      throw new UnusableArchiveError('the archive may not continue the last backup');
    await this.#sorter.finish().catch(throwAsUnusable);
  }

  /** Adds the changes of a segment that come after `indexes`. Those of a child go to the image of its ancestor. */
  async #add(segment: ReadSegment, indexes: readonly number[], signal: AbortSignal): Promise<void> {
    checkSignal(signal);
    checkClocks(segment);
    if (!segment.hasRecords) throw new UnusableArchiveError('the archive lacks the idempotency keys');
    const imageMap = mapOfList(this.base, this.base.images);
    for (const [partition, entries] of segment.entries.entries()) {
      const image = ancestorIn(imageMap, partition);
      for (const { index, rows } of entries)
        if (index > (indexes[partition] ?? 0))
          for (const row of rows) if (!isCounterSet(row.name)) this.#sorter.add(image, row);
    }
    await this.#spillIfFull();
  }

  /** Lets the sorter empty its memory, and throws if the sorting has outgrown a limit. */
  async #spillIfFull(): Promise<void> {
    await this.#sorter.spillIfFull().catch(throwAsUnusable);
    if (this.#sorter.spills > SPILLS_MAX) throw new UnusableArchiveError(TOO_MANY_CHANGES);
  }

  /** Yields one put, delete or touch for each changed key of an image, in batches and sorted by name. */
  of(image: number): AsyncGenerator<BackupRow[]> {
    return collapseChanges(this.#sorter.sources(image));
  }

  /** Releases the temporary file. */
  close(): Promise<void> {
    return this.#sorter.close();
  }
}
