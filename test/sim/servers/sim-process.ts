/**
 * One process of a router, as its controller and its election see it: a monotonic clock that may run slow,
 * timers on that clock, and pauses.
 * INVARIANT: a paused process runs nothing, and runs all missed events when it resumes; an ended process
 * never runs again.
 */
import { runGuarded } from '../sim-clock.ts';
import type { World } from '../world.ts';

/** A timer is due within this, ms: sums of times are not exact. */
const DUE_MS = 0.01;

export class SimProcess {
  readonly id: string;
  paused = false;
  private readonly world: World;
  private readonly startedAt: number;
  private readonly inbox: (() => void)[] = [];
  private ended = false;
  private rate = 1;
  /** The last change of the rate: when it was, and how far the clock was behind then. */
  private changed: { readonly at: number; readonly lagMs: number } | null = null;

  constructor(world: World, id: string) {
    this.world = world;
    this.id = id;
    this.startedAt = world.now;
  }

  /** Ms since the start, by its own clock. */
  now(): number {
    return this.world.now - this.startedAt - this.lagMs();
  }

  /** Lets its clock go so many ms in a true one. */
  setRate(rate: number): void {
    if (rate === this.rate) return;
    this.changed = { at: this.world.now, lagMs: this.lagMs() };
    this.rate = rate;
  }

  /** Whether its clock has been true for so long. */
  hasTrueClock(forMs: number): boolean {
    return this.changed === null || (this.rate === 1 && this.world.now - this.changed.at >= forMs);
  }

  /** Runs something in the process: at once, or when it wakes. */
  enter(run: () => void): void {
    if (this.ended) return;
    if (this.paused) this.inbox.push(run);
    else runGuarded(this.world, this.id, run);
  }

  /** Runs something later by its own clock. The function that it returns prevents that. */
  after(delayMs: number, run: () => void): () => void {
    const dueAt = this.now() + delayMs;
    let isActive = true;
    const check = (): void => {
      if (this.ended || !isActive) return;
      const leftMs = dueAt - this.now();
      if (leftMs > DUE_MS) this.world.schedule(Math.max(1, leftMs), check);
      else this.enter(() => isActive && run());
    };
    this.world.schedule(delayMs, check);
    return () => {
      isActive = false;
    };
  }

  resume(): void {
    this.paused = false;
    for (const run of this.inbox.splice(0)) this.enter(run);
  }

  end(): void {
    this.ended = true;
  }

  private lagMs(): number {
    const { changed, world, rate } = this;
    return changed === null ? 0 : changed.lagMs + (world.now - changed.at) * (1 - rate);
  }
}
