/** Reads a cluster into a target: backups, and the archive of changes. */
export { Archiver, type ArchiverOptions } from './archiver.ts';
export {
  ClusterReader,
  clusterTimeOf,
  LOG_REQUESTS_AT_A_TIME,
  type LogPage,
  type RequestOptions,
} from './cluster-reader.ts';
export { type BackupProgress, type CreateOptions, createBackup } from './create.ts';
export { findLogBreak, marksOf, type ReadHistory, readCluster, readHistory } from './history.ts';
export { LogFollower } from './log-follower.ts';
export {
  explainReadError,
  HistoryLostError,
  type LogPosition,
} from './log-position.ts';
export { settledCut } from './settled-cut.ts';
export { SlicePages } from './slice-pages.ts';
export { readHeldMoment, readHolding } from './standby.ts';
