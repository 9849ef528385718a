/** The linearizability checker: check.ts judges a history, timeline.ts draws what is illegal. command.ts is `ringkeep check-history`. */
export { type CheckReport, checkHistory } from './check.ts';
export type { Illegal } from './key-check.ts';
export { renderIllegal, renderOperations, type ShownOperations } from './timeline.ts';
