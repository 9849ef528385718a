/**
 * Keeps a client's subscription at one node (docs/internals/protocol.md#subscriptions): the ranges of the watchers that are
 * current in the logs that this node leads, and one long poll for all of them.
 * INVARIANT: a poll names a log only together with, or after, the ranges of all its watchers.
 * INVARIANT: no error of a poll reaches a watch. If it repeats, the watchers read their logs, where each meets its own error, if any.
 */

import { randomUUID } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Slice } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import { SUBSCRIPTION_RANGES_MAX } from '../../common/limits.ts';
import type { Change, PolledLog, WatchedLog, WatchedRange, WatchNews } from '../../wire/protocol/index.ts';
import type { OperationSpec } from '../calls/index.ts';
import { type OperationRunner, runDetached } from '../engine/index.ts';
import { firstRequestOf, toWatchedRange } from './interest.ts';
import { isTransient, type NewsReply, PAUSE_MS, pause, subscriptionSpec } from './watch-requests.ts';
import type { Watcher } from './watcher.ts';

/** The maximum time that a poll waits for changes, in ms. */
const WAIT_MS = 15_000;

/** The reader of a log, as its subscription sees it. */
export interface SubscribedLog {
  readonly slice: Slice;
  /** True if one of its subscribed watchers waits. Polls leave the other logs out. */
  readonly isAwaited: boolean;
  /** True if it has watchers that no poll has included yet. */
  readonly hasJoining: boolean;
  /** Returns its position for a poll that is about to be sent. */
  beginPoll(): WatchedLog;
  endPoll(polled: PolledLog, changes: readonly Change[], news: WatchNews): void;
  /** Makes the watchers that are not current yet read the log again, after `pauseMs`. */
  refuseJoining(pauseMs: number): void;
  /** Leaves the polls until the log's leader has been found again, and unsubscribes if that is not the same node. */
  checkLeader(): void;
  /** Makes all subscribed watchers read the log. */
  unsubscribe(): void;
}

/** What the subscriptions of one client have in common. */
export interface SubscriptionHost {
  readonly runner: Pick<OperationRunner, 'submit' | 'hurry'>;
  /** Returns the size of a page of one log's changes. */
  pageBytes(): number;
}

/** A distinct range of a subscription. */
interface Registered {
  readonly name: string;
  readonly range: WatchedRange;
  /** The number of watchers that need it. */
  count: number;
}

/** The subscription at one node. It ends with its last log. */
export class Subscription {
  readonly node: string;
  readonly #host: SubscriptionHost;
  readonly #logs = new Set<SubscribedLog>();
  readonly #ranges = new Map<string, Registered>();
  readonly #ended = new AbortController();
  readonly #id: string;
  #lastRangeId = 0;
  /** The numbers of the last poll that was sent, and of the last one that was answered. */
  #sequence: number;
  #base = 0;
  /** The changes of the ranges since the poll `#base`. */
  #added = new Set<Registered>();
  #removed: number[] = [];
  /** The poll in flight, while it may still be waiting for changes. */
  #waiting: { readonly spec: OperationSpec; readonly logs: ReadonlySet<SubscribedLog> } | null = null;
  /** True if the last poll has failed. The next one then does not wait, so that nothing cancels it. */
  #hasFailed = false;
  /** True if the leaders have been checked since the last reply. */
  #hasCheckedLeaders = false;
  /** When the node has last been found not to know the subscription, in ms on the process's monotonic clock. */
  #unknownAt = Number.NEGATIVE_INFINITY;
  #isRunning = false;

  /** The first poll replaces the `previous` subscription at the node, whose ranges would otherwise stay there for a while. */
  constructor(node: string, host: SubscriptionHost, previous?: Subscription) {
    this.#id = previous === undefined ? randomUUID() : previous.#id;
    this.#sequence = previous === undefined ? 0 : previous.#sequence;
    this.node = node;
    this.#host = host;
  }

  get hasEnded(): boolean {
    return this.#ended.signal.aborted;
  }

  addLog(log: SubscribedLog): void {
    this.#logs.add(log);
  }

  removeLog(log: SubscribedLog): void {
    this.#logs.delete(log);
    if (this.#logs.size === 0) this.#ended.abort();
  }

  /** Adds a watcher's range, for all logs or only for that of `partition`. */
  addRange(watcher: Watcher, partition: number | null): void {
    const name = partition === null ? watcher.name : `${partition},${watcher.name}`;
    let registered = this.#ranges.get(name);
    if (registered === undefined) {
      const range = Object.assign(toWatchedRange(watcher.interest), {
        id: ++this.#lastRangeId,
        onlyIn: (partition ?? -1) + 1,
      });
      registered = { name, range, count: 0 };
      this.#ranges.set(name, registered);
      this.#added.add(registered);
    }
    registered.count += 1;
    watcher.subscribedAs = registered.name;
  }

  /** Reverses `addRange`. The node learns of that with the next poll. */
  removeRange({ subscribedAs }: Watcher): void {
    const registered = this.#ranges.get(subscribedAs)!;
    if (--registered.count > 0) return;
    this.#ranges.delete(subscribedAs);
    this.#added.delete(registered);
    this.#removed.push(registered.range.id!);
  }

  /** Makes sure that a poll will serve the waiting watchers of a log. */
  demand(log: SubscribedLog): void {
    if (this.#waiting !== null && (log.hasJoining || !this.#waiting.logs.has(log))) {
      const { spec } = this.#waiting;
      this.#waiting = null;
      this.#host.runner.hurry(spec);
    }
    if (this.#isRunning) return;
    this.#isRunning = true;
    void runDetached(() => this.#run());
  }

  async #run(): Promise<void> {
    for (;;) {
      // Watchers that have just got changes wait again within the turn.
      await nextTurn();
      const logs = [...this.#logs].filter(({ isAwaited }) => isAwaited);
      if (logs.length === 0) break;
      await this.#poll(logs);
    }
    this.#isRunning = false;
  }

  async #poll(awaited: readonly SubscribedLog[]): Promise<void> {
    const added = firstRequestOf(this.#added);
    const removed = this.#removed.slice(0, SUBSCRIPTION_RANGES_MAX);
    const logs = added.length < this.#added.size ? [] : awaited;
    const sequence = ++this.#sequence;
    const subscription = {
      id: this.#id,
      sequence,
      base: this.#base,
      ranges: added.map(({ range }) => range),
      removed,
      logs: logs.map((log) => log.beginPoll()),
    };
    // A router would keep the ranges for as long as the poll waits.
    const waitMs = added.length > 0 || removed.length < this.#removed.length || this.#hasFailed ? 0 : WAIT_MS;
    const watch = { subscription, waitMs, bytesMax: this.#host.pageBytes() };
    const spec = subscriptionSpec(awaited[0]!.slice, watch, this.#ended.signal);
    this.#waiting = waitMs === 0 ? null : { spec, logs: new Set(logs) };
    let reply: NewsReply;
    try {
      reply = await this.#host.runner.submit(spec);
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      return this.#recover(error, added.length > 0);
    }
    this.#waiting = null;
    this.#hasFailed = false;
    const { changes, news } = reply;
    if (news.node !== this.node) return this.#checkLeaders();
    this.#hasCheckedLeaders = false;
    if (news.isUnknown) return this.#beginAgain();
    this.#base = sequence;
    for (const registered of added) this.#added.delete(registered);
    this.#removed.splice(0, removed.length);
    const changesOf = Map.groupBy(changes, ({ partition }) => partition);
    for (const [at, log] of logs.entries())
      if (this.#logs.has(log)) log.endPoll(news.logs![at]!, changesOf.get(log.slice.partition) ?? [], news);
  }

  /** Continues after a poll has failed. */
  async #recover(error: RingkeepError, hasAdded: boolean): Promise<void> {
    const { code, retryAfterMs = 0 } = error;
    this.#waiting = null;
    this.#hasFailed = true;
    if (code === 'CANCELLED') return;
    if (!isTransient(error)) return this.#end();
    if (code !== 'OVERLOADED' && code !== 'RATE_LIMITED') return this.#checkLeaders();
    const pauseMs = Math.max(PAUSE_MS, retryAfterMs);
    if (!hasAdded) return pause(pauseMs, this.#ended.signal);
    // The node may have room for no more ranges. The watchers that it has already must not wait for the others.
    for (const log of this.#logs) log.refuseJoining(pauseMs);
    if (this.#added.size > 0) this.#end();
  }

  /** Sends all ranges again, after a restart of the node, a new stream, or a long time without a poll. */
  async #beginAgain(): Promise<void> {
    this.#base = 0;
    this.#added = new Set(this.#ranges.values());
    this.#removed = [];
    if (performance.now() < this.#unknownAt + PAUSE_MS) await pause(PAUSE_MS, this.#ended.signal);
    this.#unknownAt = performance.now();
  }

  /** A poll fails if one of its logs has moved, or a connection has broken. The other logs can then stay subscribed. */
  #checkLeaders(): void {
    if (this.#hasCheckedLeaders) return this.#end();
    this.#hasCheckedLeaders = true;
    for (const log of this.#logs) log.checkLeader();
  }

  #end(): void {
    for (const log of this.#logs) log.unsubscribe();
  }
}
