/**
 * Rates of users and keyspaces at one process. Who is over is told a time of their own, behind those that were told before, so that callers come
 * back at the rate and not all at once. Times are monotonic ms.
 * INVARIANT: over t seconds no more is let through than the rate of t + 1 seconds, and the last request. Answers are paid
 * for when they are known, so reads that are open together may run up a debt.
 */
import { EVERY_USER, type Rate } from '../../common/access/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { Bucket, keptIn } from './buckets.ts';

/** Nobody is told to queue for longer than this, beside what is owed. */
const QUEUE_MS_MAX = 4_000;

/** One rate of one user or keyspace. */
export class Meter {
  readonly #what: string;
  readonly #bucket: Bucket;
  readonly countsBytes: boolean;
  /** When the last one who was refused is to come back. */
  #queuedUntil = 0;

  constructor(whose: string, unit: 'requests' | 'bytes', perSecond: number, now: number) {
    this.#what = `${whose} may take ${perSecond} ${unit} a second`;
    this.#bucket = new Bucket(perSecond, perSecond, now);
    this.countsBytes = unit === 'bytes';
  }

  /** Returns why `cost` cannot be taken now, or null. While some have been told to come back, half of the bucket is kept for them. */
  refusal(cost: number, isBack: boolean, now: number): RingkeepError | null {
    const { burst, perSecond } = this.#bucket;
    const waitMs = this.#bucket.waitMs(isBack || now >= this.#queuedUntil ? 1 : Math.max(1, burst / 2), now);
    if (waitMs === 0) return null;
    const owedMs = this.#bucket.waitMs(1, now);
    const turn = Math.max(now + owedMs, Math.min(this.#queuedUntil, now + QUEUE_MS_MAX));
    this.#queuedUntil = turn + (cost * 1_000) / perSecond;
    const retryAfterMs = Math.min(2 ** 31, Math.max(1, Math.ceil(turn - now)));
    return new RingkeepError('RATE_LIMITED', this.#what, 'not_applied', { retryAfterMs });
  }

  take(cost: number, now: number): void {
    this.#bucket.take(cost, now);
  }
}

const NONE: readonly Meter[] = [];

/** The meters of all rates. */
export class Rates {
  #rates = new Map<string, Rate>();
  #text = '[]';
  readonly #meters = new Map<string, readonly Meter[]>();

  get isEmpty(): boolean {
    return this.#rates.size === 0;
  }

  /** Takes the rates of a policy. What has been used is forgotten only if they are others. */
  set(rates: readonly Rate[]): void {
    const text = JSON.stringify(rates);
    if (text === this.#text) return;
    this.#text = text;
    this.#rates = new Map(rates.map((rate) => [`${rate.of} ${rate.name}`, rate]));
    this.#meters.clear();
  }

  /** Returns the meters that a request of a user in a keyspace passes. */
  metersOf(user: string, keyspace: string, now: number): readonly Meter[] {
    const ofUser = this.#of(`user ${user}`, this.#rates.get(`user ${EVERY_USER}`), now);
    const ofKeyspace = this.#of(`keyspace ${keyspace}`, undefined, now);
    return ofKeyspace.length === 0 ? ofUser : [...ofUser, ...ofKeyspace];
  }

  #of(whose: string, usual: Rate | undefined, now: number): readonly Meter[] {
    const rate = this.#rates.get(whose) ?? usual;
    if (rate === undefined) return NONE;
    const shown = whose === 'keyspace ' ? 'the default keyspace' : whose;
    return keptIn(this.#meters, whose, () =>
      (['requests', 'bytes'] as const).flatMap((unit) =>
        rate[unit] > 0 ? new Meter(shown, unit, rate[unit], now) : [],
      ),
    );
  }
}

/** Takes a request from all of its meters, or from none, and then returns why. */
export function pass(
  meters: readonly Meter[],
  { calls, bytes, isBack }: { calls: number; bytes: number; isBack: boolean },
  now: number,
): RingkeepError | null {
  for (const meter of meters) {
    const refusal = meter.refusal(meter.countsBytes ? bytes : calls, isBack, now);
    if (refusal !== null) return refusal;
  }
  for (const meter of meters) meter.take(meter.countsBytes ? bytes : calls, now);
  return null;
}
