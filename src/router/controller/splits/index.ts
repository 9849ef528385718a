/**
 * Splits partitions (docs/internals/splits.md). `child-copies.ts` has the children copied, `split-steps.ts` starts the
 * cut-overs, and `child-start.ts` turns a reported split into the child's first record.
 */
export { adoptOrigin, countImpliedBy, originOf } from './child-start.ts';
export { stepSplits } from './split-steps.ts';
