/**
 * Reads the log of one slice for all followers of a client. Those that are current get their changes from the subscription
 * at the leader's node (subscription.ts). The others catch up by reads (catch-up.ts), which find the leader, reach entries
 * that are no longer in its memory, and meet errors. A read that reaches the end of the log subscribes its followers.
 * INVARIANT: a follower gets changes only from a request that has named its range, and that began at or before its position.
 * INVARIANT: no request for this log holds anything that the requests for other logs wait for.
 */

import type { Slice } from '../../common/cluster/partition-map.ts';
import type { RingkeepError } from '../../common/errors.ts';
import { SCAN_BYTES_MAX } from '../../common/limits.ts';
import { RangeIndex } from '../../common/structures/range-index.ts';
import type { Change, PolledLog, WatchedLog, WatchNews } from '../../wire/protocol/index.ts';
import { allowManyListeners } from '../calls/index.ts';
import { runDetached } from '../engine/index.ts';
import { isSplit } from '../ranges/index.ts';
import { CatchUp, type SweptLog } from './catch-up.ts';
import type { FollowedLog, Follower } from './follower.ts';
import { boundsOf, type Interest, orderedKeyOf } from './interest.ts';
import { type EndQuestion, LogEnds, type SendToLeader } from './log-ends.ts';
import type { SubscribedLog, Subscription, SubscriptionHost } from './subscription.ts';
import { isTransient, listOf, PAUSE_MS, pause, requestAllowed, subscriptionSpec } from './watch-requests.ts';

/** What the readers of one client have in common. */
export interface ReaderHost extends SubscriptionHost {
  /** Returns the subscription at a node, to which the caller adds a log at once. */
  subscriptionAt(node: string): Subscription;
  /** Returns whether an interest's range is subscribed for each partition separately. */
  isPerPartition(interest: Interest): boolean;
  /** Is called after a subscribed follower has had no room for its changes. */
  onOverflow(follower: Follower): void;
  onEnded(follower: Follower): void;
}

function isSubscribed({ state }: Follower): boolean {
  return state === 'current' || state === 'joining' || state === 'polled';
}

/** The reader of one slice's log. */
export class LogReader implements FollowedLog, SweptLog, SubscribedLog {
  readonly slice: Slice;
  index = 0;
  end = 0;
  isDoubted = false;
  readonly #host: ReaderHost;
  readonly #followers = new RangeIndex<Follower>();
  readonly #catchUp = new CatchUp(this);
  readonly #ends: LogEnds;
  /** The node that has led the log at the latest read. Null before the first one, and once a poll has lost the log. */
  #node: string | null = null;
  /** Null unless a follower is subscribed. */
  #subscription: Subscription | null = null;
  readonly #current = new Set<Follower>();
  /** The subscribed followers that are not current yet. */
  readonly #joining = new Set<Follower>();
  hasJoining = false;
  /** The number of subscribed followers that wait. */
  #waitingCount = 0;
  /** When a poll has last lost the log, in ms on the process's monotonic clock. */
  #lostAt = Number.NEGATIVE_INFINITY;
  /** The number of followers and open questions. With the last one, `#unused` ends all requests and pauses. */
  #userCount = 0;
  #unused = new AbortController();

  constructor(slice: Slice, host: ReaderHost) {
    this.slice = slice;
    this.#host = host;
    this.#ends = new LogEnds(this.#send);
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

  #use(): void {
    if (this.#userCount++ > 0) return;
    this.#unused = new AbortController();
    allowManyListeners(this.#unused.signal);
  }

  #release(): void {
    if (--this.#userCount === 0) this.#unused.abort();
  }

  /** Asks where the log ends. */
  ask(question: EndQuestion): void {
    const release = (): void => this.#release();
    this.#use();
    question.answer.promise.then(release, release);
    this.#ends.add(question);
  }

  // ------------------------------------------------------------ followers

  /** Adds a new follower. It is served from its first wait on. */
  add(follower: Follower): void {
    const { from, to } = boundsOf(follower.interest);
    follower.indexed = this.#followers.add(from, to, follower);
    this.#use();
  }

  remove(follower: Follower): void {
    if (isSubscribed(follower)) this.#unsubscribe(follower);
    else this.#catchUp.delete(follower);
    this.#followers.delete(follower.indexed!);
    this.#host.onEnded(follower);
    this.#release();
  }

  onWaiting(follower: Follower, isWaiting: boolean): void {
    if (isSubscribed(follower)) {
      this.#waitingCount += isWaiting ? 1 : -1;
      if (isWaiting) this.#subscription!.demand(this);
    } else if (isWaiting && follower.state === 'behind') {
      const { index } = follower;
      const isAtEnd = index <= this.end && index >= (this.#current.size > 0 ? this.index : this.end);
      if (isAtEnd && this.#node !== null) this.#subscribe(follower, this.#node);
      else this.#queue(follower);
    }
  }

  /** Queues a follower that nothing serves for a read, or leaves it behind if it does not wait. */
  #queue(follower: Follower): void {
    follower.state = follower.isWaiting ? 'queued' : 'behind';
    if (follower.isWaiting) this.#catchUp.add(follower);
  }

  #queueAfter(pauseMs: number, followers: readonly Follower[]): void {
    for (const follower of followers) follower.state = 'queued';
    const queue = (): void => {
      for (const follower of followers) if (follower.state === 'queued') this.#queue(follower);
    };
    if (pauseMs > 0) void runDetached(() => this.pause(pauseMs).then(queue));
    else queue();
  }

  /** Adds the changes of a reply to the followers that it is for, and returns those that had no room for all of theirs. */
  #deliver(changes: readonly Change[], isFor: (follower: Follower) => boolean): Set<Follower> {
    const changesOf = new Map<Follower, Change[]>();
    for (const change of changes)
      this.#followers.find(orderedKeyOf(change), (follower) => {
        if (isFor(follower) && change.version > follower.index)
          changesOf.getOrInsert(follower, []).push(change);
      });
    const full = new Set<Follower>();
    const bytesMax = this.#host.pageBytes();
    for (const [follower, own] of changesOf) if (!follower.add(own, bytesMax)) full.add(follower);
    return full;
  }

  // ------------------------------------------------------------ catching up

  async read(followers: readonly Follower[]): Promise<number> {
    let reached = 0;
    await requestAllowed(
      followers,
      async (some) => {
        reached = await this.#readFor(some);
      },
      (some, error) => this.#onReadFailure(some, error),
    );
    return reached;
  }

  async #readFor(followers: readonly Follower[]): Promise<number> {
    const subscription = listOf(followers);
    const bytesMax = Math.min(SCAN_BYTES_MAX, subscription.ranges.length * this.#host.pageBytes());
    const watch = { after: followers[0]!.index, bytesMax, subscription };
    const { changes, index, more, news } = await this.#send(watch);
    const { withheld = [], retryAfterMs = 0 } = news;
    const members = new Set(followers.filter(({ state }) => state === 'queued'));
    const full = this.#deliver(changes, (follower) => members.has(follower));
    const limited: Follower[] = [];
    for (const follower of members) {
      follower.isResumed = false;
      if (withheld.includes(follower.interest.context.name)) limited.push(follower);
      else if (full.has(follower)) this.#queue(follower);
      else {
        follower.advance(index);
        // A position beyond the end is read by itself, and is refused if this log has never had it.
        if (more || follower.index > index) this.#queue(follower);
        else this.#subscribe(follower, news.node);
      }
    }
    if (limited.length > 0) this.#queueAfter(retryAfterMs, limited);
    return index;
  }

  async #onReadFailure(members: readonly Follower[], error: RingkeepError): Promise<void> {
    const after = members[0]!.index;
    const followers = members.filter(({ state }) => state === 'queued');
    let hasFailed = (_follower: Follower): boolean => true;
    if (error.code === 'CANCELLED') hasFailed = () => false;
    else if (isTransient(error)) {
      hasFailed = () => false;
      this.isDoubted = true;
      for (const { interest } of [...followers, ...this.#catchUp.queued()]) interest.onRetry?.(error);
      await this.pause(PAUSE_MS);
    } else if (error.code === 'TOO_OLD') {
      const oldest = Math.max(after + 1, await this.#oldestIndex(members[0]!));
      hasFailed = ({ index }) => index < oldest;
    } else if (isSplit(error)) {
      // These have all changes before the split too, and their ranges need not be sent to learn that.
      for (const follower of [...this.#catchUp.queued()]) if (follower.index >= after) follower.fail(error);
    }
    for (const follower of followers) {
      if (follower.state !== 'queued') continue;
      if (hasFailed(follower)) follower.fail(error);
      else this.#queue(follower);
    }
  }

  /** Resolves with the lowest position that the log can serve, or with 0 if the leader does not say. */
  async #oldestIndex(follower: Follower): Promise<number> {
    const reply = await this.#send({ now: true, subscription: listOf([follower]) }).catch(() => null);
    return reply?.news.oldestIndex ?? 0;
  }

  // ------------------------------------------------------------ the subscription

  get isAwaited(): boolean {
    return this.#waitingCount > 0;
  }

  #subscribe(follower: Follower, node: string): void {
    if (this.#subscription !== null && this.#subscription.node !== node)
      this.#sendBack([...this.#current, ...this.#joining], 0);
    const subscription = this.#subscription ?? this.#host.subscriptionAt(node);
    this.#subscription = subscription;
    subscription.addLog(this);
    subscription.addRange(
      follower,
      this.#host.isPerPartition(follower.interest) ? this.slice.partition : null,
    );
    follower.state = 'joining';
    follower.isResumed = false;
    this.#joining.add(follower);
    this.hasJoining = true;
    if (follower.isWaiting) this.onWaiting(follower, true);
  }

  #unsubscribe(follower: Follower): void {
    const subscription = this.#subscription!;
    follower.advance(0);
    follower.state = 'behind';
    if (follower.isWaiting) this.#waitingCount -= 1;
    if (!this.#current.delete(follower)) this.#joining.delete(follower);
    subscription.removeRange(follower);
    if (this.#current.size + this.#joining.size > 0) return;
    this.#subscription = null;
    subscription.removeLog(this);
  }

  /** Takes subscribed followers out of the subscription, and queues them for a read after a pause. */
  #sendBack(followers: readonly Follower[], pauseMs: number): void {
    for (const follower of followers) this.#unsubscribe(follower);
    if (followers.length > 0) this.#queueAfter(pauseMs, followers);
  }

  /** Makes a follower subscribe anew, if it is subscribed. */
  resubscribe(follower: Follower): void {
    if (isSubscribed(follower)) this.#sendBack([follower], 0);
  }

  refuseJoining(pauseMs: number): void {
    this.#sendBack([...this.#joining], pauseMs);
  }

  unsubscribe(): void {
    const now = performance.now();
    // A node may answer reads but no polls, and its followers must not go back and forth without a pause.
    const pauseMs = Math.max(0, Math.min(PAUSE_MS, this.#lostAt + PAUSE_MS - now));
    this.#lostAt = now + pauseMs;
    this.#node = null;
    this.isDoubted = true;
    this.#sendBack([...this.#current, ...this.#joining], pauseMs);
  }

  beginPoll(): WatchedLog {
    let lowest = Number.POSITIVE_INFINITY;
    for (const follower of this.#joining) {
      follower.state = 'polled';
      lowest = Math.min(lowest, follower.index);
    }
    this.hasJoining = false;
    const { partition, modulus } = this.slice;
    if (this.#current.size === 0) this.index = lowest;
    return { partition, modulus, index: this.index, joinedFrom: this.#joining.size === 0 ? 0 : lowest + 1 };
  }

  endPoll({ index, hasEnded, refusesJoining }: PolledLog, changes: readonly Change[], news: WatchNews): void {
    const { withheld = [], retryAfterMs = 0 } = news;
    const isPolled = ({ state }: Follower): boolean => state === 'current' || state === 'polled';
    if (refusesJoining) this.#sendBack([...this.#joining].filter(isPolled), 0);
    if (withheld.length > 0) {
      const isLimited = (follower: Follower): boolean =>
        isPolled(follower) && follower.index < index && withheld.includes(follower.interest.context.name);
      this.#sendBack([...this.#current, ...this.#joining].filter(isLimited), retryAfterMs);
    }
    const full = [...this.#deliver(changes, isPolled)];
    this.#sendBack(full, 0);
    for (const follower of this.#joining) {
      if (follower.state !== 'polled') continue;
      follower.advance(index);
      // A reply may end before the position of the current followers, if it began before that for the joining ones.
      if (index < this.index) continue;
      follower.state = 'current';
      this.#joining.delete(follower);
      this.#current.add(follower);
    }
    this.index = Math.max(this.index, index);
    this.end = Math.max(this.end, index);
    for (const follower of full) this.#host.onOverflow(follower);
    if (hasEnded) this.unsubscribe();
  }
}
