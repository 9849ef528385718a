/** Turns the status replies of routers and nodes into the model of a cluster. This module does no I/O. */
export { buildModel, type ClusterModel, type DirectReplies } from './cluster.ts';
export { type EncryptionSummary, listEncryption, type ProcessEncryption } from './encryption.ts';
export { damageVitals, healthFactsOf, membersOf, nodesNeededForHealth, statusRank } from './health-facts.ts';
export type { NodeModel, NodeSelfReport, NodeSummary } from './nodes.ts';
export type { PartitionSummary } from './partitions.ts';
export {
  type ControlSummary,
  EMBEDDED_STORE,
  mergeRouterStatus,
  type RouterSummary,
  routersIn,
} from './routers.ts';
export { type ProcessSecurity, type SecuritySummary, summarizeSecurity } from './security.ts';
export * from './splits.ts';
export * from './status-json.ts';
