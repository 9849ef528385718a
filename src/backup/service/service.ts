/**
 * Runs the backup service: it archives changes continuously, takes backups on a schedule, prunes the target, and
 * reports to the cluster. It outlives every error of the cluster and the target, and keeps no state of its own.
 * INVARIANT: the schedule follows the backups in the target, so a restart or a second service adds no backups.
 */
import type { RingkeepClient } from '../../client/index.ts';
import { BACKUP_ARCHIVE_INTERVAL_MS, CLOCK_DIFFERENCE_ERROR_MS } from '../../common/limits.ts';
import { type Archiver, ClusterReader, createBackup } from '../capture/index.ts';
import { chainOf, type Manifest, type Repository, readBackups, rightlyDated } from '../files/index.ts';
import { prune } from '../prune.ts';
import { readSettings } from '../settings.ts';
import { createArchiver, finishArchive } from './archive.ts';
import type { ServiceOptions } from './options.ts';
import { RETRY_MS, Tasks } from './tasks.ts';

/** The pause after a failed backup doubles up to this time. */
const BACKUP_RETRY_MS_MAX = 60_000;

class BackupService {
  readonly #client: RingkeepClient;
  readonly #reader: ClusterReader;
  readonly #repository: Repository;
  readonly #options: ServiceOptions;
  readonly #archiver: Archiver;
  readonly #tasks: Tasks;
  /** The newest backup that the archiver's chain continues, as far as this process knows. */
  #base: Manifest | undefined;
  #lastBackupAt = 0;
  /** The end of the restorable history, from the loss of history until the next backup. */
  #gapFrom: number | null = null;

  constructor(client: RingkeepClient, repository: Repository, options: ServiceOptions) {
    this.#client = client;
    this.#reader = new ClusterReader(client.context);
    this.#repository = repository;
    this.#options = options;
    this.#tasks = new Tasks(options.log, options.signal);
    this.#archiver = createArchiver(client, this.#reader, repository, options, (reason, until) => {
      this.#gapFrom ??= until;
      options.log.error('history_lost', { reason, restorableUntil: new Date(this.#gapFrom).toISOString() });
    });
  }

  async run(): Promise<void> {
    const { intervalMs = BACKUP_ARCHIVE_INTERVAL_MS } = this.#options;
    await Promise.all([
      this.#tasks.repeat('report', RETRY_MS, () => this.#report().then(() => intervalMs)),
      this.#tasks.repeat(
        'archive',
        RETRY_MS,
        () => this.#archiver.step(),
        () => this.#archiver.problem,
      ),
      this.#tasks.repeat('backup', BACKUP_RETRY_MS_MAX, () => this.#backUpIfDue()),
    ]);
    await finishArchive(this.#archiver);
  }

  get #hasBase(): boolean {
    return this.#base !== undefined && chainOf(this.#base) === this.#archiver.last?.chain;
  }

  /** The time until the next backup is due, in ms. */
  get #dueInMs(): number {
    if (!this.#hasBase) return 0;
    const { clusterTime } = this.#archiver;
    const ageMs = (clusterTime ?? Date.now()) - this.#base!.time;
    // A backup from the future was taken while the clock was ahead, and must not hold up the next one.
    return clusterTime !== null && ageMs < -CLOCK_DIFFERENCE_ERROR_MS ? 0 : this.#options.everyMs - ageMs;
  }

  async #backUpIfDue(): Promise<number> {
    const { log, signal, timeoutMs, bytesPerSecond, fullEveryMs, keep } = this.#options;
    if (this.#archiver.last === null) return RETRY_MS / 10;
    if (this.#dueInMs <= 0) {
      const backups = rightlyDated((await readBackups(this.#repository)).backups);
      this.#lastBackupAt = backups.at(-1)?.time ?? 0;
      this.#setBase(backups.findLast((backup) => chainOf(backup) === this.#archiver.last?.chain));
    }
    if (this.#dueInMs > 0) return Math.min(this.#dueInMs, RETRY_MS);
    log.info('backup_started');
    const backup = await createBackup(this.#reader, this.#repository, {
      signal,
      timeoutMs,
      fullBefore: Date.now() - fullEveryMs,
      ...(bytesPerSecond && { bytesPerSecond }),
      readSettings: () => readSettings(this.#client),
      anchor: () => this.#archiver.last?.name ?? null,
      onNote: (note) => log.warn('backup_note', { note }),
    });
    const { id, isFull, keys, addedBytes, time } = backup;
    log.info('backup_complete', { id, isFull, keys, addedBytes, moment: new Date(time).toISOString() });
    this.#lastBackupAt = time;
    this.#setBase(backup);
    if (keep !== undefined) {
      const { removedBackups, removedFiles, removedBytes } = await prune(this.#repository, { keep });
      log.info('pruned', { backups: removedBackups.length, files: removedFiles, bytes: removedBytes });
    }
    return RETRY_MS;
  }

  #setBase(backup: Manifest | undefined): void {
    this.#base = backup;
    if (this.#gapFrom === null || !this.#hasBase) return;
    const [from, until] = [this.#gapFrom, backup!.time].map((time) => new Date(time).toISOString());
    this.#options.log.warn('period_not_restorable', { from, until });
    this.#gapFrom = null;
  }

  async #report(): Promise<void> {
    const { targetId: target, everyMs } = this.#options;
    const archivedUntil = this.#hasBase
      ? Math.max(this.#archiver.until, this.#base!.time)
      : (this.#gapFrom ?? 0);
    const gap = this.#gapFrom === null ? '' : 'history was lost, and a new backup is being taken';
    const problem = this.#tasks.problemOf('archive') ?? this.#tasks.problemOf('backup') ?? gap;
    await this.#client.admin.reportBackup(
      {
        target,
        location: this.#repository.target.location,
        ...(this.#lastBackupAt > 0 && { lastBackupAt: this.#lastBackupAt }),
        service: { everyMs, archivedUntil, problem },
      },
      { timeoutMs: BACKUP_ARCHIVE_INTERVAL_MS },
    );
  }
}

/**
 * Runs the service with a connected client. Resolves once `signal` has stopped it and the last changes that it has
 * read are stored.
 */
export function runBackupService(
  client: RingkeepClient,
  repository: Repository,
  options: ServiceOptions,
): Promise<void> {
  return new BackupService(client, repository, options).run();
}
