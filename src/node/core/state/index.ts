/** The replicated state of a partition: log entries, the state machine that applies them, and how its rows lie in the store. */
export { answerOf, damagedRead, failedRead, shown } from './answers.ts';
export { counterOf, countOf, isBlind, needsOf, touchedKeys } from './apply.ts';
export { changeableKeys, checkedKeys, involvesExpiry, isExpired } from './apply-expiry.ts';
export { canBeSalted } from './apply-salts.ts';
export { type DedupLimits, DedupTable, dedupLimits } from './dedup-table.ts';
export {
  type Ack,
  type Command,
  type Condition,
  canWait,
  decodeEntry,
  type Entry,
  encodeEntry,
  isGated,
  isSaltCommand,
  type KeyCommand,
  keyCommands,
  NO_CONDITION,
  peekEntry,
  type RequestId,
  UnknownEntryError,
  type WriteCommand,
} from './entry.ts';
export { EpochStarts } from './epoch-starts.ts';
export { fingerprintOf, recordKey } from './idempotency.ts';
export {
  type AppliedMark,
  absoluteKey,
  behindApplied,
  DamagedRowError,
  type DueKey,
  decodeApplied,
  decodeValue,
  encodeApplied,
  expiryRow,
  generationOf,
  openRow,
  RECORD_MARK,
  relativeKey,
  rowKey,
  type StoredValue,
  sealRow,
  splitExpiryRow,
  splitUserKey,
  storeKey,
  storeRange,
  TABLE_DEDUP,
  TABLE_EPOCHS,
  TABLE_EXPIRIES,
  TABLE_META,
  TABLE_OUTCOMES,
  TABLE_RESULTS,
  TABLE_VALUES,
  userKey,
  verifyRow,
} from './layout.ts';
export { entryOf, type LogItem, ReplicaLog } from './log.ts';
export {
  ALL_KEYS,
  hasLostKeys,
  hexOf,
  isLost,
  lostRefusal,
  needsLostKey,
  shownLost,
  unlessLost,
} from './lost-keys.ts';
export { Machine, type MachineHooks, type MachineState, Outcomes } from './machine.ts';
export { EXPIRY_ROW_BYTES, type ExpirySummary } from './new-expiries.ts';
export { effectsOf, type KeyEffect, outcomeRow } from './outcomes.ts';
export { blankState, readState, replayDedup, restoreProblem, storedCheckpoint } from './recovery.ts';
export type { ItemResult, WriteResult } from './result.ts';
export { type CounterSet, isSubSet, type SaltSet, SaltSets, type SubSet } from './salt-sets.ts';
export { type StoreEffect, type StoreRead, StoreReads } from './store-queue.ts';
export {
  closedSubRow,
  incrementOf,
  makeSetId,
  openSubRow,
  readSubRow,
  SUB_ROWS,
  type SubRow,
  subIncrement,
} from './sub-rows.ts';
