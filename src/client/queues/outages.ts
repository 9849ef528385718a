/**
 * Tells failures that an outage of the cluster has caused from those of a message, which alone count as attempts.
 * INVARIANT: a timeout is excused only by evidence of an outage, so a handler that is always too slow runs out of attempts.
 */

import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { getStored, type KeyspaceContext, mapBounded } from '../features/index.ts';
import { partitionTags } from '../messages/index.ts';
import { isFatal, isOutage } from './background.ts';
import { causesOf } from './error-text.ts';

/** A request that times out sooner than this says nothing about the cluster. */
const SILENCE_MS = 500;
/** A probe waits for this share of `requestTimeoutMs`, which is longer on slow links, but at least for `SILENCE_MS`. */
const PROBE_TIMEOUT_SHARE = 1 / 10;

/** The errors that a handler can also cause in a healthy cluster: by its own timeouts, signals and load. */
const AMBIGUOUS_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'CANCELLED',
  'DEADLINE_EXCEEDED',
  'OVERLOADED',
  'RATE_LIMITED',
]);
/** The errors of single requests that show an outage. A redirection, for example, does not. */
const OUTAGE_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'DISK_FULL',
  'NO_QUORUM',
  'NOT_READY',
  'SHUTTING_DOWN',
  'UNAVAILABLE',
]);

/** The outages that one client has seen. Times are those of `context.clock()`. */
export class Outages {
  /** When a request for each partition last met an outage. Null stands for the whole cluster. */
  readonly #seenAt = new Map<number | null, number>();
  readonly #clock: KeyspaceContext['clock'];
  #probing: Promise<boolean> | null = null;

  /** Use `outagesOf`. */
  constructor({ cluster, clock }: KeyspaceContext) {
    this.#clock = clock;
    cluster.onRequestFailure = (partition, code, waitedMs) => {
      if (OUTAGE_CODES.has(code) || (code === 'DEADLINE_EXCEEDED' && waitedMs >= SILENCE_MS))
        this.record(partition);
    };
  }

  /** Records that a partition is unavailable now, or the whole cluster for null. */
  record(partition: number | null): void {
    this.#seenAt.set(partition, this.#clock().now());
  }

  /** Returns whether a partition, or by default any, was unavailable at or after the time `since`. */
  hasSeen(since: number, partition?: number): boolean {
    const partitions = partition === undefined ? [...this.#seenAt.keys()] : [partition, null];
    return partitions.some((each) => (this.#seenAt.get(each) ?? Number.NEGATIVE_INFINITY) >= since);
  }

  /** Resolves with whether an outage explains what a handler that started at `since` has `thrown`. Never rejects. */
  async explain(context: KeyspaceContext, thrown: readonly unknown[], since: number): Promise<boolean> {
    const errors = thrown.flatMap(causesOf).filter((each) => each instanceof RingkeepError);
    if (errors.some((each) => isOutage(each) && !AMBIGUOUS_CODES.has(each.code))) return true;
    if (!errors.some(({ code }) => AMBIGUOUS_CODES.has(code))) return false;
    return this.hasSeen(since) || (await this.#probe(context)) || this.hasSeen(since);
  }

  /** Resolves with true if a partition does not answer a read. A silent node may not have failed any request yet. */
  #probe(context: KeyspaceContext): Promise<boolean> {
    const timeoutMs = Math.max(SILENCE_MS, PROBE_TIMEOUT_SHARE * context.requestTimeoutMs);
    const read = (tag: string): Promise<unknown> => getStored(context, `probe:${tag}`, { timeoutMs });
    this.#probing ??= mapBounded(partitionTags(context.cluster.partitions), read)
      .then(
        () => false,
        (error: RingkeepError) =>
          !isFatal(error) && error.code !== 'RATE_LIMITED' && error.code !== 'OVERLOADED',
      )
      .finally(() => {
        this.#probing = null;
      });
    return this.#probing;
  }
}

const outagesByClient = new WeakMap<object, Outages>();

/** Returns the outages of a context's client. They are recorded from the first call on. */
export function outagesOf(context: KeyspaceContext): Outages {
  if (!outagesByClient.has(context.cluster)) outagesByClient.set(context.cluster, new Outages(context));
  return outagesByClient.get(context.cluster)!;
}
