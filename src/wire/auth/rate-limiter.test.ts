import { expect, it } from 'vitest';
import { RateLimit } from './rate-limiter.ts';

const SECONDS = 600;

it.each([
  { perSecond: 100, costs: [1_000, 1_000, 40] },
  { perSecond: 100, costs: [100, 100, 100] },
  { perSecond: 1, costs: [100, 1] },
  { perSecond: 100, costs: Array<number>(10).fill(200) },
])('gives each user a share of $perSecond a second, with requests of $costs', ({ perSecond, costs }) => {
  const limit = new RateLimit('keyspace k', 'requests', perSecond, 0);
  const users = costs.map((cost, at) => ({
    cost,
    limiter: limit.limiterOf(`u${at}`),
    nextAt: 0,
    isRetry: false,
    used: 0,
  }));
  for (let now = 0; now < SECONDS * 1_000; now += 10)
    for (const user of users.filter(({ nextAt }) => nextAt <= now)) {
      const error = user.limiter.check(user.cost, user.isRetry, now);
      user.isRetry = error !== null;
      user.nextAt = now + (error?.retryAfterMs ?? 0);
      if (error !== null) continue;
      user.limiter.take(user.cost, now);
      user.used += user.cost;
    }
  const total = (amounts: readonly number[]): number => amounts.reduce((sum, amount) => sum + amount, 0);
  const used = users.map((user) => user.used);
  expect(total(used)).toBeLessThanOrEqual(perSecond * (SECONDS + 1) + total(costs));
  expect(Math.min(...used)).toBeGreaterThan((0.4 * perSecond * SECONDS) / users.length);
});
