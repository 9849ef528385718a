/**
 * Finds timestamps in the archive that are certainly too late, and would make a restore leave out changes. They come
 * from a leader whose clock was ahead without a majority to correct it, or from a version before 0.3.0, which neither
 * corrected nor recorded a wrong clock. ../files/clock-changes.ts covers the clock changes that were recorded.
 */
import { RingkeepError } from '../../common/errors.ts';
import { BACKUP_FILE_BYTES, CLOCK_DIFFERENCE_ERROR_MS } from '../../common/limits.ts';
import { DamagedFileError, decodeSegment, orDamage, type Repository, type Segment } from '../files/index.ts';
import type { RestorePoint } from './point.ts';

/** A segment's `until` is close to the time of its writing if it and this many before it show no backlog. */
const STEADY_SEGMENTS = 2;

function isFull({ parts }: Segment): boolean {
  return parts.reduce((sum, { entries }) => sum + entries.length, 0) >= BACKUP_FILE_BYTES;
}

/** Checks the places at which a restore stops reading the archive. */
export class TimestampCheck {
  readonly #repository: Repository;
  readonly #point: RestorePoint;

  constructor(repository: Repository, point: RestorePoint) {
    this.#repository = repository;
    this.#point = point;
  }

  /**
   * Checks the segment `name`. `timestamp` is the latest of those entries in it that are the first to be left out in
   * their partitions, or 0. `readUntil` is the time up to which the segments before it are complete.
   * @throws RingkeepError INVALID_ARGUMENT if the point's moment cannot be told from the timestamps
   */
  async check(name: string, segment: Segment, timestamp: number, readUntil: number): Promise<void> {
    if (readUntil >= this.#point.until) return;
    const isWrong =
      this.#hasStoodStill(name, segment) || (await this.#wasStoredBefore(name, segment, timestamp));
    if (!isWrong) return;
    const [moment, earlier, stamp] = [this.#point.until, readUntil, Math.max(timestamp, segment.until)].map(
      (time) => new Date(time).toISOString(),
    );
    throw new RingkeepError(
      'INVALID_ARGUMENT',
      `${moment} cannot be restored: a node's clock was ahead, and has stamped earlier changes with ${stamp}; ` +
        `the nearest earlier moment is --until ${earlier}; or choose a backup with --backup, or omit --until to restore the latest state`,
    );
  }

  #after(name: string): RestorePoint['segments'] {
    return this.#point.segments.filter((other) => other.name > name);
  }

  /** Returns whether an earlier version's archive leaps over the moment, and then stays at the same time. */
  #hasStoodStill(name: string, { until, logAheadMs }: Segment): boolean {
    if (logAheadMs !== undefined || until - this.#point.until <= CLOCK_DIFFERENCE_ERROR_MS) return false;
    return this.#after(name)[STEADY_SEGMENTS]?.until === until;
  }

  /** Returns whether later segments show that this one was stored long before `timestamp`. */
  async #wasStoredBefore(name: string, segment: Segment, timestamp: number): Promise<boolean> {
    const limit = timestamp - CLOCK_DIFFERENCE_ERROR_MS;
    let { until } = segment;
    let steady = 0;
    for (const next of until < limit ? this.#after(name) : []) {
      if (next.until >= limit) return false;
      // `until` stays behind while a partition cannot be read, and while the service works off a backlog.
      const read =
        next.until > until ? await orDamage(this.#repository.read(next.name, decodeSegment)) : null;
      steady = read === null || read instanceof DamagedFileError || isFull(read) ? 0 : steady + 1;
      if (steady === STEADY_SEGMENTS) return true;
      until = next.until;
    }
    return false;
  }
}
