/** Clusters of real processes, started here or running already: their processes, the links between them, their health. */
export { deliveredBy, Flow, type FlowShape } from './link-proxy.ts';
export { Links, type Way } from './links.ts';
export { processOf, whenIn } from './local-process.ts';
export { ClusterProcess, eventually, type Launch, STEP_MS } from './process.ts';
export { ledBy, ProcessCluster, prepareProcesses } from './process-cluster.ts';
export { OwnRecovery, revive } from './recovery.ts';
export { RunningCluster, RunningMember } from './running-cluster.ts';
export type {
  ChaosCluster,
  ClusterSize,
  Comparison,
  Difference,
  FaultFamily,
  Member,
  Recovery,
  Target,
} from './target.ts';
