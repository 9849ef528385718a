/** How records come to be: those of a new cluster, and those that the topology store has lost or forgotten. */
export { type Formation, stepFormation } from './formation.ts';
export { stepRebuild } from './rebuild.ts';
export { checkLoadedRecord, contradicts, isContradicted, isContradictedByReplicas } from './stale-records.ts';
