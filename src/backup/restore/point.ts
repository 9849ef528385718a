/**
 * Chooses the backup and the segments from which a requested moment is restored, or says why there are none.
 * INVARIANT: if the inspection knows an intact way to the moment, the point is such a way.
 */

import type { PartitionMap } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import { BACKUP_ARCHIVE_INTERVAL_MS, BACKUP_IDLE_INTERVAL_MS } from '../../common/limits.ts';
import { escapeText } from '../../common/text/text.ts';
import {
  backupIdOf,
  chainOf,
  DamagedFileError,
  type Manifest,
  mapOfList,
  rightlyDated,
  type StoredSegment,
  startOfBackup,
} from '../files/index.ts';
import { type Inspection, type RestorableMoment, reachingFurthest, type Span } from '../restorable/index.ts';

/** The moment to restore: a backup by its id, a time in Unix ms, or without either the latest state. */
export interface Moment {
  readonly backup?: string | undefined;
  readonly until?: number | undefined;
}

/** The backup and the archived segments that a restore reads. */
export interface RestorePoint {
  readonly backup: Manifest;
  /** The archive after the backup. It may go on after `until`. */
  readonly segments: readonly StoredSegment[];
  /** The entries up to this time are applied. Infinity for the latest state. */
  readonly until: number;
  /** The result has every write that was acknowledged before this time. */
  readonly time: number;
  /** The unreadable manifests of backups that began after `time`, and so had a later state. */
  readonly damage: readonly DamagedFileError[];
  /** One damaged file of each newer backup for which `backup` and the archive stand in. */
  readonly avoided: readonly DamagedFileError[];
}

function iso(time: number): string {
  return new Date(time).toISOString();
}

/** Returns the option of `restore` that selects a moment. */
export function optionFor({ time, backup }: RestorableMoment): string {
  return backup === null ? `--until ${iso(time)}` : `--backup ${backup} (${iso(time)})`;
}

/** Returns the error for a moment that the target does not have. It names the nearest ones that it has. */
export function notRestorable(inspection: Inspection, until: number, cause?: string): RingkeepError {
  const [before, after] = [inspection.nearestBefore(until), inspection.nearestAfter(until)];
  const isJustAfterEnd =
    !after && before && until - before.time <= BACKUP_IDLE_INTERVAL_MS + BACKUP_ARCHIVE_INTERVAL_MS;
  const options = [
    cause ??
      (isJustAfterEnd &&
        `the archive has not reached it; a running service extends it every ${BACKUP_IDLE_INTERVAL_MS / 1_000} s while nothing changes`),
    before && `the nearest earlier moment is ${optionFor(before)}`,
    after ? `the nearest later one is ${optionFor(after)}` : 'omit --until to restore the latest state',
    inspection.catalog.segments.length === 0 &&
      'moments between backups need the archive of `ringkeep backup run`',
  ];
  return new RingkeepError(
    'INVALID_ARGUMENT',
    `${iso(until)} cannot be restored: ${options.filter(Boolean).join('; ')}`,
  );
}

/**
 * Returns the way that loses least if none is intact: the intended segments, after the newest intact backup from which
 * the archive leads to the intended one. It is tried even without a salvage, because the selected keys may not need the
 * damaged files.
 */
function leastDamaged(inspection: Inspection, intended: Span): Span {
  const { time } = intended.backup;
  const base = inspection.intactBackups.findLast(
    (backup) =>
      chainOf(backup) === chainOf(intended.backup) &&
      backup.time <= time &&
      inspection.spanOf(backup).until >= time,
  );
  if (base === undefined || base === intended.backup) return intended;
  const before = inspection.spanOf(base).segments.filter(({ name }) => name <= intended.backup.anchor!);
  return { ...intended, backup: base, segments: [...before, ...intended.segments] };
}

function avoidedBy(inspection: Inspection, base: Manifest, time: number): DamagedFileError[] {
  const { backups, damagedManifests } = inspection.catalog;
  const isBetween = (moment: number): boolean => moment > base.time && moment <= time;
  return [
    ...backups
      .filter((backup) => isBetween(backup.time))
      .flatMap((backup) => inspection.damageOf(backup)[0] ?? []),
    ...damagedManifests.filter(({ file }) => backupIdOf(file)! > base.id && startOfBackup(file) <= time),
  ];
}

function chooseBackup({ catalog }: Inspection, id: string): RestorePoint {
  const backup = catalog.backups.find((each) => each.id === id);
  if (backup !== undefined)
    return { backup, segments: [], until: backup.time, time: backup.time, damage: [], avoided: [] };
  const text = `there is no backup ${escapeText(id)}; see \`ringkeep backup list\``;
  const damage = catalog.damagedManifests.find(({ file }) => backupIdOf(file) === id);
  throw damage ?? new RingkeepError('INVALID_ARGUMENT', text);
}

function chooseLatest(inspection: Inspection): RestorePoint {
  const { backups, damagedManifests } = inspection.catalog;
  // The spans are computed one at a time, because each may list most of the archive.
  const intended = reachingFurthest(
    rightlyDated(backups)
      .values()
      .map((backup) => inspection.intendedSpanOf(backup)),
  )!;
  const intact = inspection.latest;
  const last = intended.segments.at(-1);
  const isEnough =
    intact !== undefined &&
    intact.until >= intended.backup.time &&
    (intended.until === intended.backup.time || intact.segments.at(-1) === last);
  const { backup, segments } = isEnough ? intact : leastDamaged(inspection, intended);
  const time = Math.max(backup.time, segments.at(-1)?.until ?? 0);
  // An id has whole seconds, and those of one second have no order.
  const damage = damagedManifests
    .filter(({ file }) => backupIdOf(file)!.slice(0, 16) >= backup.id.slice(0, 16))
    .filter(({ file }) => time === backup.time || startOfBackup(file) + 1_000 > time);
  const avoided = avoidedBy(inspection, backup, time).filter((error) => !damage.includes(error));
  return { backup, segments, until: Number.POSITIVE_INFINITY, time, damage, avoided };
}

function chooseUntil(inspection: Inspection, until: number): RestorePoint {
  const { backups, clockChanges } = inspection.catalog;
  // That time is the one which `list` shows for the backup of a standby.
  const named = backups.findLast((each) => each.primaryTime === until && inspection.isIntact(each));
  if (named !== undefined) return chooseBackup(inspection, named.id);
  const change = clockChanges.find((period) => period.from < until && until <= period.until);
  if (change !== undefined) {
    const cause = `the cluster's clock was changed, so the archive cannot tell what came before this moment (${change.name})`;
    throw notRestorable(inspection, until, cause);
  }
  const earlier = backups.filter(({ time }) => time <= until);
  const intended = earlier.findLast((each) => inspection.intendedSpanOf(each).until >= until);
  if (intended === undefined) throw notRestorable(inspection, until);
  const intact = earlier.findLast(
    (each) => inspection.isIntact(each) && inspection.spanOf(each).until >= until,
  );
  const { backup, segments } = intact
    ? inspection.spanOf(intact)
    : leastDamaged(inspection, inspection.intendedSpanOf(intended));
  const avoided = avoidedBy(inspection, backup, until);
  return { backup, segments: until > backup.time ? segments : [], until, time: until, damage: [], avoided };
}

/**
 * Chooses the backup and segments to read for a moment, by the inspection's findings so far.
 * @throws RingkeepError INVALID_ARGUMENT if the target does not have that moment, or DAMAGED
 */
export function choosePoint(inspection: Inspection, { backup, until }: Moment): RestorePoint {
  if (backup !== undefined) return chooseBackup(inspection, backup);
  const { backups, damagedManifests } = inspection.catalog;
  if (backups.length === 0)
    throw (
      damagedManifests[0] ?? new RingkeepError('INVALID_ARGUMENT', 'the location has no complete backup yet')
    );
  return until === undefined ? chooseLatest(inspection) : chooseUntil(inspection, until);
}

/** Resolves with the partitions that the cluster had at a point, as the last intact segment up to its time shows them. */
export async function mapAt(
  inspection: Inspection,
  { backup, segments, time }: RestorePoint,
): Promise<PartitionMap> {
  for (const { name } of segments.filter(({ until }) => until <= time).reverse()) {
    const segment = await inspection.readSegment(name);
    if (segment instanceof DamagedFileError) continue;
    if (segment.parts.length > backup.cut.length) return mapOfList(segment, segment.parts);
    break;
  }
  return mapOfList(backup, backup.cut);
}
