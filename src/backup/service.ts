/**
 * Runs the backup service: it archives changes continuously, takes backups on a schedule, prunes the target, and
 * reports to the cluster. It outlives every error of the cluster and the target, and keeps no state of its own.
 * INVARIANT: the schedule follows the backups in the target, so a restart or a second service adds no backups.
 */
import type { RingkeepClient } from '../client/index.ts';
import { RingkeepError } from '../common/errors.ts';
import { BACKUP_ARCHIVE_INTERVAL_MS, CLOCK_DIFFERENCE_ERROR_MS } from '../common/limits.ts';
import type { Log } from '../common/log.ts';
import { Archiver, ClusterReader, createBackup } from './capture/index.ts';
import { chainOf, type Manifest, type Repository, readBackups, rightlyDated } from './files/index.ts';
import { pause } from './pacing/index.ts';
import { type KeepRule, prune } from './prune.ts';
import { readSettings } from './settings.ts';

/** The pause after a failed step of the archive, and the resolution of the schedule. */
const RETRY_MS = 1_000;
/** The pause after a failed backup doubles up to this time. */
const BACKUP_RETRY_MS_MAX = 60_000;

/** The options of `runBackupService`. Times are in ms. */
export interface ServiceOptions {
  readonly targetId: string;
  /** The time between two backups. */
  readonly everyMs: number;
  /** The time after which a backup copies everything again. */
  readonly fullEveryMs: number;
  /** The time between two segments of the archive. */
  readonly intervalMs?: number;
  /** The timeout of one request of a backup. */
  readonly timeoutMs: number;
  readonly bytesPerSecond?: number;
  /** What to keep when pruning after each backup. Without it, nothing is pruned. */
  readonly keep?: readonly KeepRule[];
  readonly log: Log;
  /** Stops the service. */
  readonly signal: AbortSignal;
}

type Task = 'archive' | 'backup' | 'report';

class BackupService {
  readonly #client: RingkeepClient;
  readonly #reader: ClusterReader;
  readonly #repository: Repository;
  readonly #options: ServiceOptions;
  readonly #archiver: Archiver;
  readonly #problems = new Map<Task, string>();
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
    const { targetId, signal, timeoutMs, intervalMs = BACKUP_ARCHIVE_INTERVAL_MS, log } = options;
    this.#archiver = new Archiver(this.#reader, repository, {
      targetId,
      signal,
      timeoutMs,
      intervalMs,
      readSettings: () => readSettings(client),
      onHistoryLost: (reason, until) => {
        this.#gapFrom ??= until;
        log.error('history_lost', { reason, restorableUntil: new Date(this.#gapFrom).toISOString() });
      },
      onClockChanged: (period) => {
        const [from, until] = [period.from, period.until].map((time) => new Date(time).toISOString());
        log.warn('period_not_restorable', { from, until, reason: "the cluster's clock was changed" });
      },
    });
  }

  async run(): Promise<void> {
    const { intervalMs = BACKUP_ARCHIVE_INTERVAL_MS } = this.#options;
    await Promise.all([
      this.#repeat('report', RETRY_MS, () => this.#report().then(() => intervalMs)),
      this.#repeat('archive', RETRY_MS, () => this.#archiver.step()),
      this.#repeat('backup', BACKUP_RETRY_MS_MAX, () => this.#backUpIfDue()),
    ]);
    await this.#archiver.flush();
  }

  /** Runs `step`, which resolves with the pause that follows it, until the service stops. */
  async #repeat(task: Task, retryMsMax: number, step: () => Promise<number>): Promise<void> {
    const { signal } = this.#options;
    for (let retryMs = RETRY_MS; !signal.aborted; ) {
      try {
        const pauseMs = await step();
        this.#setProblem(task, task === 'archive' ? this.#archiver.problem : null);
        retryMs = RETRY_MS;
        await pause(pauseMs, signal);
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
        if (!signal.aborted) this.#setProblem(task, error);
        await pause(retryMs, signal);
        retryMs = Math.min(2 * retryMs, retryMsMax);
      }
    }
  }

  /** Logs when a task starts to fail, and when it works again. */
  #setProblem(task: Task, error: RingkeepError | null): void {
    const { log } = this.#options;
    if (error === null) {
      if (this.#problems.delete(task)) log.info(`${task}_recovered`);
      return;
    }
    if (!this.#problems.get(task)?.startsWith(error.code))
      log.warn(`${task}_failed`, { code: error.code, reason: error.message });
    this.#problems.set(task, error.message);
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
    const problem = this.#problems.get('archive') ?? this.#problems.get('backup') ?? gap;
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
