/** The time of one cluster and of its clients' leases: real time, plus what a test has let pass. */
import { type LeaseClock, processLeaseClock, steeredClocks } from '../client/features/index.ts';

interface Timer {
  readonly at: number;
  readonly run: () => void | Promise<void>;
}

export class SteeredClock implements LeaseClock {
  leaps = 0;
  /** What timers have begun and not ended: renewals. */
  underWay = 0;
  #aheadMs = 0;
  /** With what cancels the real timer of each. */
  readonly #timers = new Map<Timer, () => void>();

  /** Ms since 1970. */
  readonly wall = (): number => Date.now() + this.#aheadMs;

  now(): number {
    return performance.now() + this.#aheadMs;
  }

  after(ms: number, run: Timer['run']): () => void {
    const timer = { at: this.now() + ms, run };
    this.#set(timer);
    return () => this.#cancel(timer);
  }

  /** Clients of this address go by it from now on. */
  steer(address: string): void {
    steeredClocks().set(address, this).set(address.replace('127.0.0.1', 'localhost'), this);
  }

  /** Moves on, and runs what is due then. */
  leap(ms: number): void {
    this.#aheadMs += ms;
    this.leaps++;
    this.#runUntil(this.now());
  }

  /** Leases that are still held are lost. */
  endLeases(): void {
    this.#runUntil(Number.POSITIVE_INFINITY);
  }

  close(): void {
    for (const [address, clock] of steeredClocks()) if (clock === this) steeredClocks().delete(address);
    this.endLeases();
  }

  /** The latest first: a lease that has ended is not renewed. */
  #runUntil(time: number): void {
    for (const timer of [...this.#timers.keys()].sort((a, b) => b.at - a.at)) {
      if (!this.#cancel(timer)) continue;
      if (timer.at <= time) void this.#run(timer);
      else this.#set(timer);
    }
  }

  #set(timer: Timer): void {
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
    this.underWay++;
    await Promise.resolve(timer.run()).finally(() => this.underWay--);
  }
}
