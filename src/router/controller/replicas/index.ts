/**
 * Decides which nodes hold each partition's replicas, and moves replicas between nodes (the `rebalance`
 * command). `placement-rule.ts` chooses the destinations, `move-plan.ts` decides when to move, and
 * `move-steps.ts` schedules the moves. `reconfiguration.ts` changes the voters of one partition.
 */

export { stepDefaultFactor } from './default-factor.ts';
export { countHosts } from './hosts.ts';
export { checkStandbysStayAbove, isJumpOpen, raiseVersions } from './index-jumps.ts';
export { checkRange, MoveCommands, type PendingReply, stepConfiguration } from './move-commands.ts';
export { adoptMovePlan, avoidedNodes, currentGoal, knownVoters, stepMovePlan } from './move-plan.ts';
export type { PlanStatus } from './move-status.ts';
export { copyingNodes } from './move-steps.ts';
export { placeAdded, placePartitions } from './placement-rule.ts';
export { stepReconfiguration } from './reconfiguration.ts';
export type { TransferSizes } from './transfer-progress.ts';
