/**
 * Reads the cluster's time of day. The timestamps in receipts do not serve for that: after a clock has been set back,
 * they stay ahead for weeks (docs/concepts/clocks.md). Reads correct the expiry of a value, so this file uses that.
 */

import { SENDER_PREFIX } from '../../common/managed-keyspaces.ts';
import { batchSpec } from '../calls/index.ts';
import { getStored, type KeyspaceContext } from '../features/index.ts';
import { asNotApplied } from '../messages/index.ts';
import { scheduleTag } from './rows.ts';

/** All clients write the same key and may read each other's value, so this number is part of the stored format. */
const PROBE_TTL_MS = 60_000;

/** Resolves with a time that the cluster had during this call, in ms since 1970. Its errors are `not_applied`. */
export async function readClusterTime(context: KeyspaceContext): Promise<number> {
  const key = `${SENDER_PREFIX}time:${scheduleTag()}`;
  const put = { type: 'put', key, value: '', ttlMs: PROBE_TTL_MS } as const;
  try {
    for (;;) {
      await context.runner.submit(batchSpec({ ...context, codec: 'string' }, [put], { ack: 'quorum' }));
      const { found, expiresAt } = await getStored(context, key, {});
      // The value is gone only if the clock has just stepped forward.
      if (found) return expiresAt - PROBE_TTL_MS;
    }
  } catch (error) {
    throw asNotApplied(error);
  }
}
