/**
 * Works out how far the archive continues a backup. A segment continues it if the segment is intact, and either begins
 * at or before the backup's cut or has a predecessor that continues the backup. So where two services have forked a
 * chain, either fork is enough. A segment that has not been read is taken to be intact, and its name tells its predecessor.
 */
import {
  chainOf,
  type DamagedFileError,
  type Manifest,
  type Period,
  parseSegmentName,
  type StoredSegment,
  withoutUncertain,
} from '../files/index.ts';
import type { SegmentFacts } from './segment-facts.ts';
import { findWrongTimestamps, type WrongTimestamp } from './wrong-timestamps.ts';

/** What is known about the segments of a target. */
export interface ArchiveKnowledge {
  /** Sorted by name. */
  readonly segments: readonly StoredSegment[];
  /** Returns the listed segments that can be the predecessor of one that has not been read. */
  predecessorsOf(segment: StoredSegment): readonly StoredSegment[];
  readonly facts: ReadonlyMap<string, SegmentFacts>;
  readonly damage: ReadonlyMap<string, DamagedFileError>;
}

/** A backup, and a part of the archive after it. */
export interface Span {
  readonly backup: Manifest;
  /** Sorted by name. */
  readonly segments: readonly StoredSegment[];
  /** The last moment. It is the backup's own if no segment goes further. */
  readonly until: number;
}

/** A span whose segments continue its backup. */
export interface ContinuousSpan extends Span {
  readonly wrongTimestamps: readonly WrongTimestamp[];
  /** The moments of the span without those of `wrongTimestamps`. */
  readonly periods: readonly Period[];
}

/** Returns a backup with all listed segments of its chain after its anchor, whether they continue it or not. */
export function listedSpan(backup: Manifest, listed: readonly StoredSegment[]): Span {
  const chain = chainOf(backup);
  const segments = listed.filter((segment) => segment.chain === chain && segment.name > backup.anchor!);
  return { backup, segments, until: Math.max(backup.time, segments.at(-1)?.until ?? 0) };
}

/** Returns the span that ends last. Of several, it is the last in the list. */
export function reachingFurthest<T extends Span>(spans: readonly T[]): T | undefined {
  const end = Math.max(...spans.map(({ until }) => until));
  return spans.findLast(({ until }) => until === end);
}

/** Returns the names of the segments that continue a backup, and of those before its anchor that they may need. */
function findContinuing(backup: Manifest, archive: ArchiveKnowledge): Set<string> {
  const anchor = parseSegmentName(backup.anchor ?? '');
  const continuing = new Set<string>();
  const continues = (segment: StoredSegment): boolean => {
    const facts = archive.facts.get(segment.name);
    if (facts !== undefined) {
      const previous = facts.previous ?? '';
      return continuing.has(previous) || (previous <= anchor!.name && !facts.beginsAfter.includes(backup.id));
    }
    if (segment.name <= anchor!.name || segment.sequence === anchor!.sequence + 1) return true;
    return archive.predecessorsOf(segment).some(({ name }) => name <= anchor!.name || continuing.has(name));
  };
  for (const segment of archive.segments)
    if (segment.chain === anchor?.chain && !archive.damage.has(segment.name) && continues(segment))
      continuing.add(segment.name);
  return continuing;
}

/**
 * Returns the timestamp of the first transaction after the cut of which the segments up to `last` lack a part. A
 * restore leaves it out, with all that follows it. Infinity if there is none, or if the segments have not been read.
 */
function firstIncomplete(backup: Manifest, last: string, { facts }: ArchiveKnowledge): number {
  const lineage: SegmentFacts[] = [];
  for (let name = last; ; ) {
    const read = facts.get(name);
    if (read === undefined) return Number.POSITIVE_INFINITY;
    lineage.push(read);
    name = read.previous ?? '';
    if (name <= backup.anchor! && !read.beginsAfter.includes(backup.id)) break;
  }
  const finished = new Set(lineage.flatMap(({ finishedVotes }) => finishedVotes));
  return lineage
    .flatMap(({ openCommits }) => openCommits)
    .filter(({ partition, index }) => index > backup.cut[partition]!.index)
    .filter(({ votes }) => votes.some((vote) => !finished.has(vote)))
    .reduce((first, { timestamp }) => Math.min(first, timestamp), Number.POSITIVE_INFINITY);
}

/** Returns a backup with the segments that continue it. It does not judge the backup's own files. */
export function continuousSpan(backup: Manifest, archive: ArchiveKnowledge): ContinuousSpan {
  const continuing = findContinuing(backup, archive);
  const listed = listedSpan(
    backup,
    archive.segments.filter(({ name }) => continuing.has(name)),
  );
  const { segments } = listed;
  const completeUntil = firstIncomplete(backup, segments.at(-1)?.name ?? '', archive);
  const until = Math.max(backup.time, Math.min(listed.until, completeUntil));
  const wrongTimestamps = findWrongTimestamps(backup.time, segments, archive.facts);
  const periods = withoutUncertain([{ from: backup.time, until }], wrongTimestamps);
  return { backup, segments, until, wrongTimestamps, periods };
}
