/** A burst at its full size, with default options; its rules are tried on virtual time in src/client/engine/backlog.timers.test.ts. */
import { expect, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';

it('100,000 writes in one Promise.all are all acknowledged', { timeout: 900_000 }, async () => {
  const db = (await openCluster()).connect();
  await Promise.all(Array.from({ length: 100_000 }, (_, at) => db.put(`k${at}`, at)));
  expect(await db.count('k', { timeoutMs: 120_000 })).toBe(100_000);
});
