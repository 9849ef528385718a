/**
 * Holds the requests that wait for a lock or a reservation of one partition. The waiters of one blocker resume
 * in arrival order.
 * A waiter that needs several keys, or a key that transactions only read, could wait forever while locks
 * overlap. After `OVERDUE_MS` it therefore gets priority on its keys, which then take no new lock or reservation.
 */

import { LOCK_WAITERS_MAX } from '../../../common/limits.ts';
import type { Host } from '../host/index.ts';
import { type Footprint, FootprintIndex } from '../state/index.ts';

const OVERDUE_MS = 20;

/** The footprint of a waiter that never gets priority on any key. */
export const NO_FOOTPRINT: Footprint = { writes: [], reads: [], ranges: [] };

/** Why a waiter stops waiting although its blocker remains. */
export type GiveUpReason = 'timeout' | 'limit' | 'leaderChange';

/** A request that waits. Exactly one of its two callbacks is called, unless it is no longer wanted. */
export interface LockWaiter {
  /** The lock or reservation for which the request waits. Blockers are compared by identity. */
  readonly blocker: object;
  /** The keys on which the request gets priority once it is overdue. */
  readonly footprint: Footprint;
  /** When the request first waited, and when it gives up, in ms on the core's clock. */
  readonly since: number;
  readonly deadline: number;
  isWanted(): boolean;
  resume(): void;
  giveUp(reason: GiveUpReason): void;
}

/** The waiting requests of one leadership. */
export class LockWaiters {
  readonly #host: Host;
  readonly #byBlocker = new Map<object, LockWaiter[]>();
  readonly #overdue = new Set<LockWaiter>();
  /** The footprints of the overdue waiters, which have priority. */
  readonly footprints = new FootprintIndex<LockWaiter>();
  size = 0;
  /** The number of priorities that have ended so far. */
  endedPriorities = 0;

  constructor(host: Host) {
    this.#host = host;
  }

  add(waiter: LockWaiter): void {
    if (this.size >= LOCK_WAITERS_MAX) return waiter.giveUp('limit');
    this.size++;
    const waiters = this.#byBlocker.get(waiter.blocker);
    if (waiters === undefined) this.#byBlocker.set(waiter.blocker, [waiter]);
    else waiters.push(waiter);
    this.#prioritizeIfOverdue(waiter);
  }

  #prioritizeIfOverdue(waiter: LockWaiter): void {
    if (
      this.#host.now - waiter.since < OVERDUE_MS ||
      waiter.footprint === NO_FOOTPRINT ||
      this.#overdue.has(waiter)
    )
      return;
    this.#overdue.add(waiter);
    this.footprints.add(waiter);
  }

  #forget(waiter: LockWaiter): void {
    this.size--;
    if (!this.#overdue.delete(waiter)) return;
    this.footprints.delete(waiter);
    this.endedPriorities++;
  }

  /** Resumes the waiters of a blocker that has ended. Each keeps its priority until it is its turn. */
  wake(blocker: object): void {
    const waiters = this.#byBlocker.get(blocker);
    if (waiters === undefined) return;
    this.#byBlocker.delete(blocker);
    for (const waiter of waiters) {
      this.#forget(waiter);
      if (waiter.isWanted()) waiter.resume();
    }
  }

  /** Gives priority to the waiters that have become overdue, and ends those that have timed out. */
  tick(): void {
    for (const waiter of this.#remove((each) => each.deadline <= this.#host.now || !each.isWanted()))
      if (waiter.isWanted()) waiter.giveUp('timeout');
    for (const waiters of this.#byBlocker.values())
      for (const waiter of waiters) this.#prioritizeIfOverdue(waiter);
  }

  /** Ends all waiters, because the leader is about to change or has changed. */
  end(): void {
    for (const waiter of this.#remove(() => true)) if (waiter.isWanted()) waiter.giveUp('leaderChange');
  }

  #remove(matches: (waiter: LockWaiter) => boolean): LockWaiter[] {
    const removed: LockWaiter[] = [];
    for (const [blocker, waiters] of this.#byBlocker) {
      const kept: LockWaiter[] = [];
      for (const waiter of waiters) (matches(waiter) ? removed : kept).push(waiter);
      if (kept.length === 0) this.#byBlocker.delete(blocker);
      else this.#byBlocker.set(blocker, kept);
    }
    for (const waiter of removed) this.#forget(waiter);
    return removed;
  }
}
