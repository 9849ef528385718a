/**
 * The client workloads that run during faults, each with its final verification. harness.ts holds the code
 * that they share.
 */

export { Duplicates } from './duplicates.ts';
export {
  type Guarantee,
  keysIn,
  nowUs,
  type Violation,
  type Workload,
  WorkloadHarness,
} from './harness.ts';
export { HOT_PREFIX, HotKeys } from './hot-keys.ts';
export { Bank, Inserts, LeaderAckWrites } from './inserts.ts';
export { emptyKeyspace } from './keyspace.ts';
export { ListAppend } from './list-append.ts';
export { MinorityProbes } from './minority-probes.ts';
export { describeReplicaValue, readFromNodes } from './node-client.ts';
export { AvailabilityProbes, READ_PROBE_PREFIX, WeakReads, WRITE_PROBE_PREFIX } from './observers.ts';
export { PER_CLIENT_PREFIX, PerClientKeys } from './per-client-keys.ts';
export { mapAfter, modulusFor, rawRequest } from './raw-request.ts';
export { Counters, Registers } from './registers.ts';
export { SALTED_COUNTER_PREFIX, SaltedCounters } from './salted-counters.ts';
export { type TimedWriter, TimedWrites } from './timed-writes.ts';
export { TransactionClients, type TransactionCounts } from './transaction-clients.ts';
export { Transfers } from './transfers.ts';
export { Watchers } from './watchers.ts';
