/**
 * Works out how far the archive continues a backup. A segment continues it if the segment is intact, and either begins
 * at or before the backup's cut or has a predecessor that continues the backup. So where two services have forked a
 * chain, either fork is enough. A segment that has not been read is taken to be intact, and its name tells its predecessor.
 */

import { maxOf } from '../../common/structures/arrays.ts';
import {
  type DamagedFileError,
  type Manifest,
  type Period,
  parseSegmentName,
  type StoredSegment,
  withoutUncertain,
} from '../files/index.ts';
import type { SegmentFacts } from './segment-facts.ts';
import { findWrongTimestamps, type WrongTimestamp } from './wrong-timestamps.ts';

/** The segments of a target, with their order, facts and damage as far as they are known. */
export interface ArchiveKnowledge {
  /** Sorted by name. */
  readonly segments: readonly StoredSegment[];
  /** For each listed segment, by its name, the listed ones that can be its predecessor. */
  readonly predecessors: ReadonlyMap<string, readonly string[]>;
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

/** Infers `ArchiveKnowledge.predecessors` from the sequence numbers. A writer's own segment excludes those of others. */
export function inferPredecessors(segments: readonly StoredSegment[]): Map<string, string[]> {
  const bySequence = new Map<string, string[]>();
  const predecessors = new Map<string, string[]>();
  for (const { name, chain, sequence } of segments) {
    const all = bySequence.get(`${chain}-${sequence - 1}`) ?? [];
    const own = all.filter((other) => other.endsWith(name.slice(name.lastIndexOf('-'))));
    predecessors.set(name, own.length > 0 ? own : all);
    const key = `${chain}-${sequence}`;
    bySequence.set(key, [...(bySequence.get(key) ?? []), name]);
  }
  return predecessors;
}

/** Returns the names of the segments that share their place in a chain with another, as those of two services do. */
export function findForked(segments: readonly StoredSegment[]): Set<string> {
  const forked = new Set<string>();
  for (const chain of Map.groupBy(segments, (segment) => segment.chain).values()) {
    chain.sort((a, b) => a.sequence - b.sequence);
    for (const [at, { name, sequence }] of chain.entries())
      if (chain[at - 1]?.sequence === sequence || chain[at + 1]?.sequence === sequence) forked.add(name);
  }
  return forked;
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
export function reachingFurthest<T extends Span>(spans: readonly T[]): T | undefined {
  const end = maxOf(spans.map(({ until }) => until));
  return spans.findLast(({ until }) => until === end);
}

/** Returns whether a segment whose predecessor is not after the anchor has a way back to the cut. */
function reachesCut(
  backup: Manifest,
  first: SegmentFacts,
  { predecessors, facts, damage }: ArchiveKnowledge,
): boolean {
  for (let read: SegmentFacts | undefined = first; read?.beginsAfter.includes(backup.id);) {
    const previous: string = read.previous ?? '';
    if (!predecessors.has(previous) || damage.has(previous)) return false;
    read = facts.get(previous);
  }
  return true;
}

/** Returns the segments after a backup's anchor that continue the backup. */
function findContinuing(backup: Manifest, archive: ArchiveKnowledge): StoredSegment[] {
  const { predecessors, facts, damage } = archive;
  const anchor = parseSegmentName(backup.anchor ?? '');
  const broken = new Set<string>();
  const continues = ({ name, sequence }: StoredSegment): boolean => {
    const read = facts.get(name);
    if (read === undefined)
      return predecessors.get(name)!.some((other) => !broken.has(other)) || sequence === anchor!.sequence + 1;
    const previous = read.previous ?? '';
    if (previous <= anchor!.name) return reachesCut(backup, read, archive);
    return predecessors.has(previous) && !broken.has(previous);
  };
  const { segments } = listedSpan(backup, archive.segments);
  for (const segment of segments)
    if (damage.has(segment.name) || !continues(segment)) broken.add(segment.name);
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
