/** What clients do while faults are on, and what must hold of it at the end. workbench.ts has what all workloads share. */
export { CROWD, Crowd } from './crowd.ts';
export { Duplicates } from './duplicates.ts';
export { HOT, HotKeys } from './hot-keys.ts';
export { Bank, EarlyWrites, Inserts } from './inserts.ts';
export { emptyKeyspace } from './keyspace.ts';
export { MinorityProbes } from './minority-probes.ts';
export { describeHeld, heldBy } from './node-client.ts';
export { Observers, PROBE_READS, PROBE_WRITES, Probes } from './observers.ts';
export { rawRequest } from './raw-request.ts';
export { Counters, Registers } from './registers.ts';
export { SaltedCounters, SPREAD } from './salted-counters.ts';
export { Watchers } from './watchers.ts';
export { type Breach, type Guarantee, keysIn, nowUs, Workbench, type Workload } from './workbench.ts';
