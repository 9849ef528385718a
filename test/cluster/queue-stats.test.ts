/** The counts of a queue while its messages move. Programs wait for them to reach 0 before they stop. */
import { expect, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';

it('counts a message that is claimed and retried all the time exactly once', async () => {
  const queue = (await openCluster({ nodes: 1, partitions: 3 })).connect().queue('mail');
  await queue.send('undeliverable');
  let attempts = 0;
  const fail = (): never => {
    attempts++;
    throw new Error('the mail server is down');
  };
  const retries = { attemptsMax: Number.POSITIVE_INFINITY, backoffMs: 1, backoffMsMax: 1, onError: () => {} };
  const worker = queue.consume(fail, retries);
  const totals = new Set<number>();
  const count = async (): Promise<void> => {
    while (attempts < 100) totals.add(Object.values(await queue.stats()).reduce((sum, part) => sum + part));
  };
  await Promise.all([count(), count()]);
  await worker.close();
  expect([...totals]).toEqual([1]);
});
