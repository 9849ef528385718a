/** Defines the contracts between a node and its replicas: options, effects and the `Host` interface. */
export { ClusterClock, NO_ADDRESS } from './cluster-clock.ts';
export { ConfirmRounds } from './confirm-rounds.ts';
export { type DiskMeasurement, DiskStatus, SPACE_CHECK_MS } from './disk-status.ts';
export { EffectLists } from './effect-lists.ts';
export {
  CORE_EVENTS,
  type CoreEvent,
  type Effects,
  type ReplyEffect,
  type WalReadEffect,
} from './effects.ts';
export type { Host } from './host.ts';
export type { NodeCoreOptions, RestoreInput } from './options.ts';
export { PeerActivity, SILENT_MS } from './peer-activity.ts';
export {
  awaitsOwnDisk,
  awaitsReplication,
  markAppended,
  markAwaitingQuorum,
  markReplicated,
  type RequestHandle,
  serviceMsOf,
  timeoutOf,
  waitedMsOf,
} from './request-handle.ts';
export { NO_SLOT, type SlotRequests, WRITE_SLOTS, WriteSlots } from './write-slots.ts';
