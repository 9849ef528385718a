/**
 * The history checker. check.ts checks a history, transactions/check.ts checks its transactions, timeline.ts draws
 * illegal histories, and command.ts implements `ringkeep check-history`.
 */
export { type CheckReport, checkHistory } from './check.ts';
export type { Counterexample } from './key-check.ts';
export { type KeyOperations, renderIllegal, renderOperations, renderTransactions } from './timeline.ts';
export {
  checkTransactions,
  formatTransactionReport,
  type ReportedAnomaly,
  type TransactionReport,
} from './transactions/check.ts';
