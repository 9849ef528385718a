/** Times a node's WAL fsyncs, at no cost per record. A `time` is one of the node's `RunningClock`, and `now` is monotonic. */
import { SLOW_FSYNC_MS } from '../../../common/limits.ts';
import type { NodeCondition } from '../../../wire/protocol/index.ts';
import type { RunningClock } from './running-clock.ts';
import { Rate, Window } from './windows.ts';

/** A disk whose speed is in question gets a probe after this long without a write. */
const PROBE_AFTER_MS = 400;
/** A disk that was slow is probed until this long after its last real write, which is enough for a verdict. */
const PROBE_FOR_MS = 8_000;

/** Measures one node's disk. */
export class DiskMeter {
  readonly #clock: RunningClock;
  #fsyncs = new Window();
  readonly #bytes = new Rate();
  /** When the fsync in progress began. Null while everything is durable. */
  #waitingSince: number | null = null;
  /** The same moment on the monotonic clock. */
  #startedAt = 0;
  #idleSince = 0;
  #isProbing = false;
  #lastWriteAt = 0;
  #fsyncMs = 0;

  constructor(clock: RunningClock) {
    this.#clock = clock;
  }

  /** Notes that a record was appended while all earlier ones were durable. */
  onBusy(now: number): void {
    this.#waitingSince = this.#clock.read(now);
    this.#startedAt = now;
  }

  /** Notes that an fsync has returned. `hasMore` says whether later records wait for the next one. */
  onDurable(now: number, hasMore: boolean): void {
    if (this.#waitingSince === null) return;
    const time = this.#clock.read(now);
    const tookMs = time - this.#waitingSince;
    // A slow fsync delays more writes than a fast one, in proportion to its duration.
    this.#fsyncs.add(tookMs, Math.max(tookMs, 0.01));
    this.#waitingSince = hasMore ? time : null;
    this.#startedAt = now;
    this.#idleSince = time;
    if (!this.#isProbing) this.#lastWriteAt = time;
    this.#isProbing = false;
  }

  /** Discards the wait so far, because waiting for disk space says nothing about the disk's speed. */
  onFull(now: number): void {
    if (this.#waitingSince !== null) this.onBusy(now);
  }

  /** Returns whether the disk has been slow with real writes, so recently that a verdict may still be open. */
  wasSlow(time: number): boolean {
    return this.#fsyncMs >= SLOW_FSYNC_MS && time - this.#lastWriteAt < PROBE_FOR_MS;
  }

  /** Returns whether the disk has been idle long enough for a probe. If so, the caller must write one. */
  takeProbe(time: number): boolean {
    if (this.#waitingSince !== null || time - this.#idleSince < PROBE_AFTER_MS) return false;
    this.#isProbing = true;
    return true;
  }

  /** Forgets the last figure, which would otherwise keep the node avoided, and so without replicas, for good. */
  onProbeImpossible(): void {
    this.#isProbing = false;
    this.#fsyncs = new Window();
  }

  sample(
    now: number,
    elapsedMs: number,
    appendedBytes: number,
  ): Pick<NodeCondition, 'fsyncMs' | 'stalledMs' | 'stallPausesMs' | 'walBytesPerSecond'> {
    this.#fsyncMs = Math.round(this.#fsyncs.advance());
    const time = this.#clock.read(now);
    const stalledMs = time - (this.#waitingSince ?? time);
    const waitedMs = this.#waitingSince === null ? 0 : this.#clock.waited(this.#startedAt, now);
    return {
      fsyncMs: this.#fsyncMs,
      stalledMs: Math.round(stalledMs),
      stallPausesMs: Math.round(Math.max(0, waitedMs - stalledMs)),
      walBytesPerSecond: this.#bytes.advance(appendedBytes, elapsedMs),
    };
  }
}
