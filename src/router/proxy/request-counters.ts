/**
 * Counts the requests that the router has answered. The counters are plain numbers that the metrics registry
 * reads at scrape time, so the hot path costs one addition and no label lookup.
 * INVARIANT: the number of metric series is the number of operations times the number of known error
 * codes, regardless of what nodes and clients send.
 */

import { isCountedError } from '../../admin/samples/index.ts';
import { ERROR_CODES, type ErrorCode } from '../../common/errors.ts';
import { isErrorCode, type Request } from '../../wire/protocol/index.ts';

/**
 * The limit that caused a request to be refused: total requests, total bytes, requests for one node, or
 * requests that wait because their partition has no leader.
 */
export type Bound = 'requests' | 'bytes' | 'node' | 'held';

/**
 * The operation of a client call. The coalesced request `gets` is excluded, because each of its keys is
 * counted as one `get` call.
 */
export type CallKind = Exclude<Request['operation'], 'gets'>;

type ByOperation = Record<CallKind, number>;

function zeroCounts(): ByOperation {
  return {
    get: 0,
    put: 0,
    delete: 0,
    increment: 0,
    scan: 0,
    touch: 0,
    batch: 0,
    salt: 0,
    watch: 0,
    transact: 0,
    validate: 0,
    reserve: 0,
    snapshot: 0,
  };
}

/** The router's request counters, cumulative since the process started. */
export class RequestCounters {
  /** The number of times that a request was forwarded again after a NOT_LEADER refusal. */
  forwardedAgain = 0;
  /** The number of gets and scans that a follower refused with UNAVAILABLE and referred to its leader. */
  redirectedReads = 0;
  /** The number of gets that shared another get's request instead of being sent separately. */
  sharedReads = 0;
  /**
   * The number of gets sent to a copy of a salted key. `saltedReadsHome` counts those of them that the copy
   * did not answer and that fell back to the home partition.
   */
  saltedReads = 0;
  saltedReadsHome = 0;
  /** The number of requests refused with OVERLOADED, by the limit that was exceeded. */
  readonly refused: Record<Bound, number> = { requests: 0, bytes: 0, node: 0, held: 0 };
  readonly succeeded = zeroCounts();
  readonly #byCode = new Map<'OK' | ErrorCode, ByOperation>([
    ['OK', this.succeeded],
    ...(Object.keys(ERROR_CODES) as ErrorCode[]).map((code) => [code, zeroCounts()] as const),
  ]);

  /** Counts a request that ended with a failure. */
  failed(operation: CallKind | undefined, code: string, calls = 1): void {
    const known = isErrorCode(code) ? code : 'INTERNAL';
    if (operation !== undefined) this.#byCode.get(known)![operation] += calls;
  }

  /** Returns the count of answered requests for every operation and result code, including counts of 0. */
  answered(): { operation: string; code: string; count: number }[] {
    return [...this.#byCode].flatMap(([code, counts]) =>
      Object.entries(counts).map(([operation, count]) => ({ operation, code, count })),
    );
  }

  /** Returns the number of calls that samples count as errors, by operation. */
  errors(): Map<string, number> {
    const errors = new Map<string, number>();
    for (const { operation, code, count } of this.answered())
      if (code !== 'OK' && isCountedError(code)) errors.set(operation, (errors.get(operation) ?? 0) + count);
    return errors;
  }

  /** Returns the number of OVERLOADED refusals for each limit. */
  refusals(): { bound: string; count: number }[] {
    return Object.entries(this.refused).map(([bound, count]) => ({ bound, count }));
  }
}
