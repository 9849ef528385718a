/**
 * Implements transactions and cluster snapshots in the SDK (docs/internals/transactions.md). Start reading at
 * run.ts for a transaction, and at snapshot.ts for a snapshot.
 */
export type { Attempt } from './attempt.ts';
export type { CallIdentity } from './marker.ts';
export { commitSpec, TransactionRequests } from './requests.ts';
export { type RunSettings, runAttempts, runToCommit, type TransactionOptions } from './run.ts';
export { Snapshot, SnapshotKeyspace } from './snapshot.ts';
export { type SnapshotOptions, sendToViews, takeSnapshot } from './take-snapshot.ts';
export {
  runTransact,
  type TransactMessage,
  type TransactOperation,
  type TransactReceipt,
  type TransactResult,
} from './transact.ts';
export {
  checkTransaction,
  runTransaction,
  Transaction,
  type TransactionKeyspaceOptions,
} from './transaction.ts';
