/** Keeps a standby's versions far above its primary's, so that fencing tokens go on rising after a promotion. */
import { partitionsText } from '../../admin/health/index.ts';
import { maxOf } from '../../common/arrays.ts';
import type { Member } from '../stream/index.ts';

/**
 * Orders the jumps that a standby still needs, without waiting for them. Resolves with what is unfinished, or null. A jump
 * discards the log, so call this only directly after reading that the cluster is a standby.
 */
export async function raiseVersions(
  standby: Member,
  primaryIndexes: readonly number[],
): Promise<string | null> {
  const above = maxOf(primaryIndexes);
  const send = (apply: boolean) =>
    standby.client.admin.callRouter('versions', (transport, at, hello, ms) =>
      transport.raiseVersions(at, hello, { above, apply }, ms),
    );
  // A secure cluster audits every order, so one is sent only if it is needed.
  const { unordered, unfinished } = await send(false);
  if (unordered.length > 0) await send(true);
  const open = [...unordered, ...unfinished].sort((a, b) => a - b);
  if (open.length === 0) return null;
  return `${standby.name} to raise the versions of ${partitionsText(open)}, which rebuilds their followers and needs all nodes`;
}
