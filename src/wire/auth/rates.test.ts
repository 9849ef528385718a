import { expect, it } from 'vitest';
import type { RingkeepError } from '../../common/errors.ts';
import { RateLimits } from './rates.ts';

/** Charges one request to the limits of a user and a keyspace, unless one refuses it. */
function send(
  rates: RateLimits,
  user: string,
  keyspace: string,
  now = 0,
  isRetry = false,
): RingkeepError | null {
  const limiters = [...rates.ofUser(user, false, now), ...rates.ofKeyspace(keyspace, user, now)];
  for (const limiter of limiters) {
    const error = limiter.check(1, isRetry, now);
    if (error !== null) return error;
  }
  for (const limiter of limiters) limiter.take(1, now);
  return null;
}

function ratesOf(...all: [of: 'user' | 'keyspace', name: string, requests: number][]): RateLimits {
  const rates = new RateLimits();
  rates.set(all.map(([of, name, requests]) => ({ of, name, requests, bytes: 0 })));
  return rates;
}

it('admits a burst of one second, and gives each further request a retry time at which it is admitted', () => {
  const rates = ratesOf(['user', 'ada', 10]);
  const waits = Array.from({ length: 30 }, () => send(rates, 'ada', '')?.retryAfterMs);
  expect(waits).toEqual([
    ...Array(10).fill(undefined),
    ...Array.from({ length: 20 }, (_, n) => 100 * (n + 1)),
  ]);
  for (const at of waits.slice(10, 20) as number[]) {
    expect(send(rates, 'ada', '', at)?.code).toBe('RATE_LIMITED');
    expect(send(rates, 'ada', '', at, true)).toBeNull();
  }
});

it('gives each user the default rate unless they have their own, and shares the rate of a keyspace', () => {
  const rates = ratesOf(['user', '*', 2], ['user', 'ada', 5], ['keyspace', 'shop', 3]);
  const taken = (user: string, keyspace: string) =>
    Array.from({ length: 9 }, () => send(rates, user, keyspace)).filter((refusal) => refusal === null).length;
  expect([taken('bob', 'shop'), taken('ada', 'shop'), taken('ada', ''), taken('eve', '')]).toEqual([
    2, 1, 4, 2,
  ]);
});

it.each([1, 3, 20])('divides the rate of a keyspace equally among %i greedy users', (count) => {
  const rates = ratesOf(['keyspace', 'shop', 100]);
  const admitted = Array<number>(count).fill(0);
  for (let now = 0; now < 40_000; now += 10)
    for (let user = 0; user < count; user++)
      while (send(rates, `u${user}`, 'shop', now, true) === null) if (now >= 20_000) admitted[user]! += 1;
  for (const each of admitted) expect(Math.abs(each - 2_000 / count)).toBeLessThanOrEqual(2);
});
