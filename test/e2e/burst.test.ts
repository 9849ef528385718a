/**
 * Tests a full-size burst with default options. src/client/engine/backlog.timers.test.ts tests its rules on
 * virtual time.
 */
import { expect, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';

it('100,000 writes in one Promise.all are all acknowledged', { timeout: 900_000 }, async () => {
  const db = (await openCluster()).connect();
  await Promise.all(Array.from({ length: 100_000 }, (_, at) => db.put(`k${at}`, at)));
  expect(await db.count('k', { timeoutMs: 120_000 })).toBe(100_000);
});
