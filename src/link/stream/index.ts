/** Copies the writes of one cluster to another. Start reading at link.ts. */
export { beginCopy, copyUntil, describeCopy, orderCopy, usedKeyspaces } from './copy.ts';
export { checkEncryption, type EncryptionOptions } from './encryption.ts';
export { type Comparison, compareHistories, compareWith, historyOf } from './histories.ts';
export { compareValueLimits, describeError, historyIntervalMs, LinkTask, stateOf } from './link-task.ts';
export { checkMarks, LogSource, positionAt } from './log-source.ts';
export { clocksOf, itemOfKey, leadsAt, toLogTimes } from './log-times.ts';
export { indexesOf, Member } from './member.ts';
export { scanRecords } from './record-pages.ts';
export { stateOfRecords } from './record-state.ts';
export {
  addressOf,
  deleteOf,
  isCopied,
  isRecord,
  putOf,
  type Row,
  readRow,
  readStored,
  readUndoingRow,
  rowName,
} from './rows.ts';
export { READS_AT_A_TIME, Steps } from './steps.ts';
export { type Scope, STANDBY_SCOPE, Target } from './target.ts';
