/**
 * Keeps `backup create` and `backup run` from setting a new target up where the cluster knows another one, as on the
 * empty mount point of a disk that is not mounted.
 */
import { stat } from 'node:fs/promises';
import { isAbsolute } from 'node:path';
import type { BackupStatus } from '../../admin/health/index.ts';
import { targetGoneError } from '../../backup/index.ts';
import type { RingkeepClient } from '../../client/index.ts';
import { followersOf, NO_ROLE } from '../../common/cluster-role.ts';
import { RingkeepError } from '../../common/errors.ts';

function readKnownTargets({ admin }: RingkeepClient): Promise<readonly BackupStatus[]> {
  return admin.callRouter('backups', async (transport, endpoint, hello, timeoutMs) => {
    const { topology, json } = await transport.adminStatus(endpoint, hello, { recordsTag: '' }, timeoutMs);
    const { backups } = JSON.parse(json || '{}') as { backups?: BackupStatus[] | null };
    // The nodes also keep their logs for linked clusters, which are not backup targets.
    const linked = followersOf(topology?.role ?? NO_ROLE);
    if (!backups && topology?.archives?.targets.some((id) => !linked.includes(id)))
      throw new RingkeepError('NOT_READY', 'the cluster cannot list its backup targets without a controller');
    return backups ?? [];
  });
}

/**
 * Resolves with the id of the target that has a service at `location`, which has no descriptor. Calls `warn` if the
 * cluster knows only backups without a service there, since those may have been removed on purpose.
 */
export async function findServedTarget(
  client: RingkeepClient,
  location: string,
  warn: (text: string) => void = () => {},
): Promise<string | undefined> {
  const known = (await readKnownTargets(client)).filter((each) => each.location === location);
  const served = known.find(({ service }) => service !== null);
  if (served === undefined && known.some(({ lastBackupAt }) => lastBackupAt !== null))
    warn(
      `${location} has lost the backups that the cluster knows there, or their descriptor; check that its disk is mounted`,
    );
  return served?.target;
}

/** Rejects with UNAVAILABLE if `location` is a directory that does not exist, although it has a service. */
export async function checkDirectoryIsNotGone(client: RingkeepClient, location: string): Promise<void> {
  if (!isAbsolute(location)) return;
  const isMissing = await stat(location).then(
    () => false,
    (error: NodeJS.ErrnoException) => error.code === 'ENOENT',
  );
  if (isMissing && (await findServedTarget(client, location)) !== undefined) throw targetGoneError(location);
}
