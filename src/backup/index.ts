/**
 * Backs a cluster up and restores it, as a client of that cluster (docs/internals/backup.md). Start reading at
 * capture/create.ts for a backup, and at restore/state.ts for a restore.
 */
export {
  type BackupProgress,
  ClusterReader,
  clusterTimeOf,
  createBackup,
  explainReadError,
  findLogBreak,
  HistoryLostError,
  LOG_REQUESTS_AT_A_TIME,
  LogFollower,
  type LogPage,
  type LogPosition,
  marksOf,
  type ReadHistory,
  type RequestOptions,
  readCluster,
  readHeldMoment,
  readHistory,
  SlicePages,
} from './capture/index.ts';
export * from './changes/index.ts';
export {
  ancestorIn,
  type Catalog,
  chainOf,
  DamagedFileError,
  DESCRIPTOR_FILE,
  FIRST_RECORD_NAME,
  filesOf,
  joinPeriods,
  type Manifest,
  mapOfList,
  NameTable,
  openForReading,
  openForWriting,
  type Period,
  parseSegmentName,
  type Repository,
  readCatalog,
  TemporaryFile,
  targetGoneError,
  UnreadableFileError,
} from './files/index.ts';
export { readLaterSettings } from './later-withdrawals.ts';
export { checkSignal, pause, Throttle } from './pacing/index.ts';
export { prune } from './prune.ts';
export { Inspection } from './restorable/index.ts';
export * from './restore/index.ts';
export { type KeepRule, parseKeepRules } from './retention.ts';
export { runBackupService } from './service/index.ts';
export * from './settings.ts';
export * from './targets/index.ts';
export { type Verification, verify } from './verify.ts';
