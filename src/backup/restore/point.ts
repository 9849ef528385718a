/** Chooses the backup and the segments from which a requested moment is restored, or says why there are none. */
import { RingkeepError } from '../../common/errors.ts';
import { escapeText } from '../../common/text.ts';
import {
  backupIdOf,
  type Catalog,
  type DamagedFileError,
  latestBase,
  type Manifest,
  periodOf,
  periodsOf,
  type SegmentName,
  segmentsAfter,
} from '../files/index.ts';

/** The moment to restore: a backup by its id, a time in Unix ms, or without either the latest state. */
export interface Moment {
  readonly backup?: string | undefined;
  readonly until?: number | undefined;
}

/** What a restore reads. */
export interface RestorePoint {
  readonly backup: Manifest;
  /** The archive after the backup. It may go on after `until`. */
  readonly segments: readonly SegmentName[];
  /** The entries up to this time are applied. Infinity for the latest state. */
  readonly until: number;
  /** The result has every write that was acknowledged before this time. */
  readonly time: number;
  /** The unreadable manifests of newer backups, which might have given a later state. */
  readonly damage: readonly DamagedFileError[];
}

function iso(time: number): string {
  return new Date(time).toISOString();
}

function notRestorable(catalog: Catalog, until: number, cause: string | false = false): RingkeepError {
  const periods = periodsOf(catalog);
  const backup = catalog.backups.findLast(({ time }) => time <= until);
  const before = periods.findLast((period) => period.until < until && period.until > (backup?.time ?? 0));
  const after = catalog.backups.find(({ time }) => time > until);
  const later = cause ? periods.find(({ from }) => from > until) : undefined;
  const options = [
    cause,
    before
      ? `the nearest earlier moment is --until ${iso(before.until)}`
      : backup && `the nearest earlier moment is --backup ${backup.id} (${iso(backup.time)})`,
    later && later.from < (after?.time ?? Number.POSITIVE_INFINITY)
      ? `the nearest later one is --until ${iso(later.from)}`
      : after
        ? `the nearest later one is --backup ${after.id} (${iso(after.time)})`
        : 'omit --until to restore the latest state',
    periods.length === 0 && !cause && 'moments between backups need the archive of `ringkeep backup run`',
  ];
  return new RingkeepError(
    'INVALID_ARGUMENT',
    `${iso(until)} cannot be restored: ${options.filter(Boolean).join('; ')}`,
  );
}

/**
 * Chooses what to read for a moment.
 * @throws RingkeepError INVALID_ARGUMENT if the target does not have that moment, or DAMAGED
 */
export function choosePoint(catalog: Catalog, { backup: id, until }: Moment): RestorePoint {
  const { backups, damagedManifests } = catalog;
  if (id !== undefined) {
    const backup = backups.find((each) => each.id === id);
    if (backup !== undefined)
      return { backup, segments: [], until: backup.time, time: backup.time, damage: [] };
    const unknown = new RingkeepError(
      'INVALID_ARGUMENT',
      `there is no backup ${escapeText(id)}; see \`ringkeep backup list\``,
    );
    throw damagedManifests.find(({ file }) => backupIdOf(file) === id) ?? unknown;
  }
  const latest = latestBase(catalog);
  if (latest === undefined)
    throw (
      damagedManifests[0] ?? new RingkeepError('INVALID_ARGUMENT', 'the location has no complete backup yet')
    );
  if (until === undefined) {
    const segments = segmentsAfter(catalog, latest);
    const damage = damagedManifests.filter(
      ({ file }) => backupIdOf(file)!.slice(0, 16) >= latest.id.slice(0, 16),
    );
    return {
      backup: latest,
      segments,
      until: Number.POSITIVE_INFINITY,
      time: periodOf(latest, segments).until,
      damage,
    };
  }
  const change = catalog.clockChanges.find((period) => period.from < until && until <= period.until);
  if (change !== undefined) {
    const cause = `the cluster's clock was changed, so the archive cannot tell what came before this moment (${change.name})`;
    throw notRestorable(catalog, until, cause);
  }
  const backup = backups.findLast(
    (each) => each.time <= until && periodOf(each, segmentsAfter(catalog, each)).until >= until,
  );
  if (backup === undefined) throw notRestorable(catalog, until);
  const segments = until > backup.time ? segmentsAfter(catalog, backup) : [];
  return { backup, segments, until, time: until, damage: [] };
}
