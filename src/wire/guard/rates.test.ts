import { expect, it } from 'vitest';
import { pass, Rates } from './rates.ts';

const ONE = { calls: 1, bytes: 10, isBack: false };

function ratesOf(...all: [of: 'user' | 'keyspace', name: string, requests: number][]): Rates {
  const rates = new Rates();
  rates.set(all.map(([of, name, requests]) => ({ of, name, requests, bytes: 0 })));
  return rates;
}

it('lets a second through at once, and tells each of the others a time at which it gets through', () => {
  const meters = ratesOf(['user', 'ada', 10]).metersOf('ada', '', 0);
  const waits = Array.from({ length: 30 }, () => pass(meters, ONE, 0)?.retryAfterMs);
  expect(waits).toEqual([
    ...Array(10).fill(undefined),
    ...Array.from({ length: 20 }, (_, n) => 100 * (n + 1)),
  ]);
  for (const at of waits.slice(10, 20) as number[]) {
    expect(pass(meters, ONE, at)?.code).toBe('RATE_LIMITED');
    expect(pass(meters, { ...ONE, isBack: true }, at)).toBeNull();
  }
});

it('gives each user the rate of all, unless they have their own, and shares that of a keyspace', () => {
  const rates = ratesOf(['user', '*', 2], ['user', 'ada', 5], ['keyspace', 'shop', 3]);
  const taken = (user: string, keyspace: string) =>
    Array.from({ length: 9 }, () => pass(rates.metersOf(user, keyspace, 0), ONE, 0)).filter(
      (refusal) => refusal === null,
    ).length;
  expect([taken('bob', 'shop'), taken('ada', 'shop'), taken('ada', ''), taken('eve', '')]).toEqual([
    2, 1, 4, 2,
  ]);
});
