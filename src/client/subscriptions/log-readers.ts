/**
 * The entry point by which a client's watches, workers and consumers follow the logs of partitions. Each of them has one
 * *watcher* in a log (watcher.ts), each log has one reader (log-reader.ts), and each node one subscription
 * (subscription.ts). The number of requests therefore does not depend on the number of watches.
 */

import { numberOfSlice, type Slice } from '../../common/cluster/partition-map.ts';
import { assert, RingkeepError } from '../../common/errors.ts';
import { type IndexedRange, RangeIndex } from '../../common/structures/range-index.ts';
import { TurnBudget } from '../../common/time/turn-budget.ts';
import type { Changes } from '../../wire/protocol/index.ts';
import { AbortListeners } from '../engine/index.ts';
import { boundsOf, type Interest, orderedKeyOf } from './interest.ts';
import { type EndAnswer, EndQuestion } from './log-ends.ts';
import { LogReader, type ReaderHost } from './log-reader.ts';
import { Subscription, type SubscriptionHost } from './subscription.ts';
import { PAUSE_MS, pause, subscriptionSpec } from './watch-requests.ts';
import { type FollowedLog, Watcher } from './watcher.ts';

/** The start of a watch takes a few microseconds for each of its partitions. */
const STARTED_PARTITIONS_PER_TURN = 2_048;

function cancelledError(signal: AbortSignal): RingkeepError {
  return new RingkeepError('CANCELLED', 'aborted by the caller', 'not_applied', { cause: signal.reason });
}

/** The readers of all logs that one client follows. */
export class LogReaders {
  /** A program may resume thousands of watches at once, and its running ones and its calls must not wait for all of them. */
  readonly startTurns = new TurnBudget(STARTED_PARTITIONS_PER_TURN);
  readonly #host: ReaderHost;
  readonly #readers = new Map<number, LogReader>();
  readonly #subscriptions = new Map<string, Subscription>();
  /** The watchers of each interest in each log. They are also found by the keys of the interest. */
  readonly #watchers = new Map<Interest, IndexedRange<Map<FollowedLog, Watcher>>>();
  readonly #ranges = new RangeIndex<Map<FollowedLog, Watcher>>();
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
      findWatchers: (log, change, visit) =>
        this.#ranges.find(orderedKeyOf(change), (watchers) => {
          if (watchers.has(log)) visit(watchers.get(log)!);
        }),
    };
  }

  /** Returns separate readers, whose requests pass a wrapper of the client's runner. */
  through({ submit }: Pick<SubscriptionHost['runner'], 'submit'>): LogReaders {
    const { runner, pageBytes } = this.#host;
    return new LogReaders({ runner: { submit, hurry: (spec) => runner.hurry(spec) }, pageBytes });
  }

  /**
   * Returns a watcher of the changes after a log index. An interest has at most one in each slice. The caller must close
   * it, or abort the interest's signal. `isResumed` says that many other watches may soon resume near that index.
   */
  follow(interest: Interest, slice: Slice, index: number, isResumed: boolean): Watcher {
    const reader = this.#readerOf(slice);
    const { from, to, name } = boundsOf(interest);
    if (!this.#watchers.has(interest)) {
      this.#watchers.set(interest, this.#ranges.add(from, to, new Map()));
      this.#aborts.add(interest.signal, interest);
    }
    const watchers = this.#watchers.get(interest)!.value;
    assert(!watchers.has(reader), 'an interest has one watcher in a log');
    const watcher = new Watcher(interest, name, reader, index, isResumed);
    watchers.set(reader, watcher);
    reader.use();
    if (interest.signal.aborted) this.#onAbort(interest);
    return watcher;
  }

  /**
   * Resolves with the extent of each slice's log, or with the error of a get or PARTITION_SPLIT in its place. It does not
   * wait for the other answers after one that `isDecisive`.
   */
  async endsOf(
    interest: Interest,
    slices: readonly Slice[],
    timeoutMs: number,
    isDecisive: (answer: EndAnswer, at: number) => boolean,
  ): Promise<readonly (EndAnswer | undefined)[]> {
    if (slices.length === 0) return [];
    const { signal } = interest;
    // The runner refuses this at once, and knows whether the client was closed.
    if (signal.aborted)
      await this.#host.runner.submit(subscriptionSpec(slices[0]!, { subscription: null }, signal));
    const readers = slices.map((slice) => this.#readerOf(slice));
    for (const reader of readers) reader.use();
    const question = new EndQuestion(
      interest,
      readers.map(({ ends }) => ends),
      timeoutMs,
      isDecisive,
    );
    this.#aborts.add(signal, question);
    const answers = await question.answered.promise;
    this.#aborts.remove(signal, question);
    for (const reader of readers) reader.release();
    return answers;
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
    const key = numberOfSlice(slice);
    return this.#readers.get(key) ?? this.#readers.getOrInsert(key, new LogReader(slice, this.#host));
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
    for (const watcher of this.#watchers.get(aborted)?.value.values() ?? []) watcher.fail(error);
  }

  /** A range that applies to all logs would keep bringing the changes for which the slow watcher has no room. */
  #onOverflow(interest: Interest): void {
    if (this.#host.isPerPartition(interest)) return;
    this.#overflowed.add(interest);
    for (const watcher of this.#watchers.get(interest)?.value.values() ?? [])
      (watcher.log as LogReader).resubscribe(watcher);
  }

  #onEnded({ interest, log }: Watcher): void {
    const indexed = this.#watchers.get(interest)!;
    indexed.value.delete(log);
    if (indexed.value.size > 0) return;
    this.#ranges.delete(indexed);
    this.#watchers.delete(interest);
    this.#aborts.remove(interest.signal, interest);
  }
}
