/**
 * Decides which replica leads each partition. `failover.ts` replaces a dead leader, and `planned-change.ts`
 * replaces a live one. Balancing spreads the leaders over the nodes: `balance-rule.ts` chooses the handovers,
 * and `balance-steps.ts` starts them. `sick-leaders.ts` says which leaders must go because they are sick.
 */
export { spreadLeaders } from './balance-rule.ts';
export { balanceLeaders, drainLeaders, handOverIfSick } from './balance-steps.ts';
export * from './failover.ts';
export { bestTarget, countChanges, finishChange, startChange, stepPrepare } from './planned-change.ts';
export { assessNodes } from './sick-leaders.ts';
export { findStrayReplica, hasLostOneOfTwo, hasOneOfTwoVotersLeft } from './two-voters.ts';
