/** Token buckets for rate limiting, and a bounded cache to keep them in. Times are monotonic milliseconds. */

/**
 * A token bucket whose balance may become negative, so that a request larger than the bucket's capacity can
 * pass and be paid for afterwards.
 */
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

  /** Returns the milliseconds until the bucket holds `tokens` tokens, or 0 if it already does. */
  waitMs(tokens: number, now: number): number {
    this.#tokens = Math.min(this.burst, this.#tokens + ((now - this.#filledAt) * this.perSecond) / 1_000);
    this.#filledAt = now;
    return Math.max(0, ((tokens - this.#tokens) * 1_000) / this.perSecond);
  }

  /** Removes tokens from the bucket. A negative number refunds tokens. */
  take(tokens: number, now: number): void {
    this.waitMs(0, now);
    this.#tokens -= tokens;
  }
}

const CACHE_ENTRIES_MAX = 16_384;

/**
 * Returns the cached value for `name`, creating it if necessary. The cache is bounded because untrusted
 * callers can choose the names; when it is full, its oldest entry is evicted.
 */
export function getOrCreate<T>(cache: Map<string, T>, name: string, make: () => T): T {
  let value = cache.get(name);
  if (value !== undefined) return value;
  if (cache.size >= CACHE_ENTRIES_MAX) cache.delete(cache.keys().next().value!);
  value = make();
  // A name that was cut from a header would keep the whole header in memory.
  cache.set(structuredClone(name), value);
  return value;
}

/**
 * Returns the rate limit key for a host: an IPv4 address itself, or the /64 prefix of an IPv6 address,
 * because one party controls a whole /64.
 */
export function networkOf(host: string): string {
  if (!host.includes(':') || host.includes('.')) return host;
  const [head = [], tail = []] = host.split('::').map((part) => (part === '' ? [] : part.split(':')));
  return [...head, ...Array(8 - head.length - tail.length).fill('0'), ...tail].slice(0, 4).join(':');
}
