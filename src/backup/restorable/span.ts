/**
 * Works out how far the archive continues a backup. A segment continues it if the segment is intact, and either begins
 * at or before the backup's cut or has a predecessor that continues the backup. So where two services have forked a
 * chain, either fork is enough. A segment that has not been read is taken to be intact, and its name tells its predecessor.
 */

import {
  type DamagedFileError,
  type Manifest,
  type Period,
  parseSegmentName,
  type StoredSegment,
  withoutUncertain,
} from '../files/index.ts';
import type { SegmentFacts } from './segment-facts.ts';
import type { SegmentIndex } from './segment-index.ts';
import { findWrongTimestamps, type WrongTimestamp } from './wrong-timestamps.ts';

/** The segments of a target, with their order, facts and damage as far as they are known. */
export interface ArchiveKnowledge {
  /** Sorted by name. */
  readonly segments: readonly StoredSegment[];
  readonly index: SegmentIndex;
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
  const anchor = parseSegmentName(backup.anchor ?? '');
  const isAfter = ({ name, until }: StoredSegment): boolean =>
    until === anchor!.until ? name > anchor!.name : until > anchor!.until;
  return toSpan(
    backup,
    anchor ? listed.filter((segment) => isAfter(segment) && segment.chain === anchor.chain) : [],
  );
}

function toSpan(backup: Manifest, segments: readonly StoredSegment[]): Span {
  return { backup, segments, until: Math.max(backup.time, segments.at(-1)?.until ?? 0) };
}

/** Returns the span that ends last. Of several, it is the last in the list. */
export function reachingFurthest<T extends Span>(spans: Iterable<T>): T | undefined {
  let furthest: T | undefined;
  for (const span of spans) if (furthest === undefined || span.until >= furthest.until) furthest = span;
  return furthest;
}

/** Returns whether a segment whose predecessor is not after the anchor has a way back to the cut. */
function reachesCut(
  backup: Manifest,
  first: SegmentFacts,
  { index, facts, damage }: ArchiveKnowledge,
): boolean {
  for (let read: SegmentFacts | undefined = first; read?.beginsAfter.includes(backup.id);) {
    const previous: string = read.previous ?? '';
    if (!index.has(previous) || damage.has(previous)) return false;
    read = facts.get(previous);
  }
  return true;
}

/** Returns the segments after a backup's anchor that continue the backup. */
function findContinuing(backup: Manifest, archive: ArchiveKnowledge): StoredSegment[] {
  const { index, facts, damage } = archive;
  const anchor = parseSegmentName(backup.anchor ?? '');
  const broken = new Set<string>();
  // Most segments follow the one that is listed `before` them, which saves a search of the index.
  const continues = (segment: StoredSegment, before: StoredSegment | undefined): boolean => {
    const read = facts.get(segment.name);
    if (read === undefined)
      return (
        (broken.size === 0 && before?.sequence === segment.sequence - 1) ||
        index.predecessorsOf(segment).some(({ name }) => !broken.has(name)) ||
        segment.sequence === anchor!.sequence + 1
      );
    const previous = read.previous ?? '';
    if (previous <= anchor!.name) return reachesCut(backup, read, archive);
    return (previous === before?.name || index.has(previous)) && !broken.has(previous);
  };
  const { segments } = listedSpan(backup, archive.segments);
  for (const [at, segment] of segments.entries())
    if (damage.has(segment.name) || !continues(segment, segments[at - 1])) broken.add(segment.name);
  return segments.filter(({ name }) => !broken.has(name));
}

/**
 * Returns the timestamp of the first transaction after the cut of which the segments up to `last` lack a part. A
 * restore leaves it out, with all that follows it. Infinity if there is none, or if the segments have not been read.
 */
function firstIncomplete(backup: Manifest, last: string, { facts }: ArchiveKnowledge): number {
  const lineage: SegmentFacts[] = [];
  for (let name = last; ;) {
    const read = facts.get(name);
    if (read === undefined) return Number.POSITIVE_INFINITY;
    lineage.push(read);
    name = read.previous ?? '';
    if (name <= backup.anchor! && !read.beginsAfter.includes(backup.id)) break;
  }
  const finished = new Set(lineage.flatMap(({ finishedVotes }) => finishedVotes));
  return lineage
    .flatMap(({ openCommits }) => openCommits)
    .filter(({ partition, index }) => index > (backup.cut[partition]?.index ?? 0))
    .filter(({ votes }) => votes.some((vote) => !finished.has(vote)))
    .reduce((first, { timestamp }) => Math.min(first, timestamp), Number.POSITIVE_INFINITY);
}

/** Returns a backup with the segments that continue it. It does not judge the backup's own files. */
export function continuousSpan(backup: Manifest, archive: ArchiveKnowledge): ContinuousSpan {
  const listed = toSpan(backup, findContinuing(backup, archive));
  const { segments } = listed;
  const completeUntil = firstIncomplete(backup, segments.at(-1)?.name ?? '', archive);
  const until = Math.max(backup.time, Math.min(listed.until, completeUntil));
  const wrongTimestamps = findWrongTimestamps(backup.time, segments, archive.facts);
  const periods = withoutUncertain([{ from: backup.time, until }], wrongTimestamps);
  return { backup, segments, until, wrongTimestamps, periods };
}
