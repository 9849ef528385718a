/**
 * Checks the behaviour of transactions and cluster snapshots in a cluster that has a server from before them.
 */
import { expect, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { REQUEST_TIMEOUT_MS_MAX } from '../../src/common/limits.ts';
import { keyIn } from './unfinished-transactions.ts';

const REFUSED = {
  code: 'VERSION_MISMATCH',
  outcome: 'not_applied',
  message: expect.stringMatching(/need protocol 7.*finish the upgrade/),
};

/**
 * Expects that transactions are refused in every partition and both modes, and that plain writes work. An older node
 * must lead a partition. A call that waited for its timeout would outlast the test.
 */
export async function expectTransactionsRefused(
  url: string,
  partitions: number,
  older: 'router' | 'node',
): Promise<void> {
  for (const mode of ['routed', 'direct'] as const) {
    const db = connect(url, { mode, requestTimeoutMs: REQUEST_TIMEOUT_MS_MAX });
    onTestFinished(() => db.destroy());
    for (let partition = 0; partition < partitions; partition++) {
      const key = keyIn(partition, mode, partitions);
      await expect(
        db.transaction((tx) => tx.get(key)),
        key,
      ).rejects.toMatchObject(REFUSED);
      await expect(
        db.transaction((tx) => tx.put(key, 1)),
        key,
      ).rejects.toMatchObject(REFUSED);
      expect(await db.put(key, 1, { ifAbsent: true })).toMatchObject({ applied: true });
    }
    // A snapshot logs nothing, so it needs only the servers that it talks to.
    if (older === 'router' && mode === 'direct') await (await db.snapshot()).close();
    else await expect(db.snapshot(), mode).rejects.toMatchObject(REFUSED);
  }
}
