/**
 * Fetches the changes of one partition for a watch, one page for each call of `next`. With the option
 * `snapshot`, the feed first delivers the existing entries, which it reads as scan pages. Each page shows the
 * keys from the scan's cursor onward as of some log index. Before delivering a page, the feed delivers the
 * changes up to that index of the keys before the cursor, so that no change is missed and no key goes back to
 * an older version. After that, it follows the log together with the client's other watches (../subscriptions/).
 * INVARIANT: the versions of each key are delivered in increasing order, each exactly once.
 * INVARIANT: a feed reports a split only after all changes before it, so its halves can continue at its position.
 */

import { NO_BYTES } from '../../common/bytes/bytes.ts';
import type { Slice } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import { type Changes, keyspaceStart, type Change as WireChange } from '../../wire/protocol/index.ts';
import { createSpec, invalid, type ScanPage, type ScanRow } from '../calls/index.ts';
import type { KeyspaceContext } from '../context/index.ts';
import { copyError } from '../engine/index.ts';
import { halvesIn, isHidden, isSplit, keyAfter, type Range, unlessSplit } from '../ranges/index.ts';
import { defaultPageBytes, readPage, scanQuery } from '../scans/index.ts';
import {
  asChanges,
  copyFor,
  type EndAnswer,
  type Interest,
  isTransient,
  PAUSE_MS,
  pause,
  REPLY_TIMEOUT_MS,
  type Watcher,
} from '../subscriptions/index.ts';
import type { Position } from './watch-position.ts';

/** One change in a partition, with the watch's position after that change is delivered. */
export interface FeedItem {
  readonly change: WireChange;
  /** True if the item is part of the initial scan. */
  readonly initial: boolean;
  readonly position: Position;
}

/** The settings shared by all partition feeds of one watch. */
export interface FeedOptions extends Interest {
  readonly context: KeyspaceContext;
  /** Set if the feeds begin at the positions of a token or at stored offsets. */
  readonly isResumed?: boolean;
}

/**
 * Returns whether a server has refused a request for many watches as invalid. That may concern only one of them, or the
 * server may not know such requests, as during a rolling upgrade. Each feed then sends a request of its own.
 */
function isRefusedTogether(error: unknown): boolean {
  return error instanceof RingkeepError && error.code === 'INVALID_ARGUMENT';
}

/**
 * Resolves with the extent of each slice's log, or with an error in its place. It does not wait for the other answers after one
 * that `isDecisive`.
 */
async function endsOf(
  slices: readonly Slice[],
  options: FeedOptions,
  isDecisive: (answer: EndAnswer, at: number) => boolean,
  timeoutMs = options.context.requestTimeoutMs,
): Promise<readonly (EndAnswer | undefined)[]> {
  const { logReaders } = options.context;
  const answers = await logReaders.endsOf(
    options,
    slices,
    timeoutMs,
    (answer, at) => !isRefusedTogether(answer) && isDecisive(answer, at),
  );
  if (!answers.some(isRefusedTogether)) return answers;
  const askAlone = (slice: Slice): Promise<EndAnswer> =>
    requestAlone(slice, options, { now: true }, timeoutMs).then(
      ({ index }) => ({ index, oldestIndex: 0 }),
      (error: RingkeepError) => error,
    );
  return Promise.all(
    answers.map((answer, at) => (isRefusedTogether(answer) ? askAlone(slices[at]!) : answer)),
  );
}

/** Resolves with the last index of a slice's log. Rejects with the same errors as a get, or with PARTITION_SPLIT. */
async function endOf(slice: Slice, options: FeedOptions, timeoutMs?: number): Promise<number> {
  const [answer] = await endsOf([slice], options, () => true, timeoutMs);
  if (answer instanceof RingkeepError) throw copyError(answer);
  return answer!.index;
}

function isFailure(answer: EndAnswer | undefined): answer is RingkeepError {
  return answer instanceof RingkeepError && !isSplit(answer);
}

/** Returns whether a feed can continue at a position, given the answer for its log. A split is found when the feed reaches it. */
function canResume({ index, cursor }: Position, answer: EndAnswer): boolean {
  if (answer instanceof RingkeepError) return isSplit(answer);
  // An initial scan that has not delivered its first page (the cursor is empty) needs no old log entries.
  return cursor?.length === 0 || (index >= answer.oldestIndex && index <= answer.index);
}

/** Sends a request for one feed. */
async function requestAlone(
  { partition, modulus }: Slice,
  options: FeedOptions,
  watch: { after?: number; now?: boolean; to?: Uint8Array; waitMs?: number },
  timeoutMs = REPLY_TIMEOUT_MS,
): Promise<Changes> {
  const { context, range, signal, keysOnly } = options;
  const spec = createSpec('watch', asChanges, context.name, NO_BYTES, performance.now() + timeoutMs);
  const keys = { from: range.from, to: range.to, allKeyspaces: false, keysOnly };
  const bytesMax = defaultPageBytes(context.cluster.partitions);
  spec.watch = { partition, after: 0, now: false, ...keys, bytesMax, waitMs: 0, ...watch };
  spec.signal = signal;
  spec.modulus = modulus;
  const reply = await context.runner.submit(spec);
  return { ...reply, changes: reply.changes.map((change) => copyFor(options, change)) };
}

/** Fetches the changes of one partition for a watch. Dispose of it, unless it has failed or its signal is aborted. */
export class WatchFeed {
  readonly slice: Slice;
  readonly #options: FeedOptions;
  #position: Position;
  /** Every write acknowledged before this time has been delivered. Only `nextConfirmed` advances it. In monotonic ms. */
  currentAt = Number.NEGATIVE_INFINITY;
  /**
   * The next scan page of the watch's initial scan. It is held back while the changes up to its log index
   * are delivered for the keys of earlier pages.
   */
  #page: ScanPage | null = null;
  /** Null until the feed first waits for changes. */
  #watcher: Watcher | null = null;
  readonly #isResumed: boolean;

  constructor(
    slice: Slice,
    options: FeedOptions,
    position: Position,
    isResumed = options.isResumed === true,
  ) {
    this.#isResumed = isResumed;
    this.slice = slice;
    this.#options = options;
    this.#position = position;
  }

  /** True while the feed waits for changes. `position` then advances past the writes of other keys. */
  get isWaiting(): boolean {
    return this.#watcher?.isWaiting === true;
  }

  /** The position after all items that have been returned so far. */
  get position(): Position {
    if (this.isWaiting) this.#advance(this.#watcher!.index);
    return this.#position;
  }

  #advance(index: number): void {
    if (index > this.#position.index) this.#position = { index, skip: 0, cursor: this.#position.cursor };
  }

  /** Resolves with a feed that begins now. Rejects with the same errors as a get, or with PARTITION_SPLIT. */
  static async fromNow(slice: Slice, options: FeedOptions): Promise<WatchFeed> {
    const index = await endOf(slice, options);
    return new WatchFeed(slice, options, { index, skip: 0, cursor: null });
  }

  /** Resolves with the feeds that begin now for `slices`, or for their parts if they have been split. */
  static async allFromNow(slices: readonly Slice[], options: FeedOptions): Promise<WatchFeed[]> {
    const answers = await endsOf(slices, options, isFailure);
    const failure = answers.find(isFailure);
    if (failure !== undefined) throw copyError(failure);
    const feeds: WatchFeed[] = [];
    const halves: Slice[] = [];
    for (const [at, answer] of answers.entries()) {
      if (answer instanceof RingkeepError)
        for (const half of halvesIn(options.range, slices[at]!)) halves.push(half);
      else feeds.push(new WatchFeed(slices[at]!, options, { index: answer!.index, skip: 0, cursor: null }));
    }
    return halves.length === 0 ? feeds : feeds.concat(await WatchFeed.allFromNow(halves, options));
  }

  /**
   * Resolves once one partition has confirmed that its feed can continue. The others are retried later, and must not block it.
   * Rejects with the same errors as a get, or with TOO_OLD.
   */
  static async probeAny(feeds: readonly WatchFeed[], options: FeedOptions): Promise<void> {
    const confirms = (answer: EndAnswer | undefined, at: number): boolean =>
      answer !== undefined && canResume(feeds[at]!.position, answer);
    const answers = await endsOf(
      feeds.map(({ slice }) => slice),
      options,
      confirms,
    );
    if (feeds.length === 0 || answers.some(confirms)) return;
    const [answer, { slice, position }] = [answers[0]!, feeds[0]!];
    if (answer instanceof RingkeepError) throw copyError(answer);
    if (position.index > answer.index)
      throw invalid(`the log ends at ${answer.index}, before ${position.index}`);
    const text = `the log no longer contains entry ${position.index + 1}`;
    throw new RingkeepError('TOO_OLD', text, 'not_applied', { partition: slice.partition });
  }

  /** True if `next` would reject with PARTITION_SPLIT. Asking first is cheaper if thousands of feeds meet a split. */
  get isAtSplit(): boolean {
    return this.#watcher?.isAtSplit === true;
  }

  /** Returns the feeds that continue this one, once it has reached a split. */
  fork(): WatchFeed[] {
    if (this.isAtSplit) this.#advance(this.#watcher!.index);
    this.#watcher = null;
    const options = this.#options;
    return halvesIn(options.range, this.slice).map(
      (half) => new WatchFeed(half, options, this.#position, false),
    );
  }

  /** Stops following the log. */
  [Symbol.dispose](): void {
    this.#watcher?.close();
    this.#watcher = null;
  }

  /**
   * Resolves with the next changes, or with an empty array after `waitMs`. Rejects only with non-transient errors, with
   * CANCELLED, or with PARTITION_SPLIT (see `fork`).
   */
  async next(waitMs?: number): Promise<FeedItem[]> {
    const { cursor } = this.#position;
    return cursor === null ? this.#toItems(await this.#follow(waitMs)) : this.#nextInitialItems(cursor);
  }

  /** Works like `next` for a feed that began with `fromNow`, but resolves with the bare changes. */
  async nextChanges(waitMs: number): Promise<readonly WireChange[]> {
    const { changes, index } = await this.#follow(waitMs);
    this.#advance(index);
    return changes;
  }

  /** Works like `next`, but asks the leader at once, which confirms that it still leads. That may advance `currentAt`. */
  async nextConfirmed(): Promise<FeedItem[]> {
    const { cursor } = this.#position;
    return cursor === null ? this.#toItems(await this.#readAlone()) : this.#nextInitialItems(cursor);
  }

  /**
   * Calls `wake` once `next` has something to do. Returns false, and does not call it, if that is already so. This takes less
   * memory than a pending `next`.
   */
  waitThen(wake: () => void): boolean {
    if (this.#position.cursor !== null) return false;
    this.#watcher ??= this.#options.context.logReaders.follow(
      this.#options,
      this.slice,
      this.#position.index,
      this.#isResumed,
    );
    return this.#watcher.waitThen(wake);
  }

  async #follow(waitMs?: number): Promise<Changes> {
    const options = this.#options;
    const woken = Promise.withResolvers<void>();
    const mustWait = this.waitThen(woken.resolve);
    const watcher = this.#watcher!;
    if (mustWait) {
      const timer = waitMs === undefined ? undefined : setTimeout(() => watcher.endWait(), waitMs);
      await woken.promise;
      clearTimeout(timer);
    }
    try {
      return watcher.take();
    } catch (error) {
      this.#advance(watcher.index);
      this.#watcher = null;
      if (!isRefusedTogether(error)) throw error;
    }
    return options.context.logReaders.pollAlone(options.signal, (ownWaitMs) => this.#readAlone(ownWaitMs));
  }

  async #readAlone(waitMs = 0): Promise<Changes> {
    let sentAt = 0;
    const reply = await this.#withRetries(() => {
      sentAt = performance.now();
      // A request without any wait would count as a call for the circuit breaker.
      return requestAlone(this.slice, this.#options, { after: this.#position.index, waitMs: waitMs || 1 });
    });
    this.currentAt = upToDateTimeAfter(reply, sentAt, this.currentAt);
    this.#watcher?.skipTo(reply.index);
    return reply;
  }

  /**
   * Pairs each change with the watch position from which to resume after that change, and advances the feed's
   * position to the end of the reply.
   */
  #toItems({ changes, index: end }: Changes): FeedItem[] {
    const { index, skip, cursor } = this.#position;
    const items: FeedItem[] = [];
    let countInEntry = 0;
    for (const [offset, change] of changes.entries()) {
      countInEntry = change.version === changes[offset - 1]?.version ? countInEntry + 1 : 1;
      // A watch can resume in the middle of a log entry with several changes. Skip the first `skip` changes
      // of that entry, which were delivered before the resume token was taken.
      if (change.version === index + 1 && countInEntry <= skip) continue;
      const isLast = changes[offset + 1]?.version !== change.version;
      const position = isLast
        ? { index: change.version, skip: 0, cursor }
        : { index: change.version - 1, skip: countInEntry, cursor };
      if (!isHidden(this.#options.range, change.key)) items.push({ change, initial: false, position });
    }
    this.#advance(end);
    return items;
  }

  /**
   * Returns the next page of the watch's initial scan. If the keys already delivered (those before
   * `cursor`) are known only as of an earlier log index than that page, first returns their changes, one
   * reply per call.
   */
  async #nextInitialItems(cursor: Uint8Array): Promise<FeedItem[]> {
    this.#page ??= await (cursor.length === 0 ? this.#nextPage(cursor) : unlessSplit(this.#nextPage(cursor)));
    const page = this.#page;
    // Only this partition is sure to have the changes before its split, so deliver them until they are refused too.
    if (page === null) return this.#catchUp(cursor, Number.POSITIVE_INFINITY);
    if (cursor.length > 0 && this.#position.index < page.index) return this.#catchUp(cursor, page.index);
    this.#page = null;
    const last = page.rows.at(-1);
    const isLastPage = page.cursor.length === 0;
    const rows = page.rows.filter(({ key }) => !isHidden(this.#options.range, key));
    const items = rows.map((row): FeedItem => {
      const isEnd = isLastPage && row === last;
      const position = { index: page.index, skip: 0, cursor: isEnd ? null : keyAfter(row.key) };
      return { change: changeOf(row), initial: true, position };
    });
    // A page that ends before a locked key or has skipped moved keys may be short or empty. Only its
    // cursor shows where the initial scan continues.
    const next = isLastPage ? null : page.cursor.subarray(keyspaceStart(this.#options.context.name).length);
    this.#position = { index: page.index, skip: 0, cursor: next };
    return items;
  }

  #nextPage(cursor: Uint8Array): Promise<ScanPage> {
    const { context, range, signal, keysOnly } = this.#options;
    // The `cursor` of a watch position is a plain key, whereas the cursor of a scan request starts with the
    // keyspace. The key is therefore passed as the start of the scan's range, not as its cursor.
    const rest: Range = { ...range, from: cursor.length === 0 ? range.from : cursor };
    const query = scanQuery(context, rest, keysOnly ? 'SCAN_KEYS' : 'SCAN_ROWS', {
      timeoutMs: REPLY_TIMEOUT_MS,
      signal,
    });
    // The first pages of many watches would otherwise pile up at a partition that is down, and delay the client's calls.
    return this.#withRetries(
      () => readPage(context, this.slice, query, NO_BYTES, Number.POSITIVE_INFINITY),
      cursor.length === 0,
    );
  }

  /**
   * During the watch's initial scan, fetches the next changes of the keys already delivered (those before
   * `cursor`), up to log index `until`.
   */
  async #catchUp(cursor: Uint8Array, until: number): Promise<FeedItem[]> {
    const watch = { after: this.#position.index, to: cursor };
    const reply = await this.#withRetries(() => requestAlone(this.slice, this.#options, watch));
    const changes = reply.changes.filter(({ version }) => version <= until);
    return this.#toItems({ changes, index: Math.min(reply.index, until) });
  }

  /**
   * Retries a request indefinitely after transient errors, such as a missing leader. While the partition is in doubt, the
   * feed first waits for an answer to a request that all feeds have in common.
   */
  async #withRetries<R>(request: () => Promise<R>, isDoubted = false): Promise<R> {
    const options = this.#options;
    for (let mustAsk = isDoubted; ; mustAsk = true) {
      try {
        if (mustAsk) await unlessSplit(endOf(this.slice, options, REPLY_TIMEOUT_MS));
        return await request();
      } catch (error) {
        if (!isTransient(error) || options.signal.aborted) throw error;
        options.onRetry?.(error);
        await pause(PAUSE_MS, options.signal);
      }
    }
  }
}

/**
 * Returns the time before which all acknowledged writes have been reported, given the reply to a watch
 * request that was sent at `sentAt`. If the reply stops short of the end of the log, that time stays at
 * `previous`, because the remaining log entries may have been acknowledged before the request.
 */
export function upToDateTimeAfter(reply: Changes, sentAt: number, previous: number): number {
  return reply.more ? previous : sentAt;
}

function changeOf({ keyspace, key, value, codec, version, expiresAt }: ScanRow): WireChange {
  return { keyspace, key, version, deleted: false, value, codec, expiresAt, touched: false };
}
