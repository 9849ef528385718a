/**
 * Rates of users and keyspaces at one process. Who is over is told a time of their own, behind those that were told before, so that callers come
 * back at the rate and not all at once. Times are monotonic ms.
 * INVARIANT: over t seconds no more is let through than the rate of t + 1 seconds, and the last request. Answers are paid
 * for when they are known, so reads that are open together may run up a debt.
 */
import { EVERY_USER, type Rate } from '../../common/access/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { getOrCreate, TokenBucket } from './buckets.ts';

/** Nobody is told to queue for longer than this, beside what is owed. */
const QUEUE_MS_MAX = 4_000;

/** One rate of one user or keyspace. */
export class RateLimiter {
  readonly #message: string;
  readonly #bucket: TokenBucket;
  readonly countsBytes: boolean;
  /** When the last one who was refused is to come back. */
  #queuedUntil = 0;

  constructor(subject: string, unit: 'requests' | 'bytes', perSecond: number, now: number) {
    this.#message = `${subject} is limited to ${perSecond} ${unit} per second`;
    this.#bucket = new TokenBucket(perSecond, perSecond, now);
    this.countsBytes = unit === 'bytes';
  }

  /** Returns why `cost` cannot be taken now, or null. While some have been told to come back, half of the bucket is kept for them. */
  check(cost: number, isRetry: boolean, now: number): RingkeepError | null {
    const { burst, perSecond } = this.#bucket;
    const waitMs = this.#bucket.waitMs(isRetry || now >= this.#queuedUntil ? 1 : Math.max(1, burst / 2), now);
    if (waitMs === 0) return null;
    const owedMs = this.#bucket.waitMs(1, now);
    const retryAt = Math.max(now + owedMs, Math.min(this.#queuedUntil, now + QUEUE_MS_MAX));
    this.#queuedUntil = retryAt + (cost * 1_000) / perSecond;
    const retryAfterMs = Math.min(2 ** 31, Math.max(1, Math.ceil(retryAt - now)));
    return new RingkeepError('RATE_LIMITED', this.#message, 'not_applied', { retryAfterMs });
  }

  take(cost: number, now: number): void {
    this.#bucket.take(cost, now);
  }
}

const NONE: readonly RateLimiter[] = [];

/** The meters of all rates. */
export class RateLimits {
  #rates = new Map<string, Rate>();
  #ratesJson = '[]';
  readonly #limiters = new Map<string, readonly RateLimiter[]>();

  get isEmpty(): boolean {
    return this.#rates.size === 0;
  }

  /** Takes the rates of a policy. What has been used is forgotten only if they are others. */
  set(rates: readonly Rate[]): void {
    const text = JSON.stringify(rates);
    if (text === this.#ratesJson) return;
    this.#ratesJson = text;
    this.#rates = new Map(rates.map((rate) => [`${rate.of} ${rate.name}`, rate]));
    this.#limiters.clear();
  }

  /** Returns the meters that a request of a user in a keyspace passes. */
  limitersFor(user: string, keyspace: string, now: number): readonly RateLimiter[] {
    const ofUser = this.#limitersOfSubject(`user ${user}`, this.#rates.get(`user ${EVERY_USER}`), now);
    const ofKeyspace = this.#limitersOfSubject(`keyspace ${keyspace}`, undefined, now);
    return ofKeyspace.length === 0 ? ofUser : [...ofUser, ...ofKeyspace];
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

/** Takes a request from all of its meters, or from none, and then returns why. */
export function tryAcquire(
  limiters: readonly RateLimiter[],
  { calls, bytes, isRetry }: { calls: number; bytes: number; isRetry: boolean },
  now: number,
): RingkeepError | null {
  for (const limiter of limiters) {
    const refusal = limiter.check(limiter.countsBytes ? bytes : calls, isRetry, now);
    if (refusal !== null) return refusal;
  }
  for (const limiter of limiters) limiter.take(limiter.countsBytes ? bytes : calls, now);
  return null;
}
