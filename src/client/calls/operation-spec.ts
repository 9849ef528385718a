/**
 * Defines the input of the client engine: the request to send, its deadline, and how to parse the reply. A
 * spec is created by `createSpec` or in plain-specs.ts, and must not be modified after it is submitted.
 */

import { RingkeepError } from '../../common/errors.ts';
import type {
  AckName,
  BatchItem,
  Condition,
  PutOperation,
  ReadLevelName,
  Reply,
  Request,
  SaltOperation,
  ScanOperation,
  WatchOperation,
} from '../../wire/protocol/index.ts';
import type { ScanRow } from './results.ts';
import type { Session } from './session.ts';

/** The fields of a request that belong to transactions and cluster snapshots. */
export type TransactionalFields = Pick<Request, 'tracked' | 'transact' | 'validate' | 'reserve' | 'snapshot'>;

/**
 * Describes the operation that the caller requested. All fields are always present, so that all specs share
 * one hidden class in V8, which keeps property access fast.
 */
export interface OperationSpec<R = unknown> {
  kind: Request['operation'];
  resultOf: ResultOf<R>;
  keyspace: string;
  key: Uint8Array;
  /**
   * The modulus of the slice that the caller has planned for, even if it is the base. The operation fails with
   * PARTITION_SPLIT if that slice has been split. With 0, each attempt uses the current modulus and follows splits.
   * Only an operation that names its partition may set it.
   */
  modulus: number;
  /** Monotonic time in ms at which the caller gets an error. */
  deadline: number;
  /**
   * For a call without an explicit `timeoutMs`, the default timeout in ms. The deadline of such a call is
   * extended while it waits in the client's queue (engine/backlog.ts), so that the timeout effectively starts
   * when it leaves the queue. 0 means that `deadline` is fixed.
   */
  slidingTimeoutMs: number;
  ack: AckName;
  /** The condition of a single-key write. Null if the write is unconditional. */
  condition: Condition | null;
  put: PutOperation | null;
  /** The amount that an increment adds. 0 for other operations. */
  delta: number | bigint;
  /** The time to live of an increment or a touch, in ms. 0 means no expiry. */
  ttlMs: number;
  /** True for an increment that does not need the counter's new value (`add`). */
  unread: boolean;
  scan: ScanOperation | null;
  watch: WatchOperation | null;
  /** The items of a batch or a transaction. Null for other operations. */
  batch: readonly BatchItem[] | null;
  /** True if the batch consists of independent operations, or the commit of independent transactions. */
  isCoalesced: boolean;
  /** The caller's idempotency key. Empty if there is none. */
  idempotencyKey: Uint8Array;
  salt: SaltOperation | null;
  /** Null unless the operation is part of a transaction or a cluster snapshot. */
  transactional: TransactionalFields | null;
  /** The read level of a get. */
  level: ReadLevelName;
  /** The staleness limit of a stale get, in ms. 0 means no limit. */
  maxStalenessMs: number;
  /** Lets a read accept the data of a deposed cluster or an incomplete standby. */
  isSalvage?: boolean;
  /**
   * The caller's session, which records the log position in the reply. For a get at level `session`, it also
   * supplies the log position that the replica must have reached. Null if the operation has no session.
   */
  session: Session | null;
  signal: AbortSignal | null;
}

/** The state of an operation that is available to its reply parser once the final reply has arrived. */
export interface AnsweredOperation {
  readonly spec: OperationSpec;
  readonly isWrite: boolean;
  /** For a scan, the rows collected from all of its replies. */
  readonly rows: ScanRow[] | null;
  /**
   * For an increment that a sub-counter answered, the id of the key's set of sub-counters. 0 if the reply
   * came from the key's home partition.
   */
  readonly saltSet: number;
}

/**
 * Converts the final successful reply of an operation into the caller's result.
 * @throws RingkeepError INTERNAL if the reply does not match the request, or INVALID_ARGUMENT if the value
 * cannot be decoded
 */
export type ResultOf<R> = (reply: Reply, operation: AnsweredOperation) => R;

/** Throws INTERNAL for a reply that does not match its request. */
export function throwUnexpectedReply(reply: Reply, { spec: { kind }, isWrite }: AnsweredOperation): never {
  const outcome = isWrite ? 'unknown' : 'not_applied';
  throw new RingkeepError('INTERNAL', `unexpected ${reply.result} reply to a ${kind} request`, outcome);
}
