/**
 * Schedules the reads by which the watchers of one log catch up. One read serves all watchers from its start onward, so a
 * *sweep* over the log costs the same for one watch as for thousands. Watchers are divided into *lanes* by how far they are
 * behind, and each lane has one read in flight.
 * INVARIANT: a watcher never waits for a sweep that is much longer than its own way to the end of the log.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { runDetached } from '../engine/index.ts';
import { firstRequestOf } from './interest.ts';
import type { Watcher } from './watcher.ts';

/** The first lane is for watchers that lack at most this many entries. Each further lane reaches this factor further. */
const NEAR_ENTRIES = 1_024;
const LANE_FACTOR = 32;
/**
 * The lane for the first read of resumed watches. After a restart, they arrive one after the other and all need the same
 * entries. The lane therefore pauses after a read for a multiple of its duration, so that the next one serves more of them.
 */
const RESUMED_LANE = -1;
const RESUMED_PAUSE_FACTOR = 3;
const RESUMED_PAUSE_MS_MAX = 1_000;

/** The reader of the log, as the lanes see it. */
export interface SweptLog {
  /** The end of the log, by the latest reply. */
  readonly end: number;
  /** True before the first reply, and from a failed request until the next one. A read then has only one range, which is cheap to repeat. */
  readonly isDoubted: boolean;
  /** Reads from the position of the first watcher, and queues those again that need more. Resolves with the index reached. */
  read(watchers: readonly Watcher[]): Promise<number>;
  pause(ms: number): Promise<void>;
}

function earliestOf(watchers: ReadonlySet<Watcher>): Watcher {
  return watchers.values().reduce((one, other) => (other.index < one.index ? other : one));
}

/** Returns the watchers that a sweep has not passed, in the order of their positions. If it has passed all, the next one begins. */
function sweepOf(watchers: ReadonlySet<Watcher>, reached: number): Watcher[] {
  const sorted = [...watchers].sort((one, other) => one.index - other.index);
  return sorted.slice(
    Math.max(
      0,
      sorted.findIndex(({ index }) => index >= reached),
    ),
  );
}

/** The queued watchers of one log. */
export class CatchUp {
  readonly #log: SweptLog;
  /** The lanes that are running. */
  readonly #lanes = new Map<number, Set<Watcher>>();

  constructor(log: SweptLog) {
    this.#log = log;
  }

  /** Queues a watcher for a read. */
  add(watcher: Watcher): void {
    const behind = (this.#log.end - watcher.index) / NEAR_ENTRIES;
    const far = behind > 1 ? Math.ceil(Math.log(behind) / Math.log(LANE_FACTOR)) : 0;
    const lane = watcher.isResumed ? RESUMED_LANE : far;
    (this.#lanes.get(lane) ?? this.#start(lane)).add(watcher);
  }

  #start(lane: number): Set<Watcher> {
    const queued = new Set<Watcher>();
    this.#lanes.set(lane, queued);
    void runDetached(() => this.#run(lane, queued));
    return queued;
  }

  /** Yields the watchers that wait for a read. */
  *queued(): Generator<Watcher> {
    for (const lane of this.#lanes.values()) yield* lane;
  }

  /** Removes a watcher, if it waits for a read. */
  delete(watcher: Watcher): void {
    for (const lane of this.#lanes.values()) lane.delete(watcher);
  }

  async #run(lane: number, queued: Set<Watcher>): Promise<void> {
    let reached = 0;
    // Watchers that have just got changes return within the turn, and so stay in their sweep.
    for (await nextTurn(); queued.size > 0; await nextTurn()) {
      // In the first lanes, one read is usually the whole sweep.
      const ahead = this.#log.isDoubted ? [earliestOf(queued)] : sweepOf(queued, lane > 0 ? reached : 0);
      const watchers = firstRequestOf(ahead);
      const isLast = watchers.length === queued.size;
      for (const watcher of watchers) queued.delete(watcher);
      const startedAt = performance.now();
      reached = await this.#log.read(watchers);
      if (lane !== RESUMED_LANE || !isLast) continue;
      await this.#log.pause(
        Math.min(RESUMED_PAUSE_MS_MAX, RESUMED_PAUSE_FACTOR * (performance.now() - startedAt)),
      );
    }
    this.#lanes.delete(lane);
  }
}
