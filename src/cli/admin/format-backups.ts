/** Formats the backup targets of a cluster for `status`. */
import { type BackupService, type BackupStatus, durationText } from '../../common/health/index.ts';
import { escapeText, formatTable } from '../shared/index.ts';

function archiveText(service: BackupService | null): string {
  if (service === null) return 'no service';
  const { archivedUntil, lagMs, problem } = service;
  const known = lagMs === null ? 'waiting for a report' : `${durationText(lagMs)} behind`;
  const state = archivedUntil === null ? 'no base backup yet' : known;
  return problem === '' ? state : `${state}: ${escapeText(problem)}`;
}

/** Returns a table of the backup targets, or says that there is none. Empty if `backups` is null, which is unknown. */
export function backupsText(backups: readonly BackupStatus[] | null): string {
  if (backups === null) return '';
  if (backups.length === 0) return 'No backups are known. `ringkeep backup create` takes one.';
  const rows = backups.map(({ target, location, ageMs, service }) => [
    ...[escapeText(location), target],
    ...[ageMs === null ? 'none' : `${durationText(ageMs)} ago`, archiveText(service)],
  ]);
  return formatTable([['BACKUP TARGET', 'ID', 'LAST BACKUP', 'ARCHIVE'], ...rows]);
}
