/**
 * Creates the records of a new cluster, and rebuilds records that the topology store has lost or rolled back.
 */
export { type Formation, stepFormation } from './formation.ts';
export { recoverQuorums } from './quorum-recovery.ts';
export { stepRebuild } from './rebuild.ts';
export { checkLoadedRecord, contradicts, isContradicted, isContradictedByReplicas } from './stale-records.ts';
