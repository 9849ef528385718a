/**
 * Where the replicas of a partition are. To change that is to "move" (operators say `rebalance`): `placement-rule.ts` decides
 * where to, `move-plan.ts` when, `move-steps.ts` which is next; `reconfiguration.ts` changes the voters of one partition.
 */
export { MoveCommands, type PendingReply, stepConfiguration } from './move-commands.ts';
export { adoptMovePlan, stepMovePlan } from './move-plan.ts';
export type { PlanStatus } from './move-status.ts';
export { placePartitions } from './placement-rule.ts';
export { stepReconfiguration } from './reconfiguration.ts';
export type { TransferSizes } from './transfer-progress.ts';
