/** What the engine is given: what to ask, until when, and how the answer is read. Made by `createSpec`, and left alone once it is submitted. */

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

/**
 * What the caller asked for. All fields are always there, so that every operation has one shape for the
 * engine.
 */
export interface OperationSpec<R = unknown> {
  kind: Request['operation'];
  resultOf: ResultOf<R>;
  keyspace: string;
  key: Uint8Array;
  /** Monotonic time in ms at which the caller gets an error. */
  deadline: number;
  /** Of a call without a time of its own: the ms that it has once its turn has come (backlog.ts). 0: `deadline` stands. */
  slidingMs: number;
  ack: AckName;
  /** Of puts and deletes; null: none. */
  condition: Condition | null;
  put: PutOperation | null;
  /** Of increments, else 0. */
  delta: number | bigint;
  /** Of increments and touches; 0: none. */
  ttlMs: number;
  /** Of increments: the counter is not asked for. */
  unread: boolean;
  scan: ScanOperation | null;
  watch: WatchOperation | null;
  /** Of batches. */
  batch: readonly BatchItem[] | null;
  /** Of a batch: it is sent as a run. */
  isCoalesced: boolean;
  /** Empty: none. */
  idempotencyKey: Uint8Array;
  salt: SaltOperation | null;
  /** Of gets. */
  level: ReadLevelName;
  /** Of stale gets; 0: any. */
  maxStalenessMs: number;
  /** What takes note of the answer, and what a session get goes by; null: nothing. */
  session: Session | null;
  signal: AbortSignal | null;
}

/** What is known of an operation when its last reply has come. */
export interface AnsweredOperation {
  readonly spec: OperationSpec;
  readonly isWrite: boolean;
  /** Of a scan: those of all its replies. */
  readonly rows: ScanRow[] | null;
  /** Above 0: a sub-counter has answered, not the key's home. */
  readonly saltSet: number;
}

/**
 * Returns what the caller gets for a last reply without a failure.
 * @throws RingkeepError INTERNAL if the reply does not fit the request, INVALID_ARGUMENT if the value cannot be decoded
 */
export type ResultOf<R> = (reply: Reply, operation: AnsweredOperation) => R;

/** Refuses a reply that does not fit its request. */
export function throwUnexpectedReply(reply: Reply, { spec: { kind }, isWrite }: AnsweredOperation): never {
  const outcome = isWrite ? 'unknown' : 'not_applied';
  throw new RingkeepError('INTERNAL', `unexpected ${reply.result} reply to a ${kind} request`, outcome);
}
