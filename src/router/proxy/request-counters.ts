/**
 * Counts of what the router answered, as plain numbers: the metrics registry reads them when it is asked, so that the
 * hot path pays for an addition and no label lookup.
 * INVARIANT: as many series as operations times known codes, whatever nodes and clients send.
 */
import type { ErrorCode } from '../../common/errors.ts';
import { isErrorCode, type Request } from '../../wire/protocol/index.ts';

/** Which bound refused a request: requests or bytes in total, of one node, of partitions without a leader. */
export type Bound = 'requests' | 'bytes' | 'node' | 'held';

/** What a client's call can be. */
export type CallKind = Exclude<Request['operation'], 'gets'>;

type ByOperation = Record<CallKind, number>;

function zeroCounts(): ByOperation {
  return { get: 0, put: 0, delete: 0, increment: 0, scan: 0, touch: 0, batch: 0, salt: 0, watch: 0 };
}

/** Since the start. */
export class RequestCounters {
  /** Requests that were forwarded once more. */
  forwardedAgain = 0;
  /** Gets that went with another one. */
  sharedReads = 0;
  /** Gets that went to copies of their keys; and of these, the ones that no copy answered. */
  saltedReads = 0;
  saltedReadsHome = 0;
  /** Refusals with OVERLOADED. */
  readonly refused: Record<Bound, number> = { requests: 0, bytes: 0, node: 0, held: 0 };
  readonly succeeded = zeroCounts();
  readonly #byCode = new Map<'OK' | ErrorCode, ByOperation>([['OK', this.succeeded]]);

  /** Counts a request that ended with a failure. */
  failed(operation: CallKind | undefined, code: string, calls = 1): void {
    const known = isErrorCode(code) ? code : 'INTERNAL';
    if (!this.#byCode.has(known)) this.#byCode.set(known, zeroCounts());
    if (operation !== undefined) this.#byCode.get(known)![operation] += calls;
  }

  /** Returns the counts of answered requests that are not 0. */
  answered(): { operation: string; code: string; count: number }[] {
    const rows = [...this.#byCode].flatMap(([code, counts]) =>
      Object.entries(counts).map(([operation, count]) => ({ operation, code, count })),
    );
    return rows.filter(({ count }) => count > 0);
  }

  /** Returns the counts of refusals by bound. */
  refusals(): { bound: string; count: number }[] {
    return Object.entries(this.refused).map(([bound, count]) => ({ bound, count }));
  }
}
