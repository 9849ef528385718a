/** Token buckets. Times are monotonic ms. */

/** It may go into debt, so that a piece which is larger than all that it holds gets through too, and is paid for afterwards. */
export class TokenBucket {
  readonly perSecond: number;
  readonly burst: number;
  #tokens: number;
  #filledAt: number;

  constructor(perSecond: number, burst: number, now: number) {
    this.perSecond = perSecond;
    this.burst = burst;
    this.#tokens = burst;
    this.#filledAt = now;
  }

  /** Returns how long it takes until it holds so many; 0: it does. */
  waitMs(tokens: number, now: number): number {
    this.#tokens = Math.min(this.burst, this.#tokens + ((now - this.#filledAt) * this.perSecond) / 1_000);
    this.#filledAt = now;
    return Math.max(0, ((tokens - this.#tokens) * 1_000) / this.perSecond);
  }

  /** A negative number gives tokens back. */
  take(tokens: number, now: number): void {
    this.waitMs(0, now);
    this.#tokens -= tokens;
  }
}

const NAMES_MAX = 16_384;

/** Returns what is kept under a name, made if need be. Beyond a bound the oldest is forgotten, since strangers choose the names. */
export function getOrCreate<T>(cache: Map<string, T>, name: string, make: () => T): T {
  let value = cache.get(name);
  if (value !== undefined) return value;
  if (cache.size >= NAMES_MAX) cache.delete(cache.keys().next().value!);
  value = make();
  cache.set(name, value);
  return value;
}
