/** Clusters of real processes, started here or running already: their processes, the links between them, their health. */
export { type EtcdMember, makeLeader, whenLed } from './etcd.ts';
export { deliveredBy, Flow, type FlowShape } from './link-proxy.ts';
export { everyWay, Links, type Way } from './links.ts';
export { processOf, whenIn } from './local-process.ts';
export { ClusterProcess, eventually, type Launch, STEP_MS } from './process.ts';
export { ledBy, ProcessCluster, prepareProcesses } from './process-cluster.ts';
export { OwnRecovery, revive } from './recovery.ts';
export { Renewals } from './renewals.ts';
export { RunningCluster, RunningMember } from './running-cluster.ts';
export type {
  ChaosCluster,
  ClusterSize,
  Comparison,
  Difference,
  FaultFamily,
  Member,
  Recovery,
  RenewalFacts,
  Target,
} from './target.ts';
export { prepareZones } from './zoned-cluster.ts';
export type { Zones } from './zones.ts';
