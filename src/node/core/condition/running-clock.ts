/**
 * Separates the time in which a node's event loop runs from its pauses, by the gaps between its ticks. Disks and
 * links are timed with this clock, so that a node that is starved or busy does not blame them.
 * INVARIANT: the clock never runs backwards, and never faster than the monotonic clock.
 */
import { SLOW_TICK_MS, TICK_MS } from '../../../common/ticks.ts';
import { Window } from './windows.ts';

/** Timers fire a little late on any machine. A tick counts as delayed by a pause only beyond this. */
const TICK_SLACK_MS = TICK_MS;

/** The time for which one node has run, in ms. */
export class RunningClock {
  /** The length of the pause in which a random moment falls, which is 0 for a moment outside any pause. */
  readonly pauses = new Window();
  #tickedAt: number | null = null;
  #runningAtTick = 0;
  /** The longest time until the next tick that is not a pause. */
  #gapMsMax = TICK_MS + TICK_SLACK_MS;

  /** Returns the running time at the monotonic time `now`. */
  read(now: number): number {
    return this.#runningAtTick + Math.min(now - (this.#tickedAt ?? now), this.#gapMsMax);
  }

  tick(now: number): void {
    const gapMs = now - (this.#tickedAt ?? now);
    const pauseMs = Math.max(0, gapMs - this.#gapMsMax);
    this.pauses.add(pauseMs, pauseMs);
    this.pauses.add(0, gapMs - pauseMs);
    this.#runningAtTick = this.read(now);
    this.#tickedAt = now;
    this.#gapMsMax = TICK_MS + TICK_SLACK_MS;
  }

  /** Notes that the node is quiescent, so that its next tick may be a slow one. */
  expectSlowTick(): void {
    this.#gapMsMax = SLOW_TICK_MS + TICK_SLACK_MS;
  }
}
