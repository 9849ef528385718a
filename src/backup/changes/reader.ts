/**
 * Reads the changes of a period from the archive, in the order of their times. It holds a change back until a segment's
 * `until` shows that no earlier one will follow.
 * INVARIANT: each change is yielded once, also if the segments of two services overlap.
 * INVARIANT: a restore of any moment before a change's `time` leaves that change out.
 */

import { CLOCK_DIFFERENCE_ERROR_MS } from '../../common/limits.ts';
import { maxOf } from '../../common/structures/arrays.ts';
import type { BackupEntry, BackupRow } from '../../wire/protocol/index.ts';
import {
  continuedParts,
  DamagedFileError,
  isInternalName,
  type Period,
  parseSegmentName,
  type StoredSegment,
} from '../files/index.ts';
import type { Inspection, ReadSegment } from '../restorable/index.ts';
import { SeenEntries } from './seen-entries.ts';

/** The most memory for changes that are held back. Beyond it, as while a partition is unavailable, the order is approximate. */
const HELD_BYTES_MAX = 24 * 1024 * 1024;
/** The memory of a held change, beyond its name. */
const HELD_OVERHEAD_BYTES = 200;
/** How many of the latest commits are remembered at least, for the parts of their transactions that follow. */
const COMMITS_MIN = 100_000;
/** After this many segments without a backlog, `until` is close to the time at which a segment was stored. */
const CURRENT_SEGMENTS = 2;

/** A change of one key. */
export interface Change {
  /** In Unix ms. All changes of a transaction have the time of its commit. */
  readonly time: number;
  /** `touch` has changed only the time to live. The archive records an expiry as a `delete`. */
  readonly kind: 'put' | 'delete' | 'touch';
  /** The keyspace and the key, as in `BackupRow`. */
  readonly name: string;
  readonly valueBytes: number;
  /** In Unix ms. 0 means never. */
  readonly expiresAt: number;
  readonly isTransaction: boolean;
}

/** A change that is held back. If it belongs to a `finish` entry, `commit` names the entry that has its time. */
interface Held {
  change: Change;
  commit: string | null;
}

function toChange({ kind, timestamp }: BackupEntry, row: BackupRow): Change {
  return {
    time: timestamp,
    kind: row.kind === 'delete' || row.kind === 'touch' ? row.kind : 'put',
    name: row.name,
    valueBytes: row.value.length,
    expiresAt: row.expiresAt,
    isTransaction: kind === 'commit' || kind === 'finish',
  };
}

/** Reads the archive of a target once. */
export class ArchiveReader {
  readonly inspection: Inspection;
  /** The periods of which the archive lacks changes, among those that have been read. */
  readonly gaps: Period[] = [];
  /** The segments that could not be read. */
  readonly damage: DamagedFileError[] = [];
  /** How many segments have been read, and how many there are to read. */
  readonly progress = { done: 0, total: 0 };
  readonly #seen: SeenEntries[] = [];
  #held: Held[] = [];
  /** The timestamps of recent commits by chain, partition and index, in a newer and an older generation. */
  #commits: [Map<string, number>, Map<string, number>] = [new Map(), new Map()];

  constructor(inspection: Inspection) {
    this.inspection = inspection;
  }

  /** Yields, in batches, the changes of `period` whose names are selected. It goes on after damaged segments. */
  async *read(period: Period, isSelected: (name: string) => boolean): AsyncGenerator<Change[]> {
    const { segments } = this.inspection.catalog;
    const files = segments.slice(await this.#firstAfter(period.from), this.#endAfter(period.until));
    const damaged = new Set<string>();
    const chainEnds = new Map(segments.values().map(({ chain, name }) => [chain, name]));
    const inPeriod = (changes: Change[]): Change[] =>
      changes.filter(({ time }) => time >= period.from && time <= period.until);
    let last: { readonly chain: string; readonly until: number } | undefined;
    this.progress.total = files.length;
    for await (const [name, segment] of this.inspection.readSegments(files)) {
      const { chain, until } = parseSegmentName(name)!;
      this.progress.done++;
      if (segment instanceof DamagedFileError) {
        this.damage.push(segment);
        damaged.add(name);
        continue;
      }
      const { previous } = segment;
      const isContinued =
        previous === null
          ? chainEnds.get(last?.chain ?? '')! > name
          : (this.inspection.index.has(previous) && !damaged.has(previous)) ||
            continuedParts(segment).every((part, at) => this.#seen[at]?.isContinuedBy(chain, part));
      if (last !== undefined && !isContinued)
        this.gaps.push({
          from: last.until,
          until: Math.max(last.until, parseSegmentName(previous ?? name)!.until),
        });
      last = { chain, until };
      this.#hold(chain, segment, isSelected);
      yield inPeriod(this.#release(segment.until));
    }
    yield inPeriod(this.#release(Number.POSITIVE_INFINITY));
  }

  /**
   * Returns the position of the first segment that can have a change after `time`. While a partition is unavailable or
   * the service has a backlog, segments have changes that are much later than their names.
   */
  async #firstAfter(time: number): Promise<number> {
    const { segments } = this.inspection.catalog;
    let at = segments.findLastIndex(({ until }) => until < time - CLOCK_DIFFERENCE_ERROR_MS);
    for (let current = 0; at > 0 && current < CURRENT_SEGMENTS; at--)
      current = (await this.#isCurrent(segments[at]!, segments[at - 1]!, time)) ? current + 1 : 0;
    return Math.max(0, at);
  }

  /** Returns whether a segment has moved `until` on, and has no change after `time`. */
  async #isCurrent({ name, until }: StoredSegment, before: StoredSegment, time: number): Promise<boolean> {
    if (until === before.until) return false;
    const segment = await this.inspection.readSegment(name);
    return (
      !(segment instanceof DamagedFileError) &&
      segment.entries.every((list) => (list.at(-1)?.timestamp ?? 0) < time)
    );
  }

  /** Returns the position after the last segment that can have a change before `time`. */
  #endAfter(time: number): number {
    const { segments, clockChanges } = this.inspection.catalog;
    // After a clock was set back, segments have changes that are earlier than the names of their predecessors.
    const end = maxOf(
      clockChanges.filter(({ from }) => from <= time).map(({ until }) => until),
      time,
    );
    return segments.findLastIndex(({ until }) => until <= end + CLOCK_DIFFERENCE_ERROR_MS) + 2;
  }

  #hold(chain: string, { parts, entries }: ReadSegment, isSelected: (name: string) => boolean): void {
    if (this.#commits[0].size >= COMMITS_MIN) this.#commits = [new Map(), this.#commits[0]];
    for (const [partition, list] of entries.entries()) {
      this.#seen[partition] ??= new SeenEntries();
      const seen = this.#seen[partition];
      for (const entry of list) {
        if (entry.kind === 'commit')
          this.#commits[0].set(`${chain}:${partition}:${entry.index}`, entry.timestamp);
        if (seen.has(chain, entry)) continue;
        const link = entry.kind === 'finish' ? entry.links[1]! : null;
        const commit = link && `${chain}:${link.partition}:${link.index}`;
        for (const row of entry.rows)
          if (!isInternalName(row.name) && isSelected(row.name))
            this.#held.push({ change: toChange(entry, row), commit });
      }
      seen.add(chain, parts[partition]!, list.at(-1)?.timestamp ?? 0);
    }
  }

  /** Removes and returns the held changes up to `until`, sorted by time. */
  #release(until: number): Change[] {
    const [newer, older] = this.#commits;
    for (const held of this.#held) {
      const time = held.commit === null ? undefined : (newer.get(held.commit) ?? older.get(held.commit));
      if (time !== undefined) Object.assign(held, { change: { ...held.change, time }, commit: null });
    }
    this.#held.sort((a, b) => a.change.time - b.change.time);
    const due = this.#held.findLastIndex(({ change }) => change.time <= until) + 1;
    let bytes = 0;
    const excess =
      this.#held.findLastIndex(({ change }) => {
        bytes += change.name.length + HELD_OVERHEAD_BYTES;
        return bytes > HELD_BYTES_MAX;
      }) + 1;
    return this.#held.splice(0, Math.max(due, excess)).map(({ change }) => change);
  }
}
