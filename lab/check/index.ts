/** The linearizability checker: check.ts judges a history, timeline.ts draws what is illegal. command.ts is `ringkeep check-history`. */
export { type CheckReport, checkHistory } from './check.ts';
export type { Counterexample } from './key-check.ts';
export { type KeyOperations, renderIllegal, renderOperations } from './timeline.ts';
