/**
 * Follows the logs of all partitions, and collects their entries into segments.
 * INVARIANT: each segment begins in every partition exactly where the one before it ends.
 * INVARIANT: the entries of a new leader are collected only after all logs were checked for a rollback, because a
 * partition that was idle since the disk snapshot does not show the rollback itself.
 * INVARIANT: a partition that cannot be read delays the others by at most CHECK_WAIT_MS, but `until` waits for it.
 * The exception is that splits are followed in the cluster's order, so that each segment has the partitions of one count.
 * INVARIANT: a child begins where its parent's log was read up to the split, and with the parent's time.
 */

import { mapBounded } from '../../client/context/index.ts';
import { isSplit } from '../../client/ranges/index.ts';
import {
  type PartitionMap,
  parentOf,
  type Slice,
  sliceOf,
  slicesOf,
} from '../../common/cluster/partition-map.ts';
import { assert, RingkeepError } from '../../common/errors.ts';
import { BACKUP_FILE_BYTES, LOG_AHEAD_MS_MIN, SCAN_BYTES_MAX } from '../../common/limits.ts';
import { maxOf, minOf } from '../../common/structures/arrays.ts';
import type { LeaderClock } from '../../wire/protocol/index.ts';
import { type Period, type Segment, splitMarkOf } from '../files/index.ts';
import { checkSignal, pause } from '../pacing/index.ts';
import { type ClusterReader, LOG_REQUESTS_AT_A_TIME, type LogPage } from './cluster-reader.ts';
import {
  checkPosition,
  checkSplits,
  explainReadError,
  HistoryLostError,
  type LogPosition,
  positionAfter,
} from './log-position.ts';

/** How long one partition may delay a round. It is longer than a failover. */
const READ_TIMEOUT_MS = 3_000;
const POLL_INTERVAL_MS = 500;
/** Clusters with many partitions are polled less often, so that polling stays below 200 requests a second. */
const POLL_MS_PER_PARTITION = 5;
/** How long the check for a rollback waits for partitions that cannot be read while others can. */
const CHECK_WAIT_MS = 30_000;

/** The follower's progress in one partition. */
interface Progress {
  /** The index at which the last segment ended. */
  after: number;
  /** The end of the collected entries. */
  position: LogPosition;
  time: number;
  /** When the last collected page was requested, by `performance.now()`. */
  readAt: number;
  /** The leadership that has sent that page. Null if it is unknown. */
  leadership: number | null;
  /** The leader's clock at the last read. */
  clock: LeaderClock;
  /** The time of that clock minus `performance.now()`. Null if the last read did not report it, or there was none. */
  offsetMs: number | null;
  entries: Uint8Array[];
  /** True unless the last poll has read the log to its end, or has been refused. */
  hasMore: boolean;
}

/** A caller that keeps the entries of its segments in queues, and stores them later. */
export interface LogConsumer {
  /** Returns whether a partition must not be read for now. */
  isFull(partition: number): boolean;
  /** Returns the index after which the nodes must keep a partition's log. */
  storedIndex(partition: number): number;
  /** Returns the furthest entry that the consumer has used, which a rollback must not have changed. It may lie after a split. */
  lastRead(partition: number): { readonly slice: Slice; readonly position: LogPosition };
}

/** A page with the times of its request and its arrival, by `performance.now()`. */
interface Read {
  readonly partition: number;
  /** The index after which the page begins. */
  readonly after: number;
  readonly page: LogPage;
  readonly requestedAt: number;
  readonly arrivedAt: number;
}

/** The results of one poll of all partitions. */
interface Round {
  /** The pages that wait for the check for a rollback. */
  readonly held: Read[];
  /** The partitions that could not be read. */
  readonly failed: Set<number>;
  /** The partitions that have been read up to a split. They wait for the check too. */
  readonly atSplit: Set<number>;
  hasAnswer: boolean;
}

/** Reads the logs from given positions on. */
export class LogFollower {
  readonly #reader: ClusterReader;
  readonly #progress: Progress[];
  readonly #archiveTarget: string;
  readonly #consumer: LogConsumer | undefined;
  /** The partitions that the current round has not yet read to their end. */
  #waiting: number[] = [];
  /** True if a partition has had more than one page of entries in the current or the last poll. */
  #isBehind = false;
  /** When the last poll began, by `performance.now()`. */
  #polledAt = performance.now();
  /** Since when some partitions can be read and others cannot, by `performance.now()`. */
  #partlyDownSince: number | null = null;
  /** The size of the collected entries and the held pages. */
  #bytes = 0;
  /** The size at which the follower is full. */
  bytesMax = BACKUP_FILE_BYTES;
  /** The last error of the current or the last round. Null if it has reached every partition. */
  problem: RingkeepError | null = null;
  /** The moments that the clock changes since the last `take` have made uncertain. Null if there were none. */
  clockChange: Period | null = null;
  /** The `until` of the last segment. */
  #takenUntil: number;
  /** The time of the latest page with entries. */
  #changedUntil = 0;
  /** True if a reply since the last `take` may have lacked the increments of sub-counters. */
  #lacksAdds = false;
  /** The number of children that have begun since the last `take`. */
  #children = 0;

  /**
   * `start` describes the logs at `positions`, as a segment that ends there would. With `archiveTarget`, the nodes keep their
   * logs from the end of the last segment on, so a caller without a `consumer` must store each segment before it polls again.
   */
  constructor(
    reader: ClusterReader,
    positions: readonly LogPosition[],
    start: Pick<Segment, 'until' | 'logAheadMs'>,
    archiveTarget = '',
    consumer?: LogConsumer,
  ) {
    const { until, logAheadMs = {} } = start;
    this.#reader = reader;
    this.#progress = positions.map((position, partition) => ({
      after: position.index,
      position,
      time: until,
      entries: [],
      hasMore: true,
      offsetMs: null,
      readAt: Number.NEGATIVE_INFINITY,
      leadership: null,
      clock: { time: until, logAheadMs: logAheadMs[partition] ?? 0 },
    }));
    this.#takenUntil = until;
    this.#archiveTarget = archiveTarget;
    this.#consumer = consumer;
  }

  /** Returns a follower that begins at the ends of the logs, which have just been read. */
  static atEnds(
    reader: ClusterReader,
    ends: readonly LogPage[],
    until: number,
    archiveTarget = '',
  ): LogFollower {
    const positions = ends.map((end) => positionAfter(end));
    const follower = new LogFollower(reader, positions, { until, logAheadMs: leadsOf(ends) }, archiveTarget);
    for (const [partition, { stamp }] of ends.entries())
      follower.#progress[partition]!.leadership = stamp.leadership;
    return follower;
  }

  /** True if the collected entries should be taken before the next poll. */
  get isFull(): boolean {
    return this.#bytes >= this.bytesMax;
  }

  /** True if the last poll has ended before the end of a log. */
  get hasBacklog(): boolean {
    return this.#waiting.length > 0;
  }

  /** True if the next segment would only say that time has passed since the last change. */
  get isIdle(): boolean {
    const hasGrown = this.#progress.some(({ after, position }) => position.index > after);
    return !hasGrown && this.#takenUntil >= this.#changedUntil && this.clockChange === null;
  }

  /** True while a partition that cannot be read may yet show that the cluster was rolled back. */
  get isInDoubt(): boolean {
    const waitedMs = performance.now() - (this.#partlyDownSince ?? Number.POSITIVE_INFINITY);
    return this.problem !== null && waitedMs < CHECK_WAIT_MS;
  }

  /** The time of the fastest leader's clock, in Unix ms. Null if no leader has reported its clock. */
  get clusterTime(): number | null {
    const offsets = this.#progress.flatMap(({ offsetMs }) => offsetMs ?? []);
    return offsets.length > 0 ? performance.now() + maxOf(offsets) : null;
  }

  /** How far each partition has been read. */
  get progress(): readonly Readonly<Pick<Progress, 'position' | 'time' | 'hasMore' | 'readAt'>>[] {
    return this.#progress;
  }

  /** The partitions that are being followed. The cluster may have more by now. */
  get map(): PartitionMap {
    return { ...this.#reader.map, partitions: this.#progress.length };
  }

  get #intervalMs(): number {
    return Math.max(POLL_INTERVAL_MS, POLL_MS_PER_PARTITION * this.#progress.length);
  }

  /** How long to wait before the next poll, in ms. */
  get pauseMs(): number {
    return this.hasBacklog ? 0 : Math.max(0, this.#polledAt + this.#intervalMs - performance.now());
  }

  /** Returns whether every partition has been read up to its index in `indexes`, and after `since` by `performance.now()`. */
  hasReached(indexes: readonly number[], since: number): boolean {
    return indexes.every((index, partition) => {
      const progress = this.#progress[partition];
      return progress !== undefined && progress.position.index >= index && progress.readAt >= since;
    });
  }

  /**
   * Reads every partition to its end, or until the follower is full. It notes other errors in `problem`. Unless the
   * follower is behind, it spreads the partitions over `spreadMs`, because a burst of reads would delay the nodes' clients.
   * @throws HistoryLostError, or RingkeepError CANCELLED
   */
  async poll(signal: AbortSignal, spreadMs = 0): Promise<void> {
    const gapMs = this.#isBehind ? 0 : spreadMs / this.#progress.length;
    this.#isBehind = false;
    this.#polledAt = performance.now();
    let nextAt = this.#polledAt;
    // Under heavy writes some partition is always behind. The others must still be read again.
    this.#waiting = [...new Set([...this.#waiting, ...this.#progress.keys()])].filter(
      (partition) => !this.#consumer?.isFull(partition),
    );
    for (const progress of this.#progress) progress.hasMore = true;
    this.problem = null;
    const round: Round = { held: [], failed: new Set(), atSplit: new Set(), hasAnswer: false };
    const work = async (): Promise<void> => {
      while (this.#waiting.length > 0 && !this.isFull && !signal.aborted) {
        const partition = this.#waiting.shift()!;
        if (!this.#isBehind) nextAt += gapMs;
        await pause(this.#isBehind ? 0 : nextAt - performance.now(), signal);
        await this.#read(partition, round, signal).catch((error) =>
          this.#noteFailure(partition, round, explainReadError(partition, error)),
        );
      }
    };
    const results = await Promise.allSettled(Array.from({ length: LOG_REQUESTS_AT_A_TIME }, work));
    for (const { page } of round.held) this.#bytes -= page.entries.length;
    checkSignal(signal);
    for (const result of results) if (result.status === 'rejected') throw result.reason;
    await this.#checkLastSplit(round, signal);
    if (round.held.length > 0 || round.atSplit.size > 0) await this.#checkForRollback(round, signal);
    checkSignal(signal);
    const isPartlyDown = round.hasAnswer && round.failed.size > 0;
    this.#partlyDownSince = isPartlyDown ? (this.#partlyDownSince ?? performance.now()) : null;
    if (this.isInDoubt) return;
    for (const read of round.held) this.#collect(read);
    this.#followSplits(round);
  }

  /** Begins to follow the next children, as far as their parents have been read up to the split. */
  #followSplits({ atSplit, failed }: Round): void {
    for (;;) {
      const { basePartitions, partitions: child } = this.map;
      const parent = parentOf(child, basePartitions);
      if (!atSplit.delete(parent) || failed.has(parent)) return;
      const progress = this.#progress[parent]!;
      progress.hasMore = true;
      this.#progress.push({ ...progress, after: progress.position.index, entries: [], leadership: null });
      this.#children++;
      this.#waiting.push(parent, child);
      this.#isBehind = true;
    }
  }

  #noteFailure(partition: number, round: Round, error: unknown): void {
    if (!(error instanceof RingkeepError) || error instanceof HistoryLostError) throw error;
    this.#progress[partition]!.hasMore = false;
    if (isSplit(error)) {
      round.atSplit.add(partition);
      round.hasAnswer = true;
      return;
    }
    round.failed.add(partition);
    this.problem = error;
  }

  async #read(partition: number, round: Round, signal: AbortSignal): Promise<void> {
    const { position, after, leadership } = this.#progress[partition]!;
    const readers = Math.min(this.#progress.length, LOG_REQUESTS_AT_A_TIME);
    const bytesMax = Math.min(SCAN_BYTES_MAX, Math.ceil(this.bytesMax / readers));
    const requestedAt = performance.now();
    const page = await this.#reader.log(
      {
        ...sliceOf(partition, this.map),
        after: position.index,
        bytesMax,
        archiveTarget: this.#archiveTarget,
        archivedIndex: this.#consumer?.storedIndex(partition) ?? after,
      },
      { signal, timeoutMs: READ_TIMEOUT_MS },
    );
    round.hasAnswer = true;
    const read = { partition, after: position.index, page, requestedAt, arrivedAt: performance.now() };
    if (page.stamp.leadership === leadership) return this.#collect(read);
    round.held.push(read);
    this.#bytes += page.entries.length;
  }

  /** If the newest partition cannot be read, finds out whether a rollback has removed it. */
  async #checkLastSplit(round: Round, signal: AbortSignal): Promise<void> {
    const newest = this.#progress.length - 1;
    if (!round.failed.has(newest)) return;
    await checkSplits(this.#reader, this.map, { signal, timeoutMs: READ_TIMEOUT_MS }).catch((error) =>
      this.#noteFailure(newest, round, error),
    );
  }

  async #checkForRollback(round: Round, signal: AbortSignal): Promise<void> {
    const options = { signal, timeoutMs: READ_TIMEOUT_MS };
    await mapBounded(
      slicesOf(this.map).filter(({ partition }) => !round.failed.has(partition)),
      (own) => {
        const { partition } = own;
        const { slice = own, position = this.#progress[partition]!.position } =
          this.#consumer?.lastRead(partition) ?? {};
        return checkPosition(this.#reader, slice, position, options).catch((error) =>
          this.#noteFailure(partition, round, error),
        );
      },
      LOG_REQUESTS_AT_A_TIME,
    );
  }

  #collect({ partition, after, page, requestedAt, arrivedAt }: Read): void {
    const progress = this.#progress[partition]!;
    assert(after === progress.position.index, 'a page begins where the collected entries end');
    const { entries, time, more, clock, stamp } = page;
    // The copy lets go of the message, which may have carried the replies of other requests. It is not in the Buffer pool either.
    if (entries.length > 0) progress.entries.push(new Uint8Array(entries));
    if (entries.length > 0) this.#changedUntil = Math.max(this.#changedUntil, time);
    this.#bytes += entries.length;
    progress.position = positionAfter(page);
    progress.readAt = requestedAt;
    progress.leadership = stamp.leadership;
    this.#noteClock(progress, clock);
    progress.offsetMs = clock.time - arrivedAt;
    this.#lacksAdds ||= !stamp.hasAdds;
    progress.time = Math.max(progress.time, time);
    progress.hasMore = more;
    this.#isBehind ||= more;
    if (more) this.#waiting.push(partition);
  }

  /** Notices a clock that has been set back, and a change of the lead by which the leader corrects its timestamps. */
  #noteClock(progress: Progress, clock: LeaderClock): void {
    const before = progress.clock;
    progress.clock = clock;
    const changeMs = Math.max(before.time - clock.time, Math.abs(clock.logAheadMs - before.logAheadMs));
    if (changeMs < LOG_AHEAD_MS_MIN) return;
    const { from = this.#takenUntil, until = 0 } = this.clockChange ?? {};
    this.clockChange = { from: Math.min(from, clock.time), until: Math.max(until, before.time, clock.time) };
    progress.time = Math.min(progress.time, clock.time);
    this.#changedUntil = Math.min(this.#changedUntil, clock.time);
  }

  /** Returns the entries that were read since the last call. */
  take(): Segment {
    const parts = this.#progress.map(({ after, position, entries }) => ({
      after,
      through: position.index,
      entries: Buffer.concat(entries),
    }));
    for (const progress of this.#progress)
      Object.assign(progress, { after: progress.position.index, entries: [] });
    this.#bytes = 0;
    this.clockChange = null;
    this.#takenUntil = minOf(this.#progress.map(({ time }) => time));
    const entryTimes = this.#progress.map(({ position }) => position.entryTime);
    const stamps = entryTimes.some((time) => time > 0) ? { entryTimes } : {};
    const splits = { ...splitMarkOf(this.map), ...(this.#children > 0 && { children: this.#children }) };
    this.#children = 0;
    const contents = {
      hasRecords: true,
      ...(!this.#lacksAdds && { hasAdds: true }),
    };
    this.#lacksAdds = false;
    return {
      previous: null,
      until: this.#takenUntil,
      parts,
      logAheadMs: leadsOf(this.#progress),
      ...stamps,
      ...splits,
      ...contents,
    };
  }
}

/** Returns how far the logs are ahead of the cluster's time, by partition, without those that are not. */
function leadsOf(partitions: readonly { readonly clock: LeaderClock | null }[]): Record<number, number> {
  return Object.fromEntries(
    partitions.flatMap(({ clock }, partition) => (clock?.logAheadMs ? [[partition, clock.logAheadMs]] : [])),
  );
}
