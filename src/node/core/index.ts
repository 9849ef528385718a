/**
 * The node core contains all of a node's decision logic and does no I/O: it consumes events and produces
 * effects. Start reading at node-core.ts, then replica-driver.ts.
 */

export {
  CORE_EVENTS,
  type CoreEvent,
  type Effects,
  type NodeCoreOptions,
  type RequestHandle,
} from './host/index.ts';
export { Salting } from './hot-keys/index.ts';
export { GENERATIONS_PER_BOOT, NodeCore } from './node-core.ts';
export { initialMeta } from './replica-set.ts';
export { Leader, type LeaderRole, Replica } from './replication/index.ts';
export {
  ALL_KEYS,
  addRowChecksum,
  appliedMarkTrailer,
  type Command,
  commandDependencies,
  DamagedRowError,
  type DedupLimits,
  DedupTable,
  decodeApplied,
  decodeEntry,
  decodeTrailer,
  decodeValue,
  dedupLimits,
  describeLostRanges,
  EpochStarts,
  encodeApplied,
  encodeTrailer,
  expiryRow,
  generationOf,
  hasLostKeys,
  initialState,
  isArchivedSessionKey,
  isLost,
  keyCommands,
  keyToHex,
  Machine,
  type MachineState,
  NO_CONDITION,
  ReplicaLog,
  readCheckpointIndex,
  relativeKey,
  replayDedup,
  requiresProtocolGate,
  SESSION_ARCHIVE_RANGE,
  type StoredValue,
  type StoreEffect,
  SUB_COUNTER_PREFIX,
  storeKey,
  storeRange,
  stripRowChecksum,
  TABLE_DEDUP,
  TABLE_EPOCHS,
  TABLE_EXPIRIES,
  TABLE_META,
  TABLE_VALUES,
  UnknownEntryError,
  verifyRow,
} from './state/index.ts';
export type { CoreStats } from './stats.ts';
