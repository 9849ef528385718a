/** Transactions and snapshots in a cluster in which one process is held at the protocol before them. */
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { TRANSACTION_PROTOCOL } from '../../src/common/limits.ts';
import { InProcessCluster } from '../support/in-process-cluster.ts';
import { keyIn } from '../support/stalled-commits.ts';

const HELD = { protocolMax: TRANSACTION_PROTOCOL - 1 };
/** A call that waited for its timeout would outlast the test. */
const TIMEOUT_MS = 300_000;
const REFUSED = {
  code: 'VERSION_MISMATCH',
  outcome: 'not_applied',
  message: expect.stringMatching(/need protocol 7.*finish the upgrade/),
};

it.each(['r1', 'n3'])('are refused at once, with what to do, while %s is older', async (older) => {
  const site = new InProcessCluster();
  await site.router('r1', older === 'r1' ? HELD : {});
  for (const node of ['n1', 'n2', 'n3']) await site.startNodes(['r1'], [node], older === node ? HELD : {});
  await site.waitUntilBalanced('r1');
  for (const mode of ['routed', 'direct'] as const) {
    const db = connect(site.url('r1'), { mode, requestTimeoutMs: TIMEOUT_MS });
    onTestFinished(() => db.destroy());
    for (let partition = 0; partition < 4; partition++) {
      const key = keyIn(partition, mode);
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
    if (older === 'r1' && mode === 'direct') await (await db.snapshot()).close();
    else await expect(db.snapshot(), mode).rejects.toMatchObject(REFUSED);
  }
});
