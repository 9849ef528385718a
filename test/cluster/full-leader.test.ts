/** Writes that reach a leader just after its disk has become full. */
import { expect, it } from 'vitest';
import { DISK_FULL_HANDOVER_RETRY_MS } from '../../src/common/limits.ts';
import { openCluster } from '../support/cluster.ts';
import { errorOf } from '../support/fixtures/client-fixtures.ts';
import { soon } from '../support/wait.ts';

const KEYS = Array.from({ length: 24 }, (_, at) => `k${at}`);

it('wait for the next leader, unless the other disks are full too', async () => {
  const cluster = await openCluster({ partitions: 3 });
  const clients = (['routed', 'direct'] as const).map((mode) => cluster.connect({ mode }));
  for (const db of clients) await db.putMany(KEYS.map((key) => [key, 0]));
  await cluster.leaderOf('k1').fillDisk();
  await Promise.all(
    clients.flatMap((db, at) => [
      ...KEYS.map((key) => db.put(key, 1)),
      db.transaction((tx) => {
        for (const key of KEYS) tx.put(`${at}:${key}`, 1);
      }),
    ]),
  );

  for (const node of cluster.nodes) await node.fillDisk();
  for (const db of clients)
    await soon(async () => {
      const error = await errorOf(db.put('k1', 2, { timeoutMs: 60_000 }));
      expect(error).toMatchObject({ code: 'DISK_FULL', outcome: 'not_applied' });
      expect(error.retryAfterMs).toBeGreaterThan(DISK_FULL_HANDOVER_RETRY_MS);
    });
});
