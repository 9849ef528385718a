/**
 * Defines how queues store messages, and the steps that move a message from one state to the next
 * (docs/internals/queues.md). A transaction can run these steps, so this module lies below transactions/. The
 * queues that users see are in queues/. Start reading at layout.ts.
 */

export { cancelMessage, checkSelector, type MessageSelector, sendOrReplaceStep } from './cancel.ts';
export { newId, timeOfId } from './ids.ts';
export * from './layout.ts';
export { asNotApplied, DELAY_SAMPLE_MS_MAX, LogClock, type ShardClocks, shardClocksOf } from './log-clock.ts';
export { type Outgoing, prepareMessage, SEND_NAMES, type SendOptions } from './outgoing.ts';
export { type Body, RowEditor } from './row-editor.ts';
export { shiftQueueRow } from './shifted-rows.ts';
export * from './steps.ts';
export { type QueueOptions, queueContext, TransactionQueue } from './transaction-queue.ts';
