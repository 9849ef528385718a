/**
 * Exports the objects that applications use: the client, its keyspaces and its admin interface. To trace a
 * put through the code, start in keyspace.ts.
 */
export {
  ClientAdmin,
  type HealthOptions,
  type HotOptions,
  type SaltCounterOptions,
  type SaltedKey,
  type SaltOptions,
  type SlowOptions,
  type UnsaltOptions,
} from './admin.ts';
export { type BackupReport, displayText } from './admin-backups.ts';
export { isControllerChange } from './admin-endpoints.ts';
export type { PartitionRecovery, RecoverOptions, RecoveryPlan, RecoverySurvivor } from './admin-recovery.ts';
export type {
  EventsOptions,
  SampleOptions,
  SampleResult,
  TransactionFiguresOptions,
} from './admin-sample.ts';
export type { PlanSplitOptions, SplitOptions, SplitSettingsChange } from './admin-splits.ts';
export { connectClient, createClient, RingkeepClient } from './client.ts';
export type { ConnectOptions } from './connect-options.ts';
export { connectPrimary } from './connect-primary.ts';
export { type AccessOptions, credentialsOf, followingSources, type TlsOptions } from './credentials.ts';
export { Keyspace, type KeyspaceOptions } from './keyspace.ts';
export { type Figures, type Frame, Monitor, processesWithRates } from './monitor.ts';
export { SharedKeyspace, type SharedPutOptions, type SharedWriteOptions } from './shared-keyspace.ts';
