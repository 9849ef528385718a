/** Rates of users and keyspaces, as the SDK meets them. */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { RingkeepError } from '../../src/client/index.ts';
import { SecureSite } from '../support/secure.ts';

const ALL = { rights: ['read', 'write'], keyspace: null, prefix: '' } as const;

/** Keeps so many calls open for a while; resolves with how long each took, ms. */
async function keepBusy(open: number, ms: number, call: (n: number) => Promise<unknown>): Promise<number[]> {
  const [times, until] = [[] as number[], performance.now() + ms];
  const one = async (n: number): Promise<void> => {
    while (performance.now() < until) {
      const began = performance.now();
      await call(n);
      times.push(performance.now() - began);
    }
  };
  await Promise.all(Array.from({ length: open }, (_, n) => one(n)));
  return times.sort((a, b) => a - b);
}

it.each([
  ['routed', 'r1', 1],
  ['direct', 'n1', 3],
] as const)(
  'holds a greedy %s user to the rate, fails none of its calls, and leaves the other alone',
  async (mode, at, doors) => {
    const site = await SecureSite.start();
    const [greedy, modest] = [await site.user('greedy', ALL), await site.user('modest', ALL)].map((access) =>
      site.client(at, { mode, ...access }),
    );
    await site.order({ order: 'setRate', of: 'user', name: 'greedy', requests: 100, bytes: 0 });
    const began = performance.now();
    const [many, few] = await Promise.all([
      keepBusy(200, 4_000, (n) => greedy!.put(`g${n}`, n)),
      keepBusy(1, 4_000, () => modest!.put('m', 1).then(() => delay(1))),
    ]);
    const seconds = (performance.now() - began) / 1_000;
    // A second's worth is in the bucket at first, and a run may go into debt.
    expect(many.length).toBeLessThanOrEqual(doors * (100 * (seconds + 1) + 128));
    expect(many.length).toBeGreaterThan(300);
    expect(few[few.length >> 1]!).toBeLessThan(many[many.length >> 1]! / 5);
    const refused = await site.audited(at, ({ code }) => code === 'RATE_LIMITED');
    expect(refused).toMatchObject({ user: 'greedy', reason: 'user greedy may take 100 requests a second' });
    expect(site.audit(at)).not.toMatch(/"refusal","user":"modest"/);
  },
);

it('counts the bytes of a keyspace, written and read, over all its users, and tells the time to wait', async () => {
  const site = await SecureSite.start();
  const ada = site.client('r1', await site.user('ada', ALL));
  await ada.keyspace('files').put('large', 'x'.repeat(500_000));
  await site.order({ order: 'setRate', of: 'keyspace', name: 'files', requests: 0, bytes: 10_000 });
  await site.client('r1').keyspace('files').get('large');
  const error = (await ada
    .keyspace('files')
    .put('small', 1)
    .catch((thrown) => thrown)) as RingkeepError;
  expect(error).toMatchObject({
    code: 'RATE_LIMITED',
    outcome: 'not_applied',
    message: expect.stringMatching(/keyspace files may take 10000 bytes/),
  });
  expect(error.retryAfterMs).toBeGreaterThan(30_000);
  expect(error.retryAfterMs).toBeLessThan(50_000);
  await ada.put('elsewhere', 'x'.repeat(500_000));
  await site.order({ order: 'setRate', of: 'keyspace', name: 'files', requests: 0, bytes: 0 });
  await ada.keyspace('files').put('small', 1);
});
