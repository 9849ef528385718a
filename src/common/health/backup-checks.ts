/**
 * Finds the backup services that are late. A cluster without backups has no problem, and neither has a target
 * without a service, because nothing says when its next backup is due.
 */
import { ARCHIVE_LAG_WARNING_MS } from '../limits.ts';
import type { BackupService, BackupStatus, ClusterFacts } from './facts.ts';
import type { HealthProblem } from './problems.ts';
import { durationText } from './wording.ts';

/** Returns how far a service is behind: its archive's lag or, before the first backup, its silence. */
export function archiveDelayMs({ lagMs, silentMs }: BackupService): number | null {
  return lagMs ?? silentMs;
}

function problemsOf({ target, location, ageMs, service }: BackupStatus): HealthProblem[] {
  if (service === null) return [];
  const { lagMs, silentMs, overdueMs, everyMs, problem } = service;
  const silence = (silentMs ?? 0) > ARCHIVE_LAG_WARNING_MS ? durationText(silentMs!) : null;
  const cause = silence
    ? ` Its service has not reported for ${silence}.`
    : problem && ` Its service says: ${problem}`;
  const action = `Check that \`ringkeep backup run\` is running, and read its log. If the target is retired, run \`ringkeep backup forget ${target}\`.`;
  const shared = { severity: 'warning', subject: target, action } as const;
  const problems: HealthProblem[] = [];
  if ((archiveDelayMs(service) ?? 0) > ARCHIVE_LAG_WARNING_MS) {
    const state = lagMs === null ? 'has no base backup' : `is ${durationText(lagMs)} behind`;
    problems.push({
      ...shared,
      kind: 'archive_lagging',
      message: `The archive in ${location} ${state}.${cause}`,
    });
  }
  if (overdueMs > 0) {
    const state =
      ageMs === null
        ? `There is no backup in ${location}`
        : `The last backup in ${location} is ${durationText(ageMs)} old`;
    const message = `${state}, although one is due every ${durationText(everyMs)}.${cause}`;
    problems.push({ ...shared, kind: 'backup_late', message });
  }
  return problems;
}

/** Returns a problem for each archive that is behind, and for each scheduled backup that is late. */
export function backupProblems({ backups }: ClusterFacts): HealthProblem[] {
  return backups?.flatMap(problemsOf) ?? [];
}
