/** Runs the archiver of the backup service, and logs the periods that it loses. */
import type { RingkeepClient } from '../../client/index.ts';
import { BACKUP_ARCHIVE_INTERVAL_MS } from '../../common/limits.ts';
import { Archiver, type ClusterReader } from '../capture/index.ts';
import type { Repository } from '../files/index.ts';
import { readSettings } from '../settings.ts';
import type { ServiceOptions } from './options.ts';

/** Creates the archiver. It calls `onHistoryLost` with the end of the history that can be restored. */
export function createArchiver(
  client: RingkeepClient,
  reader: ClusterReader,
  repository: Repository,
  options: ServiceOptions,
  onHistoryLost: (reason: string, until: number) => void,
): Archiver {
  const { targetId, signal, timeoutMs, intervalMs = BACKUP_ARCHIVE_INTERVAL_MS, log } = options;
  return new Archiver(reader, repository, {
    targetId,
    signal,
    timeoutMs,
    intervalMs,
    readSettings: () => readSettings(client),
    onHistoryLost,
    onClockChanged: (period) => {
      const [from, until] = [period.from, period.until].map((time) => new Date(time).toISOString());
      log.warn('period_not_restorable', { from, until, reason: "the cluster's clock was changed" });
    },
  });
}

/** Stores the last changes, once the service has been told to stop. */
export async function finishArchive(archiver: Archiver): Promise<void> {
  await archiver.flush();
}
