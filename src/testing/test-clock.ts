/** The time of one cluster and of its clients' leases: real time, plus what a test has let pass. */
import { type LeaseClock, processLeaseClock, testClocks } from '../client/features/index.ts';

interface Timer {
  readonly at: number;
  readonly run: () => void | Promise<void>;
}

export class TestClock implements LeaseClock {
  leaps = 0;
  /** What timers have begun and not ended: renewals. */
  runningCallbacks = 0;
  #offsetMs = 0;
  /** With what cancels the real timer of each. */
  readonly #timers = new Map<Timer, () => void>();

  /** Ms since 1970. */
  readonly wall = (): number => Date.now() + this.#offsetMs;

  now(): number {
    return performance.now() + this.#offsetMs;
  }

  after(ms: number, run: Timer['run']): () => void {
    const timer = { at: this.now() + ms, run };
    this.#schedule(timer);
    return () => this.#cancel(timer);
  }

  /** Clients of this address go by it from now on. */
  register(address: string): void {
    testClocks().set(address, this).set(address.replace('127.0.0.1', 'localhost'), this);
  }

  /** Moves on, and runs what is due then. */
  advance(ms: number): void {
    this.#offsetMs += ms;
    this.leaps++;
    this.#runUntil(this.now());
  }

  /** Leases that are still held are lost. */
  endLeases(): void {
    this.#runUntil(Number.POSITIVE_INFINITY);
  }

  close(): void {
    for (const [address, clock] of testClocks()) if (clock === this) testClocks().delete(address);
    this.endLeases();
  }

  /** The latest first: a lease that has ended is not renewed. */
  #runUntil(time: number): void {
    for (const timer of [...this.#timers.keys()].sort((a, b) => b.at - a.at)) {
      if (!this.#cancel(timer)) continue;
      if (timer.at <= time) void this.#run(timer);
      else this.#schedule(timer);
    }
  }

  #schedule(timer: Timer): void {
    this.#timers.set(
      timer,
      processLeaseClock.after(timer.at - this.now(), () => this.#run(timer)),
    );
  }

  #cancel(timer: Timer): boolean {
    this.#timers.get(timer)?.();
    return this.#timers.delete(timer);
  }

  async #run(timer: Timer): Promise<void> {
    this.#timers.delete(timer);
    this.runningCallbacks++;
    await Promise.resolve(timer.run()).finally(() => this.runningCallbacks--);
  }
}
