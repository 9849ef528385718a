import { expect, it } from 'vitest';
import { RateLimits, tryAcquire } from './rates.ts';

const ONE = { calls: 1, bytes: 10, isRetry: false };

function ratesOf(...all: [of: 'user' | 'keyspace', name: string, requests: number][]): RateLimits {
  const rates = new RateLimits();
  rates.set(all.map(([of, name, requests]) => ({ of, name, requests, bytes: 0 })));
  return rates;
}

it('admits a burst of one second, and gives each further request a retry time at which it is admitted', () => {
  const limiters = ratesOf(['user', 'ada', 10]).limitersFor('ada', '', 0);
  const waits = Array.from({ length: 30 }, () => tryAcquire(limiters, ONE, 0)?.retryAfterMs);
  expect(waits).toEqual([
    ...Array(10).fill(undefined),
    ...Array.from({ length: 20 }, (_, n) => 100 * (n + 1)),
  ]);
  for (const at of waits.slice(10, 20) as number[]) {
    expect(tryAcquire(limiters, ONE, at)?.code).toBe('RATE_LIMITED');
    expect(tryAcquire(limiters, { ...ONE, isRetry: true }, at)).toBeNull();
  }
});

it('gives each user the default rate unless they have their own, and shares the rate of a keyspace', () => {
  const rates = ratesOf(['user', '*', 2], ['user', 'ada', 5], ['keyspace', 'shop', 3]);
  const taken = (user: string, keyspace: string) =>
    Array.from({ length: 9 }, () => tryAcquire(rates.limitersFor(user, keyspace, 0), ONE, 0)).filter(
      (refusal) => refusal === null,
    ).length;
  expect([taken('bob', 'shop'), taken('ada', 'shop'), taken('ada', ''), taken('eve', '')]).toEqual([
    2, 1, 4, 2,
  ]);
});
