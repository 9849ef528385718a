/**
 * The one table that classifies request operations, for the client, the router, the wire server and the node.
 * INVARIANT: a decoded request may have no operation, whatever its type says. The functions here do not throw
 * for it: they classify it as a deduplicated write, and the node rejects it as invalid.
 */
import { partitionOf } from '../../common/cluster/hash.ts';
import type { Request } from './messages.ts';

/**
 * Returns whether a request is the poll of a subscription. It belongs to one node, so it is neither retried nor held for
 * a leader. Servers limit such polls by their bytes, and not as requests in flight.
 */
export function isSubscriptionPoll({ watch }: Pick<Request, 'watch'>): boolean {
  return Boolean(watch?.subscription?.id);
}

/** Returns whether `isOne` holds for the partition to which a request goes, or for another one that it subscribes to. */
export function needsAnyOf(
  { watch }: Pick<Request, 'watch'>,
  partition: number,
  isOne: (partition: number) => boolean,
): boolean {
  return isOne(partition) || (watch?.subscription?.logs?.some((log) => isOne(log.partition)) ?? false);
}

type OperationName = Request['operation'];

interface OperationTraits {
  /** The operation can change state, so its outcome is unknown if the reply is lost. */
  readonly write: boolean;
  /**
   * The operation carries a sequence number, by which the node recognizes a retry. The operation `salt` is
   * safe to repeat without one.
   */
  readonly deduplicated: boolean;
  /**
   * The operation's reply may be large, so the server reserves memory for it before starting the operation
   * (server/reply-budget.ts). A `watch` mostly waits, so nothing is reserved for it.
   */
  readonly replyBudget: boolean;
}

const OPERATIONS: Readonly<Record<OperationName, OperationTraits>> = {
  get: { write: false, deduplicated: false, replyBudget: true },
  gets: { write: false, deduplicated: false, replyBudget: true },
  scan: { write: false, deduplicated: false, replyBudget: true },
  watch: { write: false, deduplicated: false, replyBudget: false },
  salt: { write: true, deduplicated: false, replyBudget: false },
  put: { write: true, deduplicated: true, replyBudget: false },
  delete: { write: true, deduplicated: true, replyBudget: false },
  increment: { write: true, deduplicated: true, replyBudget: false },
  touch: { write: true, deduplicated: true, replyBudget: false },
  batch: { write: true, deduplicated: true, replyBudget: false },
  transact: { write: true, deduplicated: true, replyBudget: false },
  validate: { write: false, deduplicated: false, replyBudget: false },
  reserve: { write: false, deduplicated: false, replyBudget: false },
  // A reply can be large, but a wait for memory would prolong the pause of commits. Only administrators ask.
  snapshot: { write: false, deduplicated: false, replyBudget: false },
};

/** Returns the partition that an operation names, or undefined if it follows from the request's key. */
export function namedPartition({
  scan,
  watch,
  validate,
  reserve,
  snapshot,
}: Partial<Request>): number | undefined {
  return (scan ?? watch ?? validate ?? reserve ?? snapshot)?.partition;
}

/**
 * Returns the partition to which its sender has addressed a request, regardless of key copies and sub-counters. The
 * request's modulus must be 0 or valid (`isModulus`).
 */
export function partitionOfRequest(request: Request, basePartitions: number): number {
  return namedPartition(request) ?? partitionOf(request.key, request.modulus || basePartitions);
}

/** Returns the id of the read view whose node must answer a request, or an empty string. */
export function viewOfRequest({ scan, snapshot }: Partial<Request>): string {
  return (scan ?? snapshot)?.view ?? '';
}

/** Returns whether the operation can change state. */
export function isWriteOperation(operation: OperationName): boolean {
  return OPERATIONS[operation]?.write ?? true;
}

/**
 * Returns whether the operation carries a sequence number, which ensures that it takes effect at most once.
 */
export function isDeduplicatedOperation(operation: OperationName): boolean {
  return OPERATIONS[operation]?.deduplicated ?? true;
}

/**
 * Returns whether the server reserves memory for the operation's reply before starting it
 * (server/reply-budget.ts).
 */
export function usesReplyBudget(operation: OperationName): boolean {
  return OPERATIONS[operation]?.replyBudget ?? false;
}
