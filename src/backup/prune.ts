/**
 * Removes old backups and segments from a target, and the files that no backup needs.
 * INVARIANT: a file is removed only if no kept backup, and no backup that may still be running or resumed, names it.
 * INVARIANT: manifests are removed before their files, so an interrupted run leaves only garbage for the next one.
 */
import { RingkeepError } from '../common/errors.ts';
import { BACKUP_RESUME_MS } from '../common/limits.ts';
import {
  backupIdOf,
  type Catalog,
  filesOf,
  latestBase,
  type Manifest,
  manifestName,
  PRUNED_FILE,
  parseSegmentName,
  type Repository,
  readCatalog,
  unfinishedName,
} from './files/index.ts';

const DAY_MS = 86_400_000;
/** The length of each unit of `--keep`. Periods are counted from a Monday, 00:00 UTC. */
export const KEEP_UNITS_MS = {
  h: 3_600_000,
  d: DAY_MS,
  w: 7 * DAY_MS,
  mo: 30 * DAY_MS,
  y: 365 * DAY_MS,
} as const;
const FIRST_MONDAY_MS = 4 * DAY_MS;
/** Segments are kept for this long before the oldest that is needed, because those of two services overlap. */
const OVERLAP_MS = 60_000;

/** Keeps the last backup of each period of `unitMs`, for `count` times that length. */
export interface KeepRule {
  readonly count: number;
  readonly unitMs: number;
}

/** The options of `prune`. */
export interface PruneOptions {
  /** At least one rule. Within the shortest of their spans, every backup and every moment is kept. */
  readonly keep: readonly KeepRule[];
  /** Removes nothing. */
  readonly isDryRun?: boolean;
}

/** What `prune` has removed and kept. Backups are given by id. */
export interface PruneResult {
  readonly keptBackups: string[];
  readonly removedBackups: string[];
  readonly removedFiles: number;
  readonly removedBytes: number;
}

/**
 * Chooses the backups to keep, and the time from which on they keep their archive. Ages count from the newest moment
 * in the target, so nothing expires while no backups are taken.
 */
export function chooseKept(
  catalog: Catalog,
  keep: readonly KeepRule[],
  now: number,
): { kept: Manifest[]; archiveFrom: number } {
  const { backups, segments } = catalog;
  const newest = Math.min(now, Math.max(backups.at(-1)?.time ?? 0, segments.at(-1)?.until ?? 0));
  const windowStart = newest - Math.min(...keep.map(({ count, unitMs }) => count * unitMs));
  // The last backup before the window need not be the one whose archive reaches furthest into it.
  const older = backups.filter(({ time }) => time <= windowStart);
  const archiveFrom = (latestBase({ ...catalog, backups: older }) ?? backups[0])?.time ?? 0;
  const kept = backups.filter(
    ({ time }, at) =>
      time >= archiveFrom ||
      keep.some(({ count, unitMs }) => {
        const periodOf = (moment: number): number => Math.floor((moment - FIRST_MONDAY_MS) / unitMs);
        const isLastOfPeriod = periodOf(backups[at + 1]!.time) > periodOf(time);
        return isLastOfPeriod && periodOf(time) >= periodOf(newest - count * unitMs);
      }),
  );
  return { kept, archiveFrom: Math.max(archiveFrom, catalog.archiveFrom) };
}

/**
 * Prunes a target. It is safe while backups are taken, but not while a removed backup is being restored.
 * @throws RingkeepError DAMAGED if a manifest cannot be read, because the files that it needs are then unknown
 */
export async function prune(repository: Repository, { keep, isDryRun }: PruneOptions): Promise<PruneResult> {
  const catalog = await readCatalog(repository);
  const [damage] = [...catalog.damagedManifests, ...catalog.damagedProgress];
  if (damage !== undefined) {
    const advice =
      'Nothing was removed. Put the file back, or give its backup up: delete the file and take a new backup';
    throw new RingkeepError('DAMAGED', `the backup file ${damage.file} ${damage.problem}. ${advice}`);
  }
  const { kept, archiveFrom } = chooseKept(catalog, keep, Date.now());
  const removed = catalog.backups.filter((backup) => !kept.includes(backup));
  const attempts = [...catalog.unfinished, ...catalog.superseded];
  const live = attempts.filter(({ updatedAt }) => updatedAt > Date.now() - 2 * BACKUP_RESUME_MS);
  const abandoned = attempts.filter((copy) => !live.includes(copy));
  const needed = new Set([...kept, ...live].flatMap(filesOf).map(({ name }) => name));
  const data = [...catalog.dataFiles]
    .filter(([name]) => !needed.has(name) && !live.some(({ id }) => id === backupIdOf(name)))
    .map(([name, bytes]) => ({ name, bytes }));
  const anchors = kept
    .filter(({ time }) => time >= archiveFrom)
    .flatMap(({ anchor }) => parseSegmentName(anchor ?? '')?.until ?? []);
  const keepFrom = Math.min(archiveFrom, ...anchors) - OVERLAP_MS;
  // The service continues after the newest segment.
  const segments = catalog.segments.slice(0, -1).filter(({ until }) => until < keepFrom);
  const clockChanges = catalog.clockChanges.filter(({ until }) => until < keepFrom);
  const files = [...segments, ...clockChanges, ...data];
  if (!isDryRun) {
    if (segments.length > 0) await repository.writeJson(PRUNED_FILE, { archiveFrom });
    await repository.target.delete(removed.map(({ id }) => manifestName(id)));
    await repository.target.delete(files.map(({ name }) => name));
    await repository.target.delete(abandoned.map(({ id }) => unfinishedName(id)));
  }
  return {
    keptBackups: kept.map(({ id }) => id),
    removedBackups: removed.map(({ id }) => id),
    removedFiles: files.length + removed.length + abandoned.length,
    removedBytes: files.reduce((sum, { bytes }) => sum + bytes, 0),
  };
}
