/** Condenses a segment to the few facts that decide which moments it can restore, so that a whole archive fits into memory. */
import { BACKUP_FILE_BYTES } from '../../common/limits.ts';
import { type BackupEntry, type EntryReference, unpackBackupEntries } from '../../wire/protocol/index.ts';
import { beginsAfter, decodeSegment, type Manifest, type Segment } from '../files/index.ts';

/** A segment with its decoded entries, by partition. */
export interface ReadSegment extends Segment {
  readonly entries: readonly (readonly BackupEntry[])[];
}

/** A `commit` entry, with the votes whose `finish` entries have not been found. */
export interface OpenCommit {
  readonly partition: number;
  readonly index: number;
  readonly timestamp: number;
  readonly votes: readonly string[];
}

/** The facts that are known about a segment once it has been read. */
export interface SegmentFacts extends Pick<Segment, 'previous' | 'until'> {
  /** The backups that need the predecessor although it is not after their anchor, because it has entries after their cut. */
  readonly beginsAfter: readonly string[];
  /** The latest timestamp of an entry, or 0. */
  readonly latestTimestamp: number;
  /** True if the segment was ended by its size, which means that the service had a backlog. */
  readonly isFull: boolean;
  /** False if the segment records no clocks. */
  readonly hasClocks: boolean;
  /** The incomplete transactions of this segment, and those that it has taken over from its predecessor. */
  readonly openCommits: readonly OpenCommit[];
  /** Likewise, the votes with a `finish` entry whose `commit` has not been found. */
  readonly finishedVotes: readonly string[];
}

/** Most segments share this list, so that their facts are small. */
const NONE: readonly never[] = [];

function orNone<Item>(list: readonly Item[]): readonly Item[] {
  return list.length > 0 ? list : NONE;
}

type OpenTransactions = Pick<SegmentFacts, 'openCommits' | 'finishedVotes'>;

/** Matches commits with the votes that have a `finish` entry, and returns the rest of both. */
function settle(commits: readonly OpenCommit[], votes: readonly string[]): OpenTransactions {
  const finished = new Set(votes);
  const openCommits = commits
    .map((commit) => ({ ...commit, votes: commit.votes.filter((vote) => !finished.delete(vote)) }))
    .filter((commit) => commit.votes.length > 0);
  return { openCommits: orNone(openCommits), finishedVotes: orNone([...finished]) };
}

/**
 * Moves the open transactions of a segment to its only successor, which completes most of them. Returns the new facts of
 * both. Without this, the facts of an archive would grow with the number of its transactions.
 */
export function handOver(before: SegmentFacts, after: SegmentFacts): [SegmentFacts, SegmentFacts] {
  const open = settle(
    [...before.openCommits, ...after.openCommits],
    [...before.finishedVotes, ...after.finishedVotes],
  );
  return [
    { ...before, openCommits: NONE, finishedVotes: NONE },
    { ...after, ...open },
  ];
}

/** Names a vote. */
export function voteName({ partition, index }: EntryReference): string {
  return `${partition}:${index}`;
}

/** Decodes a segment and its entries. Throws `RangeError` or `SyntaxError` if it is malformed. */
export function decodeWithEntries(content: Buffer): ReadSegment {
  const segment = decodeSegment(content);
  return { ...segment, entries: segment.parts.map(({ entries }) => [...unpackBackupEntries(entries)]) };
}

/** Returns the facts of a segment. `backups` are those whose anchor is in its chain. */
export function factsOf(segment: ReadSegment, backups: readonly Manifest[]): SegmentFacts {
  const { previous, until, parts, entries, logAheadMs } = segment;
  const finished: string[] = [];
  const commits: OpenCommit[] = [];
  let latestTimestamp = 0;
  for (const [partition, list] of entries.entries())
    for (const { kind, index, timestamp, links } of list) {
      latestTimestamp = Math.max(latestTimestamp, timestamp);
      if (kind === 'finish') finished.push(voteName(links[0]!));
      if (kind === 'commit')
        commits.push({
          partition,
          index,
          timestamp,
          votes: links.filter(({ writes }) => writes).map(voteName),
        });
    }
  const needingPrevious = backups
    .filter(({ anchor }) => (previous ?? '') <= anchor!)
    .filter(({ cut }) =>
      beginsAfter(
        segment,
        cut.map(({ index }) => index),
      ),
    )
    .map(({ id }) => id);
  const { openCommits, finishedVotes } = settle(commits, finished);
  return {
    previous,
    until,
    beginsAfter: orNone(needingPrevious),
    latestTimestamp,
    isFull: parts.reduce((sum, part) => sum + part.entries.length, 0) >= BACKUP_FILE_BYTES,
    hasClocks: logAheadMs !== undefined,
    openCommits,
    finishedVotes,
  };
}
