/**
 * Who leads a partition. When a leader dies: `failover.ts`. When one that lives is to give way: `planned-change.ts`.
 * To spread leaders over the nodes is to "balance": `balance-rule.ts` chooses hand-overs, `balance-steps.ts` begins them.
 */
export { spreadLeaders } from './balance-rule.ts';
export { balanceLeaders, drainLeaders } from './balance-steps.ts';
export * from './failover.ts';
export { bestTarget, countChanges, finishChange, startChange, stepPrepare } from './planned-change.ts';
export { findStrayReplica, leadsAlone } from './two-voters.ts';
