/**
 * Serves the subscriptions of a node (docs/internals/protocol.md#subscriptions). A *subscription* has the key ranges of all
 * watches of one client that are current in the partitions that this node leads. The node keeps the ranges between the
 * client's polls, so a poll names only the ranges that were added or removed, and a position in each log (log-tail.ts).
 * INVARIANT: a poll is served only if the subscription has every range that the client has sent for it.
 * INVARIANT: a poll waits only while this node serves all its logs, and has contact with their quorums. It needs no
 * confirmation of the leadership, because it reports only decided entries, and claims nothing about later ones.
 * INVARIANT: like a watch, a poll is told its indexes long before a replica discards the entries after its previous ones.
 */

import { RingkeepError } from '../../../common/errors.ts';
import {
  OVERLOADED_RETRY_AFTER_MS,
  SCAN_BYTES_MAX,
  SUBSCRIPTION_BYTES_MAX,
  WATCH_PROGRESS_MS,
} from '../../../common/limits.ts';
import { UserUsage } from '../../../common/load/user-shares.ts';
import type { IndexedRange } from '../../../common/structures/range-index.ts';
import type {
  Change,
  PolledLog,
  WatchedLog,
  WatchedRange,
  WatchNews,
  WatchOperation,
  WatchSubscription,
} from '../../../wire/protocol/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import type { Leader } from '../replication/index.ts';
import { LogTail, type PolledChanges, type TailOwner } from './log-tail.ts';
import { pageBytes } from './scans.ts';
import { memoryOf, SubscribedRanges } from './subscribed-ranges.ts';
import { boundsOf } from './watch-filters.ts';
import type { WatchLimiter } from './watch-limiter.ts';
import { isProgressUrgent, replyTimeOf } from './watch-rules.ts';

/** How long a subscription, or its cursor in one log, is kept without a poll. */
export const UNPOLLED_MS = 10_000;
/** The interval at which the waits of polls are checked. */
const SWEEP_MS = 100;
/** Progress is reported less often if there are many subscriptions, so that it costs at most 500 requests a second. */
const PROGRESS_MS_PER_SUBSCRIPTION = 2;
/** One sweep may always report the progress of this many subscriptions. */
const SWEEP_REPORTS_MIN = 4;
/** The memory of a subscription without its ranges, and that of each of its cursors. */
const SUBSCRIPTION_BYTES = 1_500;
const CURSOR_BYTES = 200;

type Tail = LogTail<Subscription>;

/** One range of a subscription, with its entries in the node's index and in the subscription's. */
interface Subscribed {
  readonly onlyIn: number;
  readonly bytes: number;
  readonly inNode: IndexedRange<Subscription>;
  readonly inOwn: IndexedRange<boolean>;
}

interface Subscription extends TailOwner {
  readonly id: string;
  readonly user: number;
  /** The number of its latest poll. */
  sequence: number;
  /** By the client's ids. */
  readonly ranges: Map<number, Subscribed>;
  /** The logs in which it has a cursor. */
  readonly tails: Set<Tail>;
  /** Null between two polls. */
  poll: Poll | null;
  /** When its last poll was answered. */
  usedAt: number;
}

/** A waiting poll. It keeps no reference to its request. */
interface Poll {
  readonly handle: RequestHandle;
  /** In the order of the request. `tail` is null if this node cannot serve the log. */
  readonly logs: readonly { tail: Tail | null; index: number; refusesJoining: boolean }[];
  /** The size of the changes of one log. */
  readonly bytesMax: number;
  readonly replyAt: number;
  readonly addedAt: number;
  /** The value of `Host.appendedBytes` when the request arrived. */
  readonly appendedBytes: number;
}

/** The subscriptions of one node. */
export class Subscriptions {
  readonly #host: Host;
  readonly #limiter: WatchLimiter;
  readonly #leaderOf: (partition: number) => Leader | undefined;
  readonly #subscriptions = new Map<string, Subscription>();
  readonly #waiting = new Map<RequestHandle, Subscription>();
  readonly #ranges = new SubscribedRanges<Subscription>();
  readonly #tails = new Map<number, Tail>();
  readonly #bytes = new UserUsage();
  #sweepAt = 0;

  constructor(host: Host, limiter: WatchLimiter, leaderOf: (partition: number) => Leader | undefined) {
    this.#host = host;
    this.#limiter = limiter;
    this.#leaderOf = leaderOf;
  }

  /** Accepts a poll. It is answered at once if it has entries to read, or if a log cannot be served. */
  poll(handle: RequestHandle, { subscription: request, waitMs, bytesMax }: WatchOperation): void {
    const host = this.#host;
    const { logs: named = [] } = request!;
    for (const { partition } of named) this.serve(partition);
    const subscription = this.#update(handle, request!);
    if (subscription === null) return;
    const logs = named.map((log) => {
      const tail = this.#tailFor(subscription, log);
      if (tail !== null) return { tail, index: log.index, refusesJoining: !tail.seek(subscription, log) };
      // The reply's index counts for the joining watches too.
      return {
        tail,
        index: log.joinedFrom ? Math.min(log.index, log.joinedFrom - 1) : log.index,
        refusesJoining: false,
      };
    });
    const { now, appendedBytes } = host;
    const replyAt = replyTimeOf(handle, waitMs, now);
    subscription.poll = { handle, logs, bytesMax: pageBytes(bytesMax), replyAt, addedAt: now, appendedBytes };
    this.#waiting.set(handle, subscription);
    const mayWait = logs.every(
      ({ tail, refusesJoining }) => !refusesJoining && tail?.cursors.get(subscription)?.pending === 0,
    );
    if (!mayWait || replyAt <= now) this.#answerAll([subscription]);
  }

  /** Applies the changes of a poll to its subscription. Returns null if it has answered the poll instead. */
  #update(handle: RequestHandle, request: WatchSubscription): Subscription | null {
    const { id = '', sequence = 0, base = 0, ranges, removed } = request;
    const { user } = handle;
    const known = this.#subscriptions.get(id);
    // The polls after `base` have repeated its changes, so it does not matter which of them have arrived.
    const isInOrder = known ? known.sequence >= base && known.sequence < sequence : base === 0;
    if (!isInOrder || (known && known.user !== user)) {
      this.#reply(handle, [], { isUnknown: true });
      return null;
    }
    if (known?.poll) this.#answerAll([known]);
    if (known && base === 0) this.#delete(known);
    const bytes = ranges.reduce((sum, range) => sum + memoryOf(range), base === 0 ? SUBSCRIPTION_BYTES : 0);
    if (bytes > 0 && !this.#bytes.fits(user, bytes, SUBSCRIPTION_BYTES_MAX)) {
      const text = 'the node has reached its limit on the memory of subscriptions; retry later';
      const details = { retryAfterMs: OVERLOADED_RETRY_AFTER_MS };
      this.#host.fail(handle, new RingkeepError('OVERLOADED', text, 'not_applied', details));
      return null;
    }
    const subscription = base === 0 ? this.#create(id, user) : known!;
    subscription.sequence = sequence;
    for (const rangeId of removed) this.#removeRange(subscription, rangeId);
    for (const range of ranges) this.#addRange(subscription, range);
    return subscription;
  }

  #create(id: string, user: number): Subscription {
    const usedAt = this.#host.now;
    const subscription = {
      id,
      user,
      sequence: 0,
      ranges: new Map(),
      keysOnlyByRange: new SubscribedRanges<boolean>(),
      tails: new Set<Tail>(),
      poll: null,
      usedAt,
    };
    this.#subscriptions.set(id, subscription);
    this.#bytes.add(user, SUBSCRIPTION_BYTES);
    return subscription;
  }

  #addRange(subscription: Subscription, range: WatchedRange): void {
    const { id = 0, onlyIn = 0, keysOnly } = range;
    if (subscription.ranges.has(id)) return;
    const [from, to] = boundsOf(range);
    const bytes = memoryOf(range);
    const inNode = this.#ranges.add(onlyIn, from, to, subscription);
    const inOwn = subscription.keysOnlyByRange.add(onlyIn, from, to, keysOnly);
    subscription.ranges.set(id, { onlyIn, bytes, inNode, inOwn });
    this.#bytes.add(subscription.user, bytes);
  }

  #removeRange(subscription: Subscription, id: number): void {
    const range = subscription.ranges.get(id);
    if (range === undefined) return;
    subscription.ranges.delete(id);
    this.#ranges.delete(range.onlyIn, range.inNode);
    subscription.keysOnlyByRange.delete(range.onlyIn, range.inOwn);
    this.#bytes.add(subscription.user, -range.bytes);
  }

  /** Returns the tail in which a subscription can continue at a position, or null if there is none. */
  #tailFor(subscription: Subscription, { partition, modulus, index }: WatchedLog): Tail | null {
    const leader = this.#leaderOf(partition);
    if (!leader?.serving || leader.isPaused || !leader.hasQuorumContact()) return null;
    if (leader.replica.modulus !== modulus || index > leader.replica.machine.decidedIndex) return null;
    const tail = this.#tails.getOrInsertComputed(partition, () => new LogTail(leader, this.#ranges));
    if (subscription.tails.has(tail)) return tail;
    if (!this.#bytes.fits(subscription.user, CURSOR_BYTES, SUBSCRIPTION_BYTES_MAX)) return null;
    subscription.tails.add(tail);
    this.#bytes.add(subscription.user, CURSOR_BYTES);
    return tail;
  }

  #leave(subscription: Subscription, tail: Tail): void {
    subscription.tails.delete(tail);
    tail.cursors.delete(subscription);
    this.#bytes.add(subscription.user, -CURSOR_BYTES);
  }

  /** Keeps the entries of a new leader in memory for a while, so that the watches of its predecessor can join polls at once. */
  onLeaderStarted(leader: Leader): void {
    if (this.#subscriptions.size > 0) leader.watched.onReply(0, this.#host.now);
  }

  /** Looks up the newly decided entries of a partition, and answers the polls whose ranges they have changed. */
  serve(partition: number): void {
    const tail = this.#tails.get(partition);
    if (tail === undefined) return;
    const due = tail.advance();
    if (tail.hasEnded) return this.release(partition);
    if (due.length > 0) this.#answerAll(due);
    tail.forgetEntries();
  }

  /** Stops following a partition, and answers the polls that name it. Their clients then look for its leader. */
  release(partition: number): void {
    const tail = this.#tails.get(partition);
    if (tail === undefined) return;
    this.#tails.delete(partition);
    tail.hasEnded = true;
    const subscriptions = [...tail.cursors.keys()];
    this.#answerAll(subscriptions.filter((each) => tail.cursors.get(each)!.isPolled));
    for (const subscription of subscriptions) this.#leave(subscription, tail);
  }

  /** Answers a waiting poll with what it has found so far. Returns false for any other request. */
  answer(handle: RequestHandle): boolean {
    const subscription = this.#waiting.get(handle);
    if (subscription !== undefined) this.#answerAll([subscription]);
    return subscription !== undefined;
  }

  /** Answers the polls whose wait has ended or whose progress is due, and forgets what is no longer polled. */
  tick(): void {
    const host = this.#host;
    if (host.now < this.#sweepAt) return;
    this.#sweepAt = host.now + SWEEP_MS;
    for (const [partition, { leader, cursors }] of this.#tails) {
      if (cursors.size > 0 && leader.hasQuorumContact()) this.serve(partition);
      else this.release(partition);
    }
    const { size } = this.#waiting;
    const progressMs = Math.max(WATCH_PROGRESS_MS, PROGRESS_MS_PER_SUBSCRIPTION * size);
    // Polls that began together would otherwise stay in step, and arrive in bursts.
    let reportsLeft = Math.max(SWEEP_REPORTS_MIN, (2 * size * SWEEP_MS) / progressMs);
    for (const subscription of this.#subscriptions.values()) {
      const { poll, usedAt } = subscription;
      if (poll === null) {
        if (host.now >= usedAt + UNPOLLED_MS) this.#delete(subscription);
      } else if (this.#isDue(poll, reportsLeft >= 1 && host.now >= poll.addedAt + progressMs)) {
        reportsLeft -= 1;
        this.#answerAll([subscription]);
      }
    }
  }

  #isDue({ handle, logs, replyAt, appendedBytes }: Poll, wantsProgress: boolean): boolean {
    if (this.#host.now >= replyAt || !this.#host.isOpen(handle)) return true;
    return logs.some(
      ({ tail, index }) =>
        tail!.index > index && (wantsProgress || isProgressUrgent(tail!.leader, index, appendedBytes)),
    );
  }

  #delete(subscription: Subscription): void {
    for (const id of subscription.ranges.keys()) this.#removeRange(subscription, id);
    for (const tail of subscription.tails) this.#leave(subscription, tail);
    this.#subscriptions.delete(subscription.id);
    this.#bytes.add(subscription.user, -SUBSCRIPTION_BYTES);
  }

  /** Answers waiting polls. Their replies share the objects of equal changes. */
  #answerAll(subscriptions: readonly Subscription[]): void {
    const tails = new Set<Tail>();
    for (const subscription of subscriptions) {
      for (const { tail } of subscription.poll!.logs) if (tail !== null) tails.add(tail);
      this.#answerOne(subscription);
    }
    for (const tail of tails) tail.forgetEntries();
  }

  #answerOne(subscription: Subscription): void {
    const { now } = this.#host;
    const { handle, logs, bytesMax } = subscription.poll!;
    const reply: PolledChanges = { changes: [], bytes: 0 };
    const replyBytesMax = this.#limiter.hasRoom ? SCAN_BYTES_MAX : 0;
    const polled = new Array<PolledLog>(logs.length);
    for (let turn = 0; turn < logs.length; turn++) {
      // The logs take turns at being first, because the first ones may fill the reply.
      const at = (subscription.sequence + turn) % logs.length;
      const { tail, index, refusesJoining } = logs[at]!;
      const reached = tail?.read(subscription, reply, Math.min(reply.bytes + bytesMax, replyBytesMax));
      polled[at] = { index, hasEnded: true, ...reached, refusesJoining };
    }
    for (const tail of subscription.tails)
      if (now >= tail.cursors.get(subscription)!.usedAt + UNPOLLED_MS) this.#leave(subscription, tail);
    this.#limiter.addReplyBytes(reply.bytes);
    subscription.poll = null;
    subscription.usedAt = now;
    this.#waiting.delete(handle);
    this.#reply(handle, reply.changes, { logs: polled });
  }

  #reply(handle: RequestHandle, changes: Change[], news: Omit<WatchNews, 'node'>): void {
    const { nodeId: node } = this.#host.options;
    this.#host.reply(handle, { result: 'changes', changes: { changes, index: 0, news: { node, ...news } } });
  }
}
