/**
 * Splits partitions (docs/internals/splits.md). `child-copies.ts` has the children copied, `split-steps.ts` starts the
 * cut-overs, and `child-start.ts` turns a reported split into the child's first record.
 * `split-commands.ts` takes the operator's orders, with the plan of `split-plan.ts` and the rule of `split-policy.ts`.
 */
export { adoptOrigin, countImpliedBy, originOf } from './child-start.ts';
export { SplitCommands } from './split-commands.ts';
export type { NodeDisk } from './split-disk.ts';
export type { SplitSurvey } from './split-plan.ts';
export { stepSplits } from './split-steps.ts';
