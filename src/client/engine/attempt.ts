/**
 * Holds the state of one attempt of an operation: one request on one stream. An operation has one attempt at a time,
 * and a slow read may have a second one, its *hedge*. request-pipeline.ts sends attempts and ends them.
 * INVARIANT: an attempt is sent at most once, and is never used again after it has ended.
 */
import { ownCopy } from '../../common/bytes/bytes.ts';
import type { GetOperation, Rows, TransferMonitor } from '../../wire/protocol/index.ts';
import type { ScanRow } from '../calls/index.ts';

/** The part of `RequestPipeline` that an attempt uses. */
export interface AttemptPipeline<O> {
  readonly address: string;
  readonly isRouter: boolean;
  readonly transfers: TransferMonitor;
  roundTripMs: number;
  slowAt: number;
  abandon(attempt: AttemptOf<O>): void;
  hurry(attempt: AttemptOf<O>): void;
}

/** An attempt of an operation of the type `O`. operation.ts names it `Attempt`. */
export class AttemptOf<O> {
  readonly operation: O;
  readonly pipeline: AttemptPipeline<O>;
  /** For a hedge, the slow attempt beside which it runs. Null otherwise. */
  readonly hedged: AttemptOf<O> | null;
  /** Where the request goes, as in `SaltingState.saltIn`. */
  readonly saltIn: number;
  /** A `queued` attempt waits for room under its pipeline's limit of requests in flight, and a `sent` one for its reply. */
  state: 'queued' | 'sent' | 'ended' = 'queued';
  /** The id of the request on its pipeline. 0 until it is sent. */
  requestId = 0;
  /** The time at which the request was sent, in monotonic ms. */
  sentAt = 0;
  /** How long the request may go unanswered while no data moves on its stream, in whole ms. */
  timeoutMs = 0;
  /** True once this attempt has had a hedge. */
  isHedged = false;
  /** The get as it was sent, with the session state that it carried. Null for other and for plain requests. */
  sentGet: GetOperation | null = null;
  /** The rows of a scan that have arrived so far. */
  rows: ScanRow[] | null = null;

  constructor(operation: O, pipeline: AttemptPipeline<O>, hedged: AttemptOf<O> | null, saltIn: number) {
    this.operation = operation;
    this.pipeline = pipeline;
    this.hedged = hedged;
    this.saltIn = saltIn;
  }

  /** Returns whether the request was sent and has timed out. Its timeout restarts while data is moving. */
  hasTimedOut(now: number): boolean {
    if (this.state !== 'sent') return false;
    return now >= Math.max(this.sentAt, this.pipeline.transfers.movedAt) + this.timeoutMs;
  }

  /** Ends the attempt, unless it has ended. If the request was sent, it is cancelled and its reply is ignored. */
  abandon(): void {
    if (this.state !== 'ended') this.pipeline.abandon(this);
  }

  /**
   * Appends the rows of one scan reply. Keys and values are copied, because they are views into the message.
   */
  collectRows({ rows }: Rows): void {
    this.rows ??= [];
    for (const row of rows) {
      const { expiresAt = 0, key, value } = row;
      this.rows.push({ ...row, expiresAt, key: ownCopy(key), value: ownCopy(value) });
    }
  }
}
