/** Reads a cluster into a target: backups, and the archive of changes. */
export { Archiver, type ArchiverOptions } from './archiver.ts';
export { ClusterReader, clusterTimeOf, LOG_REQUESTS_AT_A_TIME } from './cluster-reader.ts';
export { type BackupProgress, type CreateOptions, createBackup } from './create.ts';
