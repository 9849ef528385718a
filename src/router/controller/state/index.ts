/** What the controller knows of the store, the nodes and each partition, and the rules for writing their records. */
export { refuseRun, writeNodes } from './admission.ts';
export {
  backoff,
  Context,
  countLeader,
  emit,
  hearPromise,
  isDue,
  type MoveConfiguration,
  noteSent,
  PartitionState,
  type PlannedChange,
  writeRecord,
} from './context.ts';
export {
  type CasEffect,
  type CasOutcome,
  type ControllerEvent,
  type Effects,
  Outbox,
  type ReadEffect,
} from './effects.ts';
export type { NodeAttachment, NodeState } from './nodes.ts';
export { type BootstrapOptions, CONTROLLER_DEFAULTS, type ControllerOptions } from './options.ts';
export { protocolGate, refuseBelowGate, stepProtocolGate, supportedProtocol } from './protocol-gate.ts';
export {
  bootstrapRecord,
  checkRebuilt,
  checkTransition,
  confirmEstablished,
  establish,
  hasReplica,
  hasTwoVotersOnly,
  neverLed,
  quorumSets,
  REVISION_JUMP,
  reserve,
  sameLeader,
  sameRecord,
  sameSet,
  sealedReplicas,
  setsFor,
  withLearners,
} from './record-rules.ts';
export { isAdmitted } from './runs.ts';
export {
  type Goal,
  isGone,
  isMember,
  type MovePlan,
  type StoreChange,
  type StoreEntry,
  type StoreKey,
  type VoterMove,
} from './store-entries.ts';
export type { Settled } from './store-view.ts';
