/** Tests on virtual time which error ends a transaction whose commits conflict until its timeout. */
import { expect, it } from 'vitest';
import { ScriptedNetwork, ScriptedServer } from '../../../test/support/doubles/client-network.ts';
import { advanceUntilSettled, useVirtualTime } from '../../../test/support/doubles/virtual-time.ts';
import { clientFor, errorOf } from '../../../test/support/fixtures/client-fixtures.ts';
import type { Receipt } from '../../wire/protocol/index.ts';
import type { Transaction } from './transaction.ts';

useVirtualTime();

it.each([
  { isLocked: false, laterAttemptMs: 10, code: 'CONFLICT' },
  { isLocked: false, laterAttemptMs: 900, code: 'CONFLICT' },
  { isLocked: false, laterAttemptMs: 3_000, code: 'DEADLINE_EXCEEDED' },
  // The lock of an unread key repeats only the commit, so the function's time does not matter.
  { isLocked: true, laterAttemptMs: 3_000, code: 'CONFLICT' },
])(
  'ends with $code if repeats take $laterAttemptMs of 2,000 ms (locked: $isLocked)',
  async ({ isLocked, laterAttemptMs, code }) => {
    const router = new ScriptedServer('r:1');
    router.script = ({ id, transact }, session) => {
      const conflict = transact
        ? {
            keyspace: '',
            key: Buffer.from('key'),
            reason: isLocked ? ('locked' as const) : ('written' as const),
          }
        : null;
      const receipt: Receipt = {
        partition: 0,
        epoch: 1,
        version: 0,
        durability: 'quorum',
        logTime: 0,
        duplicate: false,
        counter: 0,
        conditionFailed: false,
        index: 0,
        items: [],
        repeated: false,
        transaction: { id: '', positions: [], conflict },
      };
      session.reply({ id, end: true, result: 'receipt', receipt });
    };
    const db = clientFor(new ScriptedNetwork().add(router).transport, 'ringkeep://r:1');
    let attempts = 0;
    const write = async (tx: Transaction): Promise<void> => {
      if (++attempts > 1) await new Promise((resolve) => setTimeout(resolve, laterAttemptMs));
      tx.put('key', 'never');
    };
    const error = await advanceUntilSettled(errorOf(db.transaction(write, { timeoutMs: 2_000 })));
    expect(error).toMatchObject({ code, outcome: 'not_applied' });
    if (isLocked) expect(attempts).toBe(1);
    else expect(attempts).toBeGreaterThan(1);
  },
);
