/**
 * Tells dead nodes from slow ones, from their heartbeats and control streams. Phi-accrual: how unlikely the present
 * silence is under the intervals seen so far. It decides nothing: the controller fails over, safety never depends on it.
 * INVARIANT: silence shorter than the floor never counts while the stream is up (event-loop stalls look like death); time
 * in which this detector itself was not ticked counts for nobody; every verdict has its reason.
 * Source: Hayashibara et al., The phi Accrual Failure Detector, SRDS 2004; phi with a logistic normal tail as in Akka.
 */
import { assert } from '../../../common/errors.ts';
import {
  FIRST_CONTACT_MS,
  HEARTBEAT_MS,
  PHI_THRESHOLD,
  SLOW_TICK_MS,
  SUSPECT_FLOOR_MS,
} from '../../../common/limits.ts';

const DETECTOR_DEFAULTS = {
  phiThreshold: PHI_THRESHOLD,
  /** Silence below this never counts while the stream is up. */
  floorMs: SUSPECT_FLOOR_MS,
  /** A closed stream that does not come back for this long is death. */
  disconnectMs: 200,
  /** A gap between ticks above this is our own stall. */
  stallMs: 150,
  /** A node that was never heard of is given this long. */
  firstContactMs: FIRST_CONTACT_MS,
  /** Intervals remembered per node. */
  window: 64,
};

/** Numbers of the detector; all times in ms. */
export type DetectorOptions = Readonly<typeof DETECTOR_DEFAULTS>;

/** What is thought of a node. `reason` is empty while alive. */
export interface Verdict {
  readonly alive: boolean;
  readonly reason: string;
  /** Suspicion at the time of the question; 0 right after a heartbeat. */
  readonly phi: number;
}

interface WatchedNode {
  connected: boolean;
  /** Null until the first sign of life. */
  lastSeenAt: number | null;
  watchedSince: number;
  disconnectedAt: number;
  /** A stall of ours fell into the present interval: it is no sample. */
  skipsSample: boolean;
  readonly intervals: number[];
}

/** Deviation is never taken below this share of a heartbeat: a very regular node is not suspected for one late beat. */
const DEVIATION_MIN_MS = HEARTBEAT_MS / 2;

/** A pulse that takes longer than this, ms, is late. */
const SLOW_TICK_MS_MAX = SLOW_TICK_MS + 50;

/** Watches nodes. Times are monotonic ms given by the caller. */
export class FailureDetector {
  readonly #options: DetectorOptions;
  readonly #nodes = new Map<string, WatchedNode>();
  #tickedAt: number | null = null;
  /** A longer gap before the next tick is a stall. */
  #gapMsMax: number;

  constructor(options: Partial<DetectorOptions> = {}) {
    this.#options = { ...DETECTOR_DEFAULTS, ...options };
    this.#gapMsMax = this.#options.stallMs;
    assert(this.#options.window >= 2, 'the detector window holds at least two intervals');
  }

  /** Starts to watch a node that has not been heard of; no effect on a watched one. */
  watch(now: number, node: string): void {
    if (this.#nodes.has(node)) return;
    this.#nodes.set(node, {
      connected: false,
      lastSeenAt: null,
      watchedSince: now,
      disconnectedAt: now,
      skipsSample: false,
      intervals: [],
    });
  }

  /** The node's control stream is up: a sign of life, and the start of a new rhythm. */
  connected(now: number, node: string): void {
    this.watch(now, node);
    const watched = this.#nodes.get(node)!;
    watched.connected = true;
    watched.lastSeenAt = now;
    watched.skipsSample = true;
  }

  /** The node's control stream is closed. */
  disconnected(now: number, node: string): void {
    const watched = this.#nodes.get(node);
    if (watched === undefined || !watched.connected) return;
    watched.connected = false;
    watched.disconnectedAt = now;
  }

  heartbeat(now: number, node: string): void {
    const watched = this.#nodes.get(node);
    if (watched === undefined || !watched.connected) return;
    const stalled = this.#tickedAt !== null && now - this.#tickedAt > this.#gapMsMax;
    if (watched.lastSeenAt !== null && !watched.skipsSample && !stalled) {
      // A long silence is kept at the floor: one stall must not blunt the detector for a whole window.
      watched.intervals.push(Math.min(now - watched.lastSeenAt, this.#options.floorMs));
      if (watched.intervals.length > this.#options.window) watched.intervals.shift();
    }
    watched.lastSeenAt = now;
    watched.skipsSample = stalled;
  }

  /** To be called regularly, a few times per heartbeat interval. Forgives everybody the time of our own stall. */
  tick(now: number): void {
    const gapMs = this.#tickedAt === null ? 0 : now - this.#tickedAt;
    this.#tickedAt = now;
    if (gapMs <= this.#gapMsMax) return;
    for (const watched of this.#nodes.values()) {
      watched.watchedSince = Math.min(now, watched.watchedSince + gapMs);
      watched.disconnectedAt = Math.min(now, watched.disconnectedAt + gapMs);
      if (watched.lastSeenAt !== null) watched.lastSeenAt = Math.min(now, watched.lastSeenAt + gapMs);
      watched.skipsSample = true;
    }
  }

  /** Says whether the next tick may be a pulse away; only while all nodes that are alive are fresh. */
  expectSlowTicks(areSlow: boolean): void {
    this.#gapMsMax = Math.max(this.#options.stallMs, areSlow ? SLOW_TICK_MS_MAX : 0);
  }

  /** Whether a node was heard of within a pulse: one more of silence leaves it below the floor. */
  isFresh(now: number, node: string): boolean {
    const watched = this.#nodes.get(node);
    const freshMs = Math.min(SLOW_TICK_MS_MAX, this.#options.floorMs - SLOW_TICK_MS_MAX);
    return watched?.connected === true && now - watched.lastSeenAt! <= freshMs;
  }

  /** Returns the verdict on a watched node. */
  verdict(now: number, node: string): Verdict {
    const watched = this.#nodes.get(node);
    assert(watched !== undefined, `node ${node} is watched`);
    const { floorMs, disconnectMs, firstContactMs, phiThreshold } = this.#options;
    if (watched.lastSeenAt === null) {
      const silenceMs = now - watched.watchedSince;
      if (silenceMs < firstContactMs) return { alive: true, reason: '', phi: 0 };
      return { alive: false, reason: `no contact for ${Math.round(silenceMs)} ms`, phi: phiThreshold };
    }
    const silenceMs = Math.max(0, now - watched.lastSeenAt);
    const phi = this.#phi(watched, silenceMs);
    if (!watched.connected) {
      const disconnectedMs = now - watched.disconnectedAt;
      if (disconnectedMs < disconnectMs) return { alive: true, reason: '', phi };
      return { alive: false, reason: `control stream closed for ${Math.round(disconnectedMs)} ms`, phi };
    }
    // One whose heartbeats come with the pulse may stall as long as one that is awake.
    const isQuiescent = (watched.intervals.at(-1) ?? 0) > (HEARTBEAT_MS + SLOW_TICK_MS) / 2;
    if (silenceMs < floorMs + (isQuiescent ? SLOW_TICK_MS - HEARTBEAT_MS : 0) || phi < phiThreshold)
      return { alive: true, reason: '', phi };
    return {
      alive: false,
      reason: `no heartbeat for ${Math.round(silenceMs)} ms, phi ${phi.toFixed(1)}`,
      phi,
    };
  }

  #phi(watched: WatchedNode, silenceMs: number): number {
    const samples = watched.intervals;
    const count = samples.length;
    const mean = count === 0 ? HEARTBEAT_MS : samples.reduce((sum, sample) => sum + sample, 0) / count;
    const variance = count === 0 ? 0 : samples.reduce((sum, sample) => sum + (sample - mean) ** 2, 0) / count;
    const deviation = Math.max(Math.sqrt(variance), DEVIATION_MIN_MS);
    const y = (silenceMs - mean) / deviation;
    const e = Math.exp(-y * (1.5976 + 0.070566 * y * y));
    const tail = y > 0 ? e / (1 + e) : 1 - 1 / (1 + e);
    // Beyond what a double can hold the suspicion is simply very high.
    return tail < 1e-300 ? 300 : Math.max(0, -Math.log10(tail));
  }
}
