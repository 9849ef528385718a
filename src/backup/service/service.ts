/**
 * Runs the backup service: it archives changes continuously, takes backups on a schedule, prunes and verifies the
 * target, and reports to the cluster. It outlives every error of the cluster and the target, and keeps its state there.
 * INVARIANT: each task has its own loop, so none that is slow or failing holds up the archive.
 */
import type { RingkeepClient } from '../../client/index.ts';
import { ClusterReader } from '../capture/index.ts';
import type { Repository } from '../files/index.ts';
import { createArchiver, finishArchive } from './archive.ts';
import { BackupTask } from './backup-task.ts';
import { ClusterClock } from './cluster-clock.ts';
import { Inspector } from './inspector.ts';
import type { ServiceOptions } from './options.ts';
import { PruneTask } from './prune-task.ts';
import { ReportTask } from './report-task.ts';
import { RETRY_MS, Tasks } from './tasks.ts';

/**
 * Runs the service with a connected client. Resolves once `signal` has stopped it and the last changes that it has
 * read are stored.
 */
export async function runBackupService(
  client: RingkeepClient,
  repository: Repository,
  options: ServiceOptions,
): Promise<void> {
  const { log, signal } = options;
  const reader = new ClusterReader(client.context);
  const tasks = new Tasks(log, signal);
  const archiver = createArchiver(client, reader, repository, options, (reason, until) => {
    backups.gapFrom ??= until;
    log.error('history_lost', { reason, restorableUntil: new Date(backups.gapFrom).toISOString() });
  });
  const clock = new ClusterClock(
    reader,
    () => (tasks.isWorking('archive') ? archiver.clusterTime : null),
    log,
    signal,
  );
  const context = { client, reader, repository, options, tasks, archiver, clock };
  const inspector = new Inspector(context);
  const backups: BackupTask = new BackupTask(context, inspector);
  await Promise.all([
    clock.follow(),
    tasks.repeat('report', new ReportTask(context, inspector, backups)),
    tasks
      .repeat('archive', {
        retryMsMax: RETRY_MS,
        run: () => archiver.step(),
        problem: () => archiver.problem,
      })
      .then(() => finishArchive(archiver)),
    tasks.repeat('backup', backups),
    tasks.repeat('prune', new PruneTask(context, inspector, backups)),
    tasks.repeat('inspect', inspector.inspectTask),
    tasks.repeat('verify', inspector.verifyTask),
  ]);
}
