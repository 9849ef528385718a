/**
 * Judges the health of a cluster, without I/O. `ringkeep status`, `db.admin.health()` and the controller's
 * metrics all call `judgeHealth`, so they apply the same rules (docs/operate/health.md).
 */
export { archiveDelayMs, BACKUP_TASKS, type BackupTask, clockDifferenceText } from './backup-checks.ts';
export type {
  AvoidanceStatus,
  BackupService,
  BackupStatus,
  BackupVerification,
  ClusterFacts,
  NodeFacts,
  NodeVitalFacts,
  RouterFacts,
  TokenFacts,
} from './facts.ts';
export { judgeHealth, judgeUnanswered } from './judge.ts';
export { isPairReadOnly, linkSubject, linkText } from './link-checks.ts';
export * from './link-facts.ts';
export { checkPartitions } from './partition-checks.ts';
export {
  HEALTH_STATES,
  type HealthProblem,
  type HealthReport,
  type HealthState,
  PROBLEM_KINDS,
  type ProblemKind,
  type ProblemSeverity,
  partitionsWith,
} from './problems.ts';
export { expiringTokens } from './security-checks.ts';
export { listText, partitionsText } from './wording.ts';
