/**
 * Reads the log of one slice for all watchers of a client. Those that are current get their changes from the subscription
 * at the leader's node (subscription.ts). The others catch up by reads (catch-up.ts), which find the leader, reach entries
 * that are no longer in its memory, and meet errors. A read that reaches the end of the log subscribes its watchers.
 * INVARIANT: a watcher gets changes only from a request that has named its range, and that began at or before its position.
 * INVARIANT: no request for this log holds anything that the requests for other logs wait for.
 */

import type { Slice } from '../../common/cluster/partition-map.ts';
import type { RingkeepError } from '../../common/errors.ts';
import { SCAN_BYTES_MAX } from '../../common/limits.ts';
import type { Change, PolledLog, WatchedLog, WatchNews } from '../../wire/protocol/index.ts';
import { allowManyListeners } from '../calls/index.ts';
import { runDetached } from '../engine/index.ts';
import { isSplit } from '../ranges/index.ts';
import { CatchUp, type SweptLog } from './catch-up.ts';
import type { Interest } from './interest.ts';
import { LogEnds, type SendToLeader } from './log-ends.ts';
import type { SubscribedLog, Subscription, SubscriptionHost } from './subscription.ts';
import { isTransient, listOf, PAUSE_MS, pause, requestAllowed, subscriptionSpec } from './watch-requests.ts';
import type { FollowedLog, Watcher } from './watcher.ts';

/** What the readers of one client have in common. */
export interface ReaderHost extends SubscriptionHost {
  /** Returns the subscription at a node, to which the caller adds a log at once. */
  subscriptionAt(node: string): Subscription;
  /** Returns whether an interest's range is subscribed for each partition separately. */
  isPerPartition(interest: Interest): boolean;
  /** Is called after a subscribed watcher has had no room for its changes. */
  onOverflow(watcher: Watcher): void;
  onEnded(watcher: Watcher): void;
  /** Calls `visit` with each watcher of a log whose range has the key of a change. */
  findWatchers(log: LogReader, change: Change, visit: (watcher: Watcher) => void): void;
}

function isSubscribed({ state }: Watcher): boolean {
  return state === 'current' || state === 'joining' || state === 'polled';
}

/** The reader of one slice's log. */
export class LogReader implements FollowedLog, SweptLog, SubscribedLog {
  readonly slice: Slice;
  index = 0;
  end = 0;
  isDoubted = true;
  readonly ends: LogEnds;
  readonly #host: ReaderHost;
  readonly #catchUp = new CatchUp(this);
  /** The node that has led the log at the latest read. Null before the first one, and once a poll has lost the log. */
  #node: string | null = null;
  /** Null unless a watcher is subscribed. */
  #subscription: Subscription | null = null;
  readonly #current = new Set<Watcher>();
  /** The subscribed watchers that are not current yet. */
  readonly #joining = new Set<Watcher>();
  hasJoining = false;
  /** The number of subscribed watchers that wait. */
  #waitingCount = 0;
  /** The subscription for which the leader is being checked, or undefined. */
  #checkedIn: Subscription | undefined;
  /** False from `#subscribeQueued` until a poll has served the log. If polls keep failing, every watcher must get a read. */
  #mayJoinUnread = true;
  /** When a poll has last lost the log, in ms on the process's monotonic clock. */
  #lostAt = Number.NEGATIVE_INFINITY;
  /** The number of watchers and open questions. With the last one, `#unused` ends all requests and pauses. */
  #userCount = 0;
  #unused = new AbortController();

  constructor(slice: Slice, host: ReaderHost) {
    this.slice = slice;
    this.#host = host;
    this.ends = new LogEnds(this.#send);
  }

  readonly #send: SendToLeader = async (watch, timeoutMs) => {
    const spec = subscriptionSpec(this.slice, watch, this.#unused.signal, timeoutMs);
    const reply = await this.#host.runner.submit(spec);
    this.#node = reply.news.node;
    this.end = reply.news.newestIndex ?? 0;
    this.isDoubted = false;
    return reply;
  };

  pause(ms: number): Promise<void> {
    return pause(ms, this.#unused.signal);
  }

  /** Counts a new watcher or question. `release` must follow, as it does in `remove`. */
  use(): void {
    if (this.#userCount++ > 0) return;
    this.#unused = new AbortController();
    allowManyListeners(this.#unused.signal);
  }

  release(): void {
    if (--this.#userCount === 0) this.#unused.abort();
  }

  // ------------------------------------------------------------ watchers

  remove(watcher: Watcher): void {
    if (isSubscribed(watcher)) this.#unsubscribe(watcher);
    else this.#catchUp.delete(watcher);
    this.#host.onEnded(watcher);
    this.release();
  }

  onWaiting(watcher: Watcher, isWaiting: boolean): void {
    if (isSubscribed(watcher)) {
      this.#waitingCount += isWaiting ? 1 : -1;
      if (isWaiting) this.#subscription!.demand(this);
    } else if (isWaiting && watcher.state === 'behind') {
      const { index } = watcher;
      const isAtEnd = index <= this.end && index >= (this.#current.size > 0 ? this.index : this.end);
      if (isAtEnd && this.#node !== null) this.#subscribe(watcher, this.#node);
      else this.#queue(watcher);
    }
  }

  /** Queues a watcher that nothing serves for a read, or leaves it behind if it does not wait. */
  #queue(watcher: Watcher): void {
    watcher.state = watcher.isWaiting ? 'queued' : 'behind';
    if (watcher.isWaiting) this.#catchUp.add(watcher);
  }

  #queueAfter(pauseMs: number, watchers: readonly Watcher[]): void {
    for (const watcher of watchers) watcher.state = 'queued';
    const queue = (): void => {
      for (const watcher of watchers) if (watcher.state === 'queued') this.#queue(watcher);
    };
    if (pauseMs > 0) void runDetached(() => this.pause(pauseMs).then(queue));
    else queue();
  }

  /** Adds the changes of a reply to the watchers that it is for, and returns those that had no room for all of theirs. */
  #deliver(changes: readonly Change[], isFor: (watcher: Watcher) => boolean): Set<Watcher> {
    const changesOf = new Map<Watcher, Change[]>();
    for (const change of changes)
      this.#host.findWatchers(this, change, (watcher) => {
        if (isFor(watcher) && change.version > watcher.index) changesOf.getOrInsert(watcher, []).push(change);
      });
    const full = new Set<Watcher>();
    const bytesMax = this.#host.pageBytes();
    for (const [watcher, own] of changesOf) if (!watcher.add(own, bytesMax)) full.add(watcher);
    return full;
  }

  // ------------------------------------------------------------ catching up

  async read(watchers: readonly Watcher[]): Promise<number> {
    let reached = 0;
    await requestAllowed(
      watchers,
      async (some) => {
        reached = await this.#readFor(some);
      },
      (some, error) => this.#onReadFailure(some, error),
    );
    return reached;
  }

  async #readFor(watchers: readonly Watcher[]): Promise<number> {
    const subscription = listOf(watchers);
    const bytesMax = Math.min(SCAN_BYTES_MAX, subscription.ranges.length * this.#host.pageBytes());
    const watch = { after: watchers[0]!.index, bytesMax, subscription };
    const wasDoubted = this.isDoubted;
    const { changes, index, more, news } = await this.#send(watch);
    const { withheld = [], retryAfterMs = 0 } = news;
    const members = new Set(watchers.filter(({ state }) => state === 'queued'));
    const full = this.#deliver(changes, (watcher) => members.has(watcher));
    const limited: Watcher[] = [];
    for (const watcher of members) {
      watcher.isResumed = false;
      if (withheld.includes(watcher.interest.context.name)) limited.push(watcher);
      else if (full.has(watcher)) this.#queue(watcher);
      else {
        watcher.advance(index);
        // A position beyond the end is read by itself, and is refused if this log has never had it.
        if (more || watcher.index > index) this.#queue(watcher);
        else this.#subscribe(watcher, news.node);
      }
    }
    if (limited.length > 0) this.#queueAfter(retryAfterMs, limited);
    if (wasDoubted && !more && this.#mayJoinUnread) this.#subscribeQueued(news, index);
    return index;
  }

  /**
   * Subscribes the queued watchers that a poll can serve, once the leader has been found. After a split or a handover, that
   * is all of them, and its node usually has their ranges already.
   */
  #subscribeQueued({ node, joinableIndex = 0 }: WatchNews, end: number): void {
    this.#mayJoinUnread = false;
    for (const watcher of this.#catchUp.queued()) {
      if (watcher.index < joinableIndex || watcher.index > end) continue;
      this.#catchUp.delete(watcher);
      this.#subscribe(watcher, node);
    }
  }

  async #onReadFailure(members: readonly Watcher[], error: RingkeepError): Promise<void> {
    const first = members[0]!;
    this.isDoubted = isTransient(error);
    if (this.isDoubted) {
      for (const { interest, state } of [...members, ...this.#catchUp.queued()])
        if (state === 'queued') interest.onRetry?.(error);
      await this.pause(PAUSE_MS);
    } else if (isSplit(error)) {
      // These have all changes before the split too, and their ranges need not be sent to learn that.
      for (const watcher of [...this.#catchUp.queued()])
        if (watcher.index >= first.index) watcher.fail(error);
    }
    const unaffectedIndex = await this.#unaffectedIndex(error, first);
    for (const watcher of members) {
      if (watcher.state !== 'queued') continue;
      if (watcher.index < unaffectedIndex) watcher.fail(error);
      else this.#queue(watcher);
    }
  }

  /** Resolves with the lowest position from which watchers can read on, after a read from that of `first` has failed. */
  async #unaffectedIndex(error: RingkeepError, first: Watcher): Promise<number> {
    if (error.code === 'CANCELLED' || isTransient(error)) return 0;
    if (error.code === 'DAMAGED') return first.index + 1;
    if (error.code !== 'TOO_OLD') return Number.POSITIVE_INFINITY;
    return Math.max(first.index + 1, (await this.#askEnd(first))?.oldestIndex ?? 0);
  }

  // ------------------------------------------------------------ the subscription

  get isAwaited(): boolean {
    return this.#waitingCount > 0 && this.#checkedIn !== this.#subscription;
  }

  #subscribe(watcher: Watcher, node: string): void {
    if (this.#subscription !== null && this.#subscription.node !== node)
      this.#sendBack([...this.#current, ...this.#joining], 0);
    const subscription = this.#subscription ?? this.#host.subscriptionAt(node);
    this.#subscription = subscription;
    subscription.addLog(this);
    subscription.addRange(watcher, this.#host.isPerPartition(watcher.interest) ? this.slice.partition : null);
    watcher.state = 'joining';
    watcher.isResumed = false;
    this.#joining.add(watcher);
    this.hasJoining = true;
    if (watcher.isWaiting) this.onWaiting(watcher, true);
  }

  #unsubscribe(watcher: Watcher): void {
    const subscription = this.#subscription!;
    watcher.advance(0);
    watcher.state = 'behind';
    if (watcher.isWaiting) this.#waitingCount -= 1;
    if (!this.#current.delete(watcher)) this.#joining.delete(watcher);
    subscription.removeRange(watcher);
    if (this.#current.size + this.#joining.size > 0) return;
    this.#subscription = null;
    subscription.removeLog(this);
  }

  /** Takes subscribed watchers out of the subscription, and queues them for a read after a pause. */
  #sendBack(watchers: readonly Watcher[], pauseMs: number): void {
    for (const watcher of watchers) this.#unsubscribe(watcher);
    if (watchers.length > 0) this.#queueAfter(pauseMs, watchers);
  }

  /** Makes a watcher subscribe anew, if it is subscribed. */
  resubscribe(watcher: Watcher): void {
    if (isSubscribed(watcher)) this.#sendBack([watcher], 0);
  }

  refuseJoining(pauseMs: number): void {
    this.#sendBack([...this.#joining], pauseMs);
  }

  checkLeader(): void {
    const subscription = this.#subscription!;
    if (this.#checkedIn === subscription) return;
    this.#checkedIn = subscription;
    const [watcher] = this.#current.size > 0 ? this.#current : this.#joining;
    void this.#askEnd(watcher!).then((news) => {
      if (this.#checkedIn === subscription) this.#checkedIn = undefined;
      if (this.#subscription !== subscription) return;
      if (news?.node === subscription.node) subscription.demand(this);
      else this.unsubscribe();
    });
  }

  /** Resolves with what the leader says about its log, or with null if the request fails. */
  async #askEnd(watcher: Watcher): Promise<WatchNews | null> {
    const reply = await this.#send({ now: true, subscription: listOf([watcher]) }).catch(() => null);
    return reply?.news ?? null;
  }

  unsubscribe(): void {
    const now = performance.now();
    // A node may answer reads but no polls, and its watchers must not go back and forth without a pause.
    const pauseMs = Math.max(0, Math.min(PAUSE_MS, this.#lostAt + PAUSE_MS - now));
    this.#lostAt = now + pauseMs;
    this.#node = null;
    this.isDoubted = true;
    this.#sendBack([...this.#current, ...this.#joining], pauseMs);
  }

  beginPoll(): WatchedLog {
    let lowest = Number.POSITIVE_INFINITY;
    for (const watcher of this.#joining) {
      watcher.state = 'polled';
      lowest = Math.min(lowest, watcher.index);
    }
    this.hasJoining = false;
    const { partition, modulus } = this.slice;
    if (this.#current.size === 0) this.index = lowest;
    return { partition, modulus, index: this.index, joinedFrom: this.#joining.size === 0 ? 0 : lowest + 1 };
  }

  endPoll({ index, hasEnded, refusesJoining }: PolledLog, changes: readonly Change[], news: WatchNews): void {
    const { withheld = [], retryAfterMs = 0 } = news;
    const isPolled = ({ state }: Watcher): boolean => state === 'current' || state === 'polled';
    if (refusesJoining) this.#sendBack([...this.#joining].filter(isPolled), 0);
    if (withheld.length > 0) {
      const isLimited = (watcher: Watcher): boolean =>
        isPolled(watcher) && watcher.index < index && withheld.includes(watcher.interest.context.name);
      this.#sendBack([...this.#current, ...this.#joining].filter(isLimited), retryAfterMs);
    }
    const full = [...this.#deliver(changes, isPolled)];
    this.#sendBack(full, 0);
    for (const watcher of this.#joining) {
      if (watcher.state !== 'polled') continue;
      watcher.advance(index);
      // A reply may end before the position of the current watchers, if it began before that for the joining ones.
      if (index < this.index) continue;
      watcher.state = 'current';
      this.#joining.delete(watcher);
      this.#current.add(watcher);
    }
    this.index = Math.max(this.index, index);
    this.end = Math.max(this.end, index);
    for (const watcher of full) this.#host.onOverflow(watcher);
    if (hasEnded) this.unsubscribe();
    else this.#mayJoinUnread = true;
  }
}
