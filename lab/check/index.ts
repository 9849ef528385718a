/**
 * The linearizability checker. check.ts checks a history, timeline.ts draws illegal histories, and command.ts
 * implements `ringkeep check-history`.
 */
export { type CheckReport, checkHistory } from './check.ts';
export type { Counterexample } from './key-check.ts';
export { type KeyOperations, renderIllegal, renderOperations } from './timeline.ts';
