/**
 * The controller's view of the topology store, the nodes and each partition, and the rules for writing their
 * records.
 */
export { refuseLostDirectory, rejectStaleStart, writeNodes } from './admission.ts';
export {
  archiveTargets,
  archiveWaitMsMax,
  backupStatuses,
  describeArchiveWait,
  forgetBackups,
  lacksArchiveLog,
  rebuildBackups,
  reportBackup,
  reportStartFailure,
  stepBackups,
} from './backup-targets.ts';
export {
  backlogMsOf,
  Context,
  emit,
  isResendDue,
  type MoveConfiguration,
  PartitionState,
  type PlannedChange,
  recordPromise,
  recordSend,
  updateLeaderCount,
  writeRecord,
} from './context.ts';
export {
  type CasEffect,
  type CasOutcome,
  CONTROLLER_EVENTS,
  type ControllerEvent,
  type Effects,
  Outbox,
  type ReadEffect,
} from './effects.ts';
export { allocateReplica, lacksKey } from './encryption.ts';
export { FIRST_CONTACT_MS } from './failure-detector.ts';
export { isAdmitted } from './node-starts.ts';
export type { NodeAttachment, NodeState } from './nodes.ts';
export { type BootstrapOptions, CONTROLLER_DEFAULTS, type ControllerOptions } from './options.ts';
export { protocolGate, refuseBelowGate, stepProtocolGate, supportedProtocol } from './protocol-gate.ts';
export {
  bootstrapRecord,
  checkRebuilt,
  checkRecovered,
  checkTransition,
  confirmEstablished,
  hasReplica,
  hasTwoVotersOnly,
  neverHadLeader,
  nextVoterSets,
  quorumSets,
  REVISION_JUMP,
  replicasToSeal,
  reserve,
  sameLeader,
  sameRecord,
  sameSet,
  withChild,
  withJump,
  withLeader,
  withLearners,
} from './record-rules.ts';
export { refuse } from './refuse.ts';
export { forgetRouter, missingRouters, observeRouters, stepRouterRoster } from './router-roster.ts';
export type { ChildOrigin, KnownRouter } from './store-entries.ts';
export {
  isGone,
  isMember,
  type MovePlan,
  type PlacementGoal,
  type StoreChange,
  type StoreEntry,
  type StoreKey,
  type VoterMove,
} from './store-entries.ts';
export type { ConfirmedKeys } from './store-view.ts';
