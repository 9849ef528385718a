/**
 * What clients publish on channels of node:diagnostics_channel, so that operations can be traced by tools that are not known here. Names
 * and objects are part of the API: docs/TRACING.md has them, and what a trace parent is for. Nothing is made while nobody subscribes.
 * INVARIANT: no key and no value is in anything that is published, but perhaps in the `cause` of an error, which is the caller's.
 * INVARIANT: the events of an operation come in the asynchronous context of its caller, with what was bound to `start`.
 */
import { AsyncResource } from 'node:async_hooks';
import { channel, tracingChannel } from 'node:diagnostics_channel';
import type { Outcome, RingkeepError } from '../../common/errors.ts';
import {
  ACKS,
  type Ack,
  levelFromWireName,
  type OperationSpec,
  READS,
  type ReadLevel,
} from '../calls/index.ts';

/** An operation, as subscribers of `tracing:ringkeep:operation:*` see it: one object for all of its events. */
export interface OperationTrace {
  /**
   * `get`, `put`, `delete`, `increment` (also of `add`), `touch` (of `expire` and `persist`), `batch`, `scan` (one page) or `salt`. Later
   * versions may have more.
   */
  readonly kind: string;
  /** Empty: the default keyspace, or a page of all keyspaces. */
  readonly keyspace: string;
  /** Keys and values that are sent, in bytes. */
  readonly bytes: number;
  /** Operations of a batch; 1 for everything else. */
  readonly batchSize: number;
  /** Level of a get; null for everything else. */
  readonly read: ReadLevel | null;
  /** Acknowledgement that a write asks for; null: the cluster's default, or no write. */
  readonly ack: Ack | null;
  /**
   * What the requests of this operation carry as their trace parent, in the form of W3C Trace Context: `00-`, 32 and 16 hexadecimal digits,
   * and flags. For subscribers of `start` to set; anything else, like the empty text that is there first, is not sent.
   */
  traceParent: string;
  /** Where the key lies, from 0; null until that is known. */
  readonly partition: number | null;
  /** Requests that were sent so far, also those beside a slow one. */
  readonly attempts: number;
  /** HOST:PORT of the router or node that was asked last; null: nobody was. */
  readonly address: string | null;
  /** Null until it ends. `ok`: it succeeded, also if its condition did not hold; else as `error` says. */
  readonly outcome: 'ok' | Outcome | null;
  /** What the caller gets instead of a result; there once it has failed. */
  readonly error?: RingkeepError;
}

/** A request of an operation that was sent, on the channel `ringkeep:attempt`. */
export interface AttemptTrace {
  /** What it is a part of; `attempts` is the number of this one, from 1. */
  readonly operation: OperationTrace;
  /** HOST:PORT of the router or node that is asked. */
  readonly address: string;
  /** It was sent beside another one that takes long. */
  readonly isHedge: boolean;
}

/** An attempt that has failed, and is followed by another one, on the channel `ringkeep:retry`. */
export interface RetryTrace {
  /** What it is a part of. */
  readonly operation: OperationTrace;
  /** Why it has failed. */
  readonly error: RingkeepError;
  /** The next attempt comes after this time, in ms, or earlier where there is a new leader or connection. */
  readonly delayMs: number;
}

const operations = tracingChannel<unknown, OperationTrace>('ringkeep:operation');
const attempts = channel('ringkeep:attempt');
const retries = channel('ringkeep:retry');

/** While none of these has a subscriber, operations are not `traced`. */
export const TRACE_CHANNELS: readonly { readonly hasSubscribers: boolean }[] = [
  operations,
  attempts,
  retries,
];

const TRACE_PARENT = /^[\da-f]{2}-[\da-f]{32}-[\da-f]{16}-[\da-f]{2}$/;

/** What is told of an operation. */
interface TracedOperation {
  readonly spec: OperationSpec;
  readonly isWrite: boolean;
  readonly bytes: number;
  readonly partition: number;
  trace: Trace | null;
}

/** The trace of one operation while it is open. */
export class Trace {
  readonly #message: { -readonly [Name in keyof OperationTrace]: OperationTrace[Name] };
  readonly #caller = new AsyncResource('RingkeepOperation');

  constructor(message: OperationTrace) {
    this.#message = message;
  }

  /** What is sent as the trace parent; empty: none. */
  get parent(): string {
    const { traceParent } = this.#message;
    return typeof traceParent === 'string' && TRACE_PARENT.test(traceParent) ? traceParent : '';
  }

  /** A request was sent. */
  sent(partition: number, address: string, isHedge: boolean): void {
    const operation = this.#message;
    operation.partition = partition;
    operation.attempts += 1;
    operation.address = address;
    if (!attempts.hasSubscribers) return;
    const attempt: AttemptTrace = { operation, address, isHedge };
    this.#caller.runInAsyncScope(attempts.publish, attempts, attempt);
  }

  /** An attempt has failed, and another one follows. */
  retried(error: RingkeepError, delayMs: number): void {
    if (!retries.hasSubscribers) return;
    const retry: RetryTrace = { operation: this.#message, error, delayMs };
    this.#caller.runInAsyncScope(retries.publish, retries, retry);
  }

  /** It has ended; `error`: it has failed. */
  ended({ partition }: TracedOperation, error: RingkeepError | null): void {
    const operation = this.#message;
    if (partition >= 0) operation.partition = partition;
    operation.outcome = error === null ? 'ok' : error.outcome;
    if (error !== null) {
      operation.error = error;
      operations.error.publish(operation);
    }
    operations.asyncStart.publish(operation);
    operations.asyncEnd.publish(operation);
  }
}

/**
 * Starts an operation and tells of it. Returns what its caller waits for: `promise`, after the last events. As `tracePromise` of Node.js does
 * it, but for the result, which would have the value in it.
 */
export function runTraced<T>(operation: TracedOperation, promise: Promise<T>, start: () => void): Promise<T> {
  const { kind, keyspace, batch, level, ack } = operation.spec;
  const message: OperationTrace = {
    kind,
    keyspace,
    bytes: operation.bytes,
    batchSize: batch?.length ?? 1,
    read: kind === 'get' ? levelFromWireName(READS, level)! : null,
    ack: operation.isWrite ? (levelFromWireName(ACKS, ack) ?? null) : null,
    traceParent: '',
    partition: null,
    attempts: 0,
    address: null,
    outcome: null,
  };
  return operations.start.runStores(message, () => {
    const trace = new Trace(message);
    operation.trace = trace;
    start();
    operations.end.publish(message);
    return promise.then(
      (result) => {
        trace.ended(operation, null);
        return result;
      },
      (error: RingkeepError) => {
        trace.ended(operation, error);
        throw error;
      },
    );
  });
}
