/**
 * Follows the logs of all partitions, and collects their entries into segments.
 * INVARIANT: each segment begins in every partition exactly where the one before it ends.
 * INVARIANT: a partition that cannot be read delays no other, but `until` waits for it.
 */
import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import { BACKUP_FILE_BYTES, LOG_AHEAD_MS_MIN, SCAN_BYTES_MAX } from '../../common/limits.ts';
import type { LeaderClock } from '../../wire/protocol/index.ts';
import type { Period, Segment } from '../files/index.ts';
import { checkSignal, pause } from '../pacing/index.ts';
import { type ClusterReader, LOG_REQUESTS_AT_A_TIME } from './cluster-reader.ts';

/** How long one partition may delay a round. It is longer than a failover. */
const READ_TIMEOUT_MS = 3_000;
const POLL_INTERVAL_MS = 500;
/** Clusters with many partitions are polled less often, so that polling stays below 200 requests a second. */
const POLL_MS_PER_PARTITION = 5;

/** The error for a partition whose log no longer continues from the follower's position. */
export class HistoryLostError extends RingkeepError {
  constructor(partition: number, cause: RingkeepError) {
    const text = `partition ${partition} no longer has the changes that the backup needs (${messageWithoutCode(cause)})`;
    super('TOO_OLD', text, 'not_applied', { partition, cause });
  }
}

interface Position {
  /** The index at which the last segment ended. */
  after: number;
  through: number;
  time: number;
  /** The leader's clock at the last read. */
  clock: LeaderClock;
  /** The time of that clock minus `performance.now()`. Null if the last read did not report it, or there was none. */
  offsetMs: number | null;
  entries: Uint8Array[];
}

/** Returns how far the logs are ahead of the cluster's time, by partition, without those that are not. */
export function leadsOf(
  partitions: readonly { readonly clock: LeaderClock | null }[],
): Record<number, number> {
  return Object.fromEntries(
    partitions.flatMap(({ clock }, partition) => (clock?.logAheadMs ? [[partition, clock.logAheadMs]] : [])),
  );
}

/** Reads the logs from given indexes on. */
export class LogFollower {
  readonly #reader: ClusterReader;
  readonly #positions: Position[];
  readonly #archiveTarget: string;
  /** The partitions that the current round has not yet read to their end. */
  #waiting: number[] = [];
  /** True if a partition has had more than one page of entries in the current or the last poll. */
  #isBehind = false;
  /** When the last poll began, by `performance.now()`. */
  #polledAt = performance.now();
  #bytes = 0;
  /** The last error of the current or the last round. Null if it has reached every partition. */
  problem: RingkeepError | null = null;
  /** The moments that the clock changes since the last `take` have made uncertain. Null if there were none. */
  clockChange: Period | null = null;
  /** The `until` of the last segment. */
  #takenUntil: number;
  /** True if a reply since then has come from a version that neither corrects nor reports clocks. */
  #hasOldServer = false;

  /**
   * `start` describes the logs at `indexes`, as a segment that ends there would. With `archiveTarget`, the nodes keep their
   * logs from the end of the last segment on, so the caller must store each segment before it polls again.
   */
  constructor(
    reader: ClusterReader,
    indexes: readonly number[],
    start: Pick<Segment, 'until' | 'logAheadMs'>,
    archiveTarget = '',
  ) {
    const { until, logAheadMs = {} } = start;
    this.#reader = reader;
    this.#positions = indexes.map((index, partition) => ({
      ...{ after: index, through: index, time: until, entries: [], offsetMs: null },
      clock: { time: until, logAheadMs: logAheadMs[partition] ?? 0 },
    }));
    this.#takenUntil = until;
    this.#archiveTarget = archiveTarget;
  }

  /** True if the collected entries should be taken before the next poll. */
  get isFull(): boolean {
    return this.#bytes >= BACKUP_FILE_BYTES;
  }

  /** The time of the fastest leader's clock, in Unix ms. Null if no leader has reported its clock. */
  get clusterTime(): number | null {
    const offsets = this.#positions.flatMap(({ offsetMs }) => offsetMs ?? []);
    return offsets.length > 0 ? performance.now() + Math.max(...offsets) : null;
  }

  /** How long to wait before the next poll, in ms. */
  get pauseMs(): number {
    const intervalMs = Math.max(POLL_INTERVAL_MS, POLL_MS_PER_PARTITION * this.#positions.length);
    return this.#waiting.length > 0 ? 0 : Math.max(0, this.#polledAt + intervalMs - performance.now());
  }

  /** Returns whether every partition has been read up to its index in `indexes`. */
  hasReached(indexes: readonly number[]): boolean {
    return this.#positions.every(({ through }, partition) => through >= indexes[partition]!);
  }

  /**
   * Reads every partition to its end, or until the follower is full. It notes other errors in `problem`. Unless the
   * follower is behind, it spreads the partitions over `spreadMs`, because a burst of reads would delay the nodes' clients.
   * @throws HistoryLostError, or RingkeepError CANCELLED
   */
  async poll(signal: AbortSignal, spreadMs = 0): Promise<void> {
    const gapMs = this.#isBehind ? 0 : spreadMs / this.#positions.length;
    this.#isBehind = false;
    this.#polledAt = performance.now();
    let nextAt = this.#polledAt;
    // Under heavy writes some partition is always behind. The others must still be read again.
    this.#waiting = [...new Set([...this.#waiting, ...this.#reader.partitions])];
    this.problem = null;
    const work = async (): Promise<void> => {
      while (this.#waiting.length > 0 && !this.isFull && !signal.aborted) {
        const partition = this.#waiting.shift()!;
        if (!this.#isBehind) nextAt += gapMs;
        await pause(this.#isBehind ? 0 : nextAt - performance.now(), signal);
        await this.#read(partition, signal);
      }
    };
    const results = await Promise.allSettled(Array.from({ length: LOG_REQUESTS_AT_A_TIME }, work));
    checkSignal(signal);
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  async #read(partition: number, signal: AbortSignal): Promise<void> {
    const position = this.#positions[partition]!;
    const readers = Math.min(this.#positions.length, LOG_REQUESTS_AT_A_TIME);
    const bytesMax = Math.min(SCAN_BYTES_MAX, Math.ceil(BACKUP_FILE_BYTES / readers));
    const retention = { archiveTarget: this.#archiveTarget, archivedIndex: position.after };
    try {
      const { entries, index, time, more, clock } = await this.#reader.log(
        { partition, after: position.through, bytesMax, ...retention },
        { signal, timeoutMs: READ_TIMEOUT_MS },
      );
      // The copy lets go of the message, which may have carried the replies of other requests.
      if (entries.length > 0) position.entries.push(Buffer.from(entries));
      this.#bytes += entries.length;
      position.through = index;
      if (clock !== null) this.#noteClock(position, clock);
      position.offsetMs = clock && clock.time - performance.now();
      this.#hasOldServer ||= clock === null;
      position.time = Math.max(position.time, time);
      this.#isBehind ||= more;
      if (more) this.#waiting.push(partition);
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      // INVALID_ARGUMENT means that the log ends before the position, as after a rollback of the nodes' disks.
      if (error.code === 'TOO_OLD' || error.code === 'INVALID_ARGUMENT')
        throw new HistoryLostError(partition, error);
      this.problem = error;
    }
  }

  /** Notices a clock that has been set back, and a change of the lead by which the leader corrects its timestamps. */
  #noteClock(position: Position, clock: LeaderClock): void {
    const before = position.clock;
    position.clock = clock;
    const changeMs = Math.max(before.time - clock.time, Math.abs(clock.logAheadMs - before.logAheadMs));
    if (changeMs < LOG_AHEAD_MS_MIN) return;
    const { from = this.#takenUntil, until = 0 } = this.clockChange ?? {};
    this.clockChange = { from: Math.min(from, clock.time), until: Math.max(until, before.time, clock.time) };
    position.time = Math.min(position.time, clock.time);
  }

  /** Returns the entries that were read since the last call. */
  take(): Segment {
    const parts = this.#positions.map(({ after, through, entries }) => ({
      after,
      through,
      entries: Buffer.concat(entries),
    }));
    for (const position of this.#positions) Object.assign(position, { after: position.through, entries: [] });
    this.#bytes = 0;
    this.clockChange = null;
    this.#takenUntil = Math.min(...this.#positions.map(({ time }) => time));
    const leads = this.#hasOldServer ? {} : { logAheadMs: leadsOf(this.#positions) };
    this.#hasOldServer = false;
    return { previous: null, until: this.#takenUntil, parts, ...leads };
  }
}
