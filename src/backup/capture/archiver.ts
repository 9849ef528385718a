/**
 * Appends the cluster's changes to the archive of a target. It continues the newest chain of segments, and begins a
 * new one if the nodes no longer have the changes that follow it.
 * INVARIANT: a segment is stored before the nodes are told that they may discard its entries.
 * INVARIANT: at most one segment is kept in memory. While the target fails, the nodes keep the rest.
 */
import { randomBytes } from 'node:crypto';
import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import {
  DamagedFileError,
  decodeSegment,
  encodeSegment,
  listSegments,
  nameClockChange,
  nameSegment,
  orDamage,
  type Period,
  type Repository,
  type SegmentName,
} from '../files/index.ts';
import { pause } from '../pacing/index.ts';
import type { ClusterReader, RequestOptions } from './cluster-reader.ts';
import { HistoryLostError, LogFollower, leadsOf } from './log-follower.ts';

/** How long a segment waits for the settings, which cannot be read while there is no controller. */
const SETTINGS_WAIT_MS = 500;
/** The pause before a new chain begins, because whatever has ended the last one may end it too. */
const NEW_CHAIN_PAUSE_MS = 250;

/** The options of an `Archiver`. */
export interface ArchiverOptions extends RequestOptions {
  /** The id of the target, for which the nodes keep their logs. */
  readonly targetId: string;
  /** How often a segment is stored, in ms. */
  readonly intervalMs: number;
  readSettings(): Promise<unknown>;
  /** Is called when no moment after `until` can be restored before the next backup. */
  onHistoryLost(reason: string, until: number): void;
  /** Is called when a change of the cluster's clock has made the moments of a period uncertain. */
  onClockChanged?(period: Period): void;
}

/** A segment that has been encoded and is not yet stored, with the clock change that must be recorded before it. */
interface PendingSegment {
  readonly name: SegmentName;
  readonly bytes: Buffer;
  readonly until: number;
  readonly clockChange: Period | null;
}

function randomId(): string {
  return randomBytes(4).toString('hex');
}

/** Writes the archive of one target. */
export class Archiver {
  readonly #reader: ClusterReader;
  readonly #repository: Repository;
  readonly #options: ArchiverOptions;
  readonly #writer = randomId();
  #follower: LogFollower | null = null;
  /** The segment that is being stored. After a failure, it is stored again under the same name. */
  #pending: PendingSegment | null = null;
  #storedAt = Number.NEGATIVE_INFINITY;
  /** The settings in the newest segment that has any, as JSON. */
  #settings = '';
  #reading: Promise<{ settings: unknown } | { error: unknown }> | null = null;
  #settingsProblem: RingkeepError | null = null;
  /** Why the newest stored segment cannot be continued. A poll has shown it for the segment `last`. */
  #loss: HistoryLostError | null = null;
  /** The newest stored segment of this process's chain. Null before the first step. */
  last: SegmentName | null = null;
  /** The cluster's time up to which that segment is complete. */
  until = 0;

  constructor(reader: ClusterReader, repository: Repository, options: ArchiverOptions) {
    this.#reader = reader;
    this.#repository = repository;
    this.#options = options;
  }

  /** The cluster's time in Unix ms, or null while it is unknown. */
  get clusterTime(): number | null {
    return this.#follower?.clusterTime ?? null;
  }

  /** What has kept the last step from reading a partition or the settings. */
  get problem(): RingkeepError | null {
    return this.#follower?.problem ?? this.#settingsProblem;
  }

  /**
   * Reads the new changes, and stores them if a segment is due. Resolves with the ms to wait before the next step.
   * Rejects with the errors of the target and the cluster, after which a later step goes on without a gap.
   */
  async step(): Promise<number> {
    const { signal, intervalMs } = this.#options;
    this.#follower ??= await this.#open();
    const follower = this.#follower;
    await this.#storePending();
    try {
      await follower.poll(signal, intervalMs / 10);
    } catch (error) {
      if (!(error instanceof HistoryLostError)) throw error;
      // What the other partitions have returned is still worth keeping.
      await this.#store(follower);
      this.#loss = error;
      this.#follower = null;
      return NEW_CHAIN_PAUSE_MS;
    }
    if (follower.isFull || performance.now() - this.#storedAt >= intervalMs) await this.#store(follower);
    return Math.min(follower.pauseMs, this.#storedAt + intervalMs - performance.now());
  }

  /** Stores what has been read and not yet stored. */
  async flush(): Promise<void> {
    await this.#storePending();
    if (this.#follower !== null) await this.#store(this.#follower, false);
  }

  /** Continues after the newest segment, which another service may have written, or begins a new chain. */
  async #open(): Promise<LogFollower> {
    const { targetId, onHistoryLost } = this.#options;
    const newest = (await listSegments(this.#repository.target)).at(-1);
    let loss: RingkeepError | null = newest?.name === this.last?.name ? this.#loss : null;
    if (newest !== undefined && loss === null) {
      const segment = await orDamage(this.#repository.read(newest.name, decodeSegment));
      if (segment instanceof DamagedFileError) loss = segment;
      else {
        this.last = newest;
        this.until = segment.until;
        this.#loss = null;
        return new LogFollower(
          this.#reader,
          segment.parts.map(({ through }) => through),
          segment,
          targetId,
        );
      }
    }
    const ends = await this.#reader.logEnds(this.#options);
    if (newest !== undefined && loss !== null) onHistoryLost(messageWithoutCode(loss), newest.until);
    // The new chain must sort after the old one, even if a leader's clock is behind.
    const until = Math.max(Math.min(...ends.map(({ time }) => time)), (newest?.until ?? 0) + 1);
    const follower = new LogFollower(
      this.#reader,
      ends.map(({ index }) => index),
      { until, logAheadMs: leadsOf(ends) },
      targetId,
    );
    const name = nameSegment(until, 1, randomId(), this.#writer);
    this.#pending = { name, bytes: encodeSegment(follower.take()), until, clockChange: null };
    this.last = null;
    this.#loss = null;
    this.#settings = '';
    return follower;
  }

  /** Stores a segment, with the settings if they have changed. The changes are stored even if the settings cannot be read. */
  async #store(follower: LogFollower, withSettings = true): Promise<void> {
    const { name: previous, until: namedUntil, sequence, chain } = this.last!;
    const { clockChange } = follower;
    const segment = follower.take();
    const { until } = segment;
    if (clockChange !== null) this.#options.onClockChanged?.(clockChange);
    this.#storedAt = performance.now();
    const settings = withSettings ? await this.#changedSettings() : undefined;
    const name = nameSegment(Math.max(until, namedUntil), sequence + 1, chain, this.#writer);
    this.#pending = { name, bytes: encodeSegment({ ...segment, previous, settings }), until, clockChange };
    await this.#storePending();
  }

  /** Resolves with the settings if they have changed. If reading them is slow, a later segment gets them. */
  async #changedSettings(): Promise<unknown> {
    this.#reading ??= this.#options.readSettings().then(
      (settings) => ({ settings }),
      (error: unknown) => ({ error }),
    );
    const result = await Promise.race([this.#reading, pause(SETTINGS_WAIT_MS, undefined)]);
    if (result === undefined) return undefined;
    this.#reading = null;
    if ('error' in result) {
      if (!(result.error instanceof RingkeepError)) throw result.error;
      this.#settingsProblem = result.error;
      return undefined;
    }
    this.#settingsProblem = null;
    const before = this.#settings;
    this.#settings = JSON.stringify(result.settings);
    return this.#settings === before ? undefined : result.settings;
  }

  async #storePending(): Promise<void> {
    if (this.#pending === null) return;
    const { name, bytes, until, clockChange } = this.#pending;
    if (clockChange !== null) await this.#repository.writeJson(nameClockChange(clockChange), {});
    await this.#repository.write(name.name, bytes);
    this.last = name;
    this.until = until;
    this.#pending = null;
  }
}
