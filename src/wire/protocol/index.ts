/**
 * The protocol between processes: messages, the handshake, size estimates and the connection interfaces. This
 * module does no I/O.
 */
export * from './admin-calls.ts';
export * from './backup-records.ts';
export * from './batch-items.ts';
export * from './contract.ts';
export * from './failure.ts';
export * from './handshake.ts';
export * from './idempotency-records.ts';
export * from './keyspace-cursor.ts';
export * from './messages.ts';
export * from './operations.ts';
export * from './packed-rows.ts';
export * from './peer-encoder.ts';
export * from './plain-delivery.ts';
export * from './plain-items.ts';
export * from './plain-replies.ts';
export * from './plain-requests.ts';
export * from './read-view-id.ts';
export * from './reads.ts';
export { type BufferLoan, RequestBuffers } from './request-buffers.ts';
export * from './request-spans.ts';
export * from './salt-hints.ts';
export * from './scrub.ts';
export * from './sizes.ts';
export * from './sub-counter-changes.ts';
export * from './timing.ts';
export * from './transactions.ts';
export * from './transfer-monitor.ts';
export {
  emptyAppend,
  emptyAppendReply,
  type PeerAddress,
  type PeerBody,
  TurnRecords,
  toPeerMessage,
} from './turn-records.ts';
