/**
 * This module runs transactions across partitions, and snapshots of the whole cluster
 * (docs/internals/transactions.md). Start reading at transactions.ts.
 */
export { ClusterSnapshots } from './cluster-snapshots.ts';
export { TransactionUsage } from './context.ts';
export { TransactionInspector, type TransactionStats } from './inspector.ts';
export type { KeptWrites } from './recent-writes.ts';
export { Transactions } from './transactions.ts';
