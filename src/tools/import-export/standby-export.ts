/** Notices an export of a standby whose copy is incomplete. That is not refused, because it may be the way to save what is left. */
import { getStored } from '../../client/features/index.ts';
import type { RingkeepClient } from '../../client/index.ts';
import { isReadOnly } from '../../common/cluster-role.ts';
import { RingkeepError } from '../../common/errors.ts';
import { CONNECT_TIMEOUT_MS } from '../../common/limits.ts';
import { type History, holdsCopy, judgeCopy } from '../../common/link-history.ts';
import { decodePosition, POSITION_KEY, recoveriesOf, STANDBY_KEYSPACE } from '../../common/link-position.ts';

/** Resolves with null unless the cluster holds a copy, and the user can read its position. */
async function readCopy(client: RingkeepClient): Promise<History | null> {
  const topology = await client.recentTopology();
  if (!topology?.role || !isReadOnly(topology.role)) return null;
  try {
    const context = { ...client.context, name: STANDBY_KEYSPACE };
    const { found, value } = await getStored(context, POSITION_KEY, { timeoutMs: CONNECT_TIMEOUT_MS });
    const position = found ? decodePosition(value) : null;
    const facts = { role: topology.role, position, recoveries: recoveriesOf(topology), rolledBack: null };
    return holdsCopy(facts) ? { name: 'this standby', ...facts } : null;
  } catch (error) {
    if (error instanceof RingkeepError) return null;
    throw error;
  }
}

/** Call it before an export. Resolves with a function to call afterwards, which resolves with the warning, if there is one. */
export async function watchStandby(client: RingkeepClient): Promise<() => Promise<string | undefined>> {
  const before = await readCopy(client);
  return async () => {
    if (before === null) return undefined;
    const after = (await readCopy(client)) ?? before;
    const hasCopied = after.position?.copiedAt !== before.position?.copiedAt;
    const cause =
      judgeCopy(before).incomplete ??
      judgeCopy(after).incomplete ??
      (hasCopied && 'this standby has begun a new copy');
    return cause ? `${cause}, so the export may lack any key; export from the primary instead` : undefined;
  };
}
