/**
 * Enforces the rate limits of users and keyspaces in one process. Each refused caller gets its own retry
 * time, later than those of callers refused before it, so that retries arrive at the allowed rate and not all
 * at once. Times are monotonic milliseconds.
 * INVARIANT: in any interval, a limit admits at most what its rate allows for that interval plus one second,
 * and one more request. The bytes of replies are charged only once their size is known, so concurrent reads
 * may exceed a byte limit.
 */
import { EVERY_USER, type Rate } from '../../access/policy/index.ts';
import { getOrCreate, TokenBucket } from '../../common/buckets.ts';
import { RingkeepError } from '../../common/errors.ts';

/**
 * Refused callers get staggered retry times, and this is the maximum delay that the staggering adds. A retry
 * time can still be later if the token bucket needs longer to recover from a negative balance.
 */
const QUEUE_MS_MAX = 4_000;

/** Enforces one limit, on requests or on bytes per second, for one user or keyspace. */
export class RateLimiter {
  readonly #message: string;
  readonly #bucket: TokenBucket;
  readonly countsBytes: boolean;
  /**
   * The earliest retry time for the next refused caller: the retry time given to the previous one, plus the
   * time that its request takes up at the allowed rate.
   */
  #queuedUntil = 0;

  constructor(subject: string, unit: 'requests' | 'bytes', perSecond: number, now: number) {
    this.#message = `${subject} is limited to ${perSecond} ${unit} per second`;
    this.#bucket = new TokenBucket(perSecond, perSecond, now);
    this.countsBytes = unit === 'bytes';
  }

  /**
   * Returns a RATE_LIMITED error if `cost` cannot be admitted now, otherwise null. While previously refused
   * callers are still waiting to retry, half of the token bucket is reserved for retries.
   */
  check(cost: number, isRetry: boolean, now: number): RingkeepError | null {
    const { burst, perSecond } = this.#bucket;
    const waitMs = this.#bucket.waitMs(isRetry || now >= this.#queuedUntil ? 1 : Math.max(1, burst / 2), now);
    if (waitMs === 0) return null;
    const refillMs = this.#bucket.waitMs(1, now);
    const retryAt = Math.max(now + refillMs, Math.min(this.#queuedUntil, now + QUEUE_MS_MAX));
    this.#queuedUntil = retryAt + (cost * 1_000) / perSecond;
    const retryAfterMs = Math.min(2 ** 31, Math.max(1, Math.ceil(retryAt - now)));
    const rate = { perSecond, unit: this.countsBytes ? 'bytes' : 'requests' } as const;
    return new RingkeepError('RATE_LIMITED', this.#message, 'not_applied', { retryAfterMs, rate });
  }

  take(cost: number, now: number): void {
    this.#bucket.take(cost, now);
  }
}

/** What a request, or a part of it, costs. */
export interface Cost {
  readonly calls: number;
  readonly bytes: number;
}

const NONE: readonly RateLimiter[] = [];

/** Holds the rate limiters of all users and keyspaces. */
export class RateLimits {
  #rates = new Map<string, Rate>();
  #ratesJson = '[]';
  readonly #limiters = new Map<string, readonly RateLimiter[]>();

  get isEmpty(): boolean {
    return this.#rates.size === 0;
  }

  /** Adopts the rate limits of a policy. Recorded usage is reset only if the limits have changed. */
  set(rates: readonly Rate[]): void {
    const text = JSON.stringify(rates);
    if (text === this.#ratesJson) return;
    this.#ratesJson = text;
    this.#rates = new Map(rates.map((rate) => [`${rate.of} ${rate.name}`, rate]));
    this.#limiters.clear();
  }

  /** Returns the limiters that apply to a request by `user` in `keyspace`. */
  limitersFor(user: string, keyspace: string, now: number): readonly RateLimiter[] {
    const ofUser = this.#limitersOfSubject(`user ${user}`, this.#rates.get(`user ${EVERY_USER}`), now);
    const ofKeyspace = this.#limitersOfSubject(`keyspace ${keyspace}`, undefined, now);
    return ofKeyspace.length === 0 ? ofUser : [...ofUser, ...ofKeyspace];
  }

  /**
   * Works like `tryAcquire` for a request of `user` that has a cost in each of several keyspaces. The user's
   * limits are charged the sum.
   */
  tryAcquireByKeyspace(
    user: string,
    costs: ReadonlyMap<string, Cost>,
    isRetry: boolean,
    now: number,
  ): RingkeepError | null {
    const amounts = new Map<RateLimiter, number>();
    for (const [keyspace, { calls, bytes }] of costs)
      for (const limiter of this.limitersFor(user, keyspace, now))
        amounts.set(limiter, (amounts.get(limiter) ?? 0) + (limiter.countsBytes ? bytes : calls));
    return chargeAll([...amounts.keys()], (limiter) => amounts.get(limiter)!, isRetry, now);
  }

  #limitersOfSubject(subject: string, defaultRate: Rate | undefined, now: number): readonly RateLimiter[] {
    const rate = this.#rates.get(subject) ?? defaultRate;
    if (rate === undefined) return NONE;
    const label = subject === 'keyspace ' ? 'the default keyspace' : subject;
    return getOrCreate(this.#limiters, subject, () =>
      (['requests', 'bytes'] as const).flatMap((unit) =>
        rate[unit] > 0 ? new RateLimiter(label, unit, rate[unit], now) : [],
      ),
    );
  }
}

function chargeAll(
  limiters: readonly RateLimiter[],
  amountOf: (limiter: RateLimiter) => number,
  isRetry: boolean,
  now: number,
): RingkeepError | null {
  for (const limiter of limiters) {
    const refusal = limiter.check(amountOf(limiter), isRetry, now);
    if (refusal !== null) return refusal;
  }
  for (const limiter of limiters) limiter.take(amountOf(limiter), now);
  return null;
}

/**
 * Charges a request to all limiters and returns null. If any limiter refuses, charges none and returns that
 * limiter's error.
 */
export function tryAcquire(
  limiters: readonly RateLimiter[],
  { calls, bytes, isRetry }: Cost & { readonly isRetry: boolean },
  now: number,
): RingkeepError | null {
  return chargeAll(limiters, ({ countsBytes }) => (countsBytes ? bytes : calls), isRetry, now);
}
