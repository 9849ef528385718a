/**
 * The entry point by which a client's watches, workers and consumers follow the logs of partitions. Each of them has one
 * *watcher* in a log (watcher.ts), each log has one reader (log-reader.ts), and each node one subscription
 * (subscription.ts). The number of requests therefore does not depend on the number of watches.
 */

import type { Slice } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import { PARTITIONS_MAX } from '../../common/limits.ts';
import type { Changes } from '../../wire/protocol/index.ts';
import { AbortListeners } from '../engine/index.ts';
import type { Interest } from './interest.ts';
import { EndQuestion, type LogEnd } from './log-ends.ts';
import { LogReader, type ReaderHost } from './log-reader.ts';
import { Subscription, type SubscriptionHost } from './subscription.ts';
import { PAUSE_MS, pause, subscriptionSpec } from './watch-requests.ts';
import { Watcher } from './watcher.ts';

function cancelledError(signal: AbortSignal): RingkeepError {
  return new RingkeepError('CANCELLED', 'aborted by the caller', 'not_applied', { cause: signal.reason });
}

/** The readers of all logs that one client follows. */
export class LogReaders {
  readonly #host: ReaderHost;
  readonly #readers = new Map<number, LogReader>();
  readonly #subscriptions = new Map<string, Subscription>();
  readonly #watchers = new Map<Interest, Watcher[]>();
  /** The interests whose callers have been too slow for one of their partitions. */
  readonly #overflowed = new WeakSet<Interest>();
  readonly #aborts = new AbortListeners<Interest | EndQuestion>((aborted) => this.#onAbort(aborted));
  /** The number of feeds that poll by themselves. */
  #aloneCount = 0;

  constructor(host: SubscriptionHost) {
    this.#host = {
      ...host,
      subscriptionAt: (node) => this.#subscriptionAt(node),
      isPerPartition: (interest) => interest.isPerPartition === true || this.#overflowed.has(interest),
      onOverflow: ({ interest }) => this.#onOverflow(interest),
      onEnded: (watcher) => this.#onEnded(watcher),
    };
  }

  /**
   * Returns a watcher of the changes after a log index. The caller must close it, or abort the interest's signal.
   * `isResumed` says that the index was stored, so that many other watches may soon resume near it.
   */
  follow(interest: Interest, slice: Slice, index: number, isResumed: boolean): Watcher {
    const reader = this.#readerOf(slice);
    const watcher = new Watcher(interest, reader, index, isResumed);
    reader.add(watcher);
    this.#watchers.getOrInsert(interest, []).push(watcher);
    this.#aborts.add(interest.signal, interest);
    if (interest.signal.aborted) this.#onAbort(interest);
    return watcher;
  }

  /** Resolves with the extent of a slice's log. Rejects with the same errors as a get, or with PARTITION_SPLIT. */
  async endOf(interest: Interest, slice: Slice, timeoutMs: number): Promise<LogEnd> {
    const { signal } = interest;
    // The runner refuses this at once, and knows whether the client was closed.
    if (signal.aborted)
      await this.#host.runner.submit(subscriptionSpec(slice, { subscription: null }, signal));
    const question = new EndQuestion(interest, timeoutMs);
    this.#aborts.add(signal, question);
    this.#readerOf(slice).ask(question);
    try {
      return await question.answer.promise;
    } finally {
      this.#aborts.remove(signal, question);
    }
  }

  /**
   * Runs the poll of a feed that cannot share requests. It may wait for changes only while there are few such feeds. After an
   * empty reply, it pauses for so long that all of them together send at most 1,000 requests a second.
   */
  async pollAlone(signal: AbortSignal, poll: (waitMs: number) => Promise<Changes>): Promise<Changes> {
    const startedAt = performance.now();
    this.#aloneCount += 1;
    try {
      const reply = await poll(this.#aloneCount <= PAUSE_MS ? PAUSE_MS : 0);
      const leftMs = startedAt + Math.max(PAUSE_MS, this.#aloneCount) - performance.now();
      if (reply.changes.length === 0 && !reply.more && leftMs > 0) await pause(leftMs, signal);
      return reply;
    } finally {
      this.#aloneCount -= 1;
    }
  }

  #readerOf(slice: Slice): LogReader {
    const key = slice.modulus * PARTITIONS_MAX + slice.partition;
    return this.#readers.getOrInsertComputed(key, () => new LogReader(slice, this.#host));
  }

  #subscriptionAt(node: string): Subscription {
    const known = this.#subscriptions.get(node);
    const subscription = known?.hasEnded === false ? known : new Subscription(node, this.#host, known);
    this.#subscriptions.set(node, subscription);
    return subscription;
  }

  #onAbort(aborted: Interest | EndQuestion): void {
    if (aborted instanceof EndQuestion) return aborted.fail(cancelledError(aborted.interest.signal));
    const error = cancelledError(aborted.signal);
    for (const watcher of this.#watchers.get(aborted)?.toReversed() ?? []) watcher.fail(error);
  }

  /** A range that applies to all logs would keep bringing the changes for which the slow watcher has no room. */
  #onOverflow(interest: Interest): void {
    if (this.#host.isPerPartition(interest)) return;
    this.#overflowed.add(interest);
    for (const watcher of this.#watchers.get(interest) ?? []) (watcher.log as LogReader).resubscribe(watcher);
  }

  #onEnded(watcher: Watcher): void {
    const { interest } = watcher;
    const watchers = this.#watchers.get(interest)!;
    watchers.splice(watchers.lastIndexOf(watcher), 1);
    if (watchers.length > 0) return;
    this.#watchers.delete(interest);
    this.#aborts.remove(interest.signal, interest);
  }
}
