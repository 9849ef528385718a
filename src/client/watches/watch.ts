/**
 * Implements watches. A watch delivers every committed change of the keys in a range exactly once, in order
 * for each key, for as long as the caller keeps iterating. Each partition is followed separately
 * (watch-feed.ts), so changes in different partitions arrive in no particular order.
 * watch-buffer.ts holds the changes until the caller takes them.
 */

import { asBuffer, NO_BYTES, ownCopy } from '../../common/bytes/bytes.ts';
import { impliedCount, parentOf, type Slice, sliceOf } from '../../common/cluster/partition-map.ts';
import {
  allowManyListeners,
  checkFlag,
  checkOptionNames,
  checkSignal,
  decodeOrBytes,
  invalid,
  type Key,
} from '../calls/index.ts';
import type { KeyspaceContext } from '../context/index.ts';
import { checkWaitOptions, limitWait, type WaitOptions, whenConnected } from '../context/index.ts';
import { AbortListeners, nameCall } from '../engine/index.ts';
import {
  hasOneTag,
  isEmpty,
  RANGE_NAMES,
  type Range,
  type RangeOptions,
  slicesIn,
  unlessSplit,
  visibleRangeOf,
} from '../ranges/index.ts';
import { defaultPageBytes } from '../scans/index.ts';
import { WatchBuffer } from './watch-buffer.ts';
import { type FeedItem, type FeedOptions, WatchFeed } from './watch-feed.ts';
import { coverOf, fingerprintOf, type Position, positionsOf, tokenOf } from './watch-position.ts';

/** Options of a watch. */
export interface WatchOptions extends RangeOptions {
  /** The `token` of an earlier watch to resume from. By default, the watch starts at the current time. */
  readonly from?: string | undefined;
  /**
   * Delivers the existing entries first, marked `initial: true`, and then their changes, with no gap between
   * the two. Cannot be combined with `from`.
   */
  readonly snapshot?: boolean | undefined;
  /** Delivers only keys and versions, without values. */
  readonly keysOnly?: boolean | undefined;
  /** Aborting this signal ends the watch. */
  readonly signal?: AbortSignal | undefined;
}

/** A change of one key, as delivered by a watch. */
export interface Change<T = unknown> {
  /**
   * The kind of change. `put`: a value was written. `delete`: the key was deleted or expired; this is
   * delivered even if the key was already absent. `touch`: `expire` or `persist` changed the key's expiry and
   * version, but not its value.
   */
  readonly type: 'put' | 'delete' | 'touch';
  /** The key as a string. Invalid UTF-8 appears as replacement characters; use `keyBytes` for binary keys. */
  readonly key: string;
  /** The exact bytes of the key. */
  readonly keyBytes: Uint8Array;
  /**
   * The new value. Undefined if `type` is not `put`, or with `keysOnly`. A value that the SDK cannot decode,
   * for example because of an unknown codec, is delivered as raw bytes.
   */
  readonly value: T | undefined;
  /**
   * The version of the write. Versions increase within a partition, and all changes of one batch share the
   * same version.
   */
  readonly version: number;
  /** The partition whose log contains the change. */
  readonly partition: number;
  /**
   * The expiry time, in ms since 1970 on the clock of the partition's leader. Null if the value never
   * expires.
   */
  readonly expiresAt: number | null;
  /** True if this entry is part of the initial scan rather than a new change. */
  readonly initial: boolean;
  /**
   * Present only if a transaction made the change: its id, which its changes in all partitions share. Each
   * partition delivers its own changes, so those of one transaction need not arrive together.
   */
  readonly transaction?: string;
}

/**
 * Relates the `value` of a change to its `type`, so that checking the type narrows the value. Watches deliver
 * `Change<T> & ChangeValue<T>`, and consumer groups `GroupChange<T> & ChangeValue<T>`.
 */
export type ChangeValue<T = unknown> =
  | { readonly type: 'put'; readonly value: T }
  | { readonly type: 'delete'; readonly value: undefined }
  | { readonly type: 'touch'; readonly value: undefined };

const WATCH_NAMES: ReadonlySet<string> = new Set([...RANGE_NAMES, 'from', 'snapshot', 'keysOnly', 'signal']);

/** One signal, such as that of a client, may end thousands of watches. */
const openWatches = new AbortListeners<{ close(): void }>((watch) => watch.close());

type Decode = (codec: number, value: Uint8Array) => unknown;

/**
 * A stream of the changes to a range of keys, which can be iterated once with `for await`. Create it with
 * `keyspace.watch(prefix, options)`. A watch survives failovers, moves, splits and outages. Iteration ends
 * when the watch is closed, its `signal` is aborted or the client is closed.
 *
 * Throws TOO_OLD if the log no longer reaches back to `from`; in that case, start a new watch with
 * `snapshot: true`. A watch that cannot start within the client's `requestTimeoutMs` throws the underlying
 * error, as a get does.
 *
 * `Item` is the type of the changes. It includes {@link ChangeValue} unless the watch may have `keysOnly`.
 */
export class Watch<T = unknown, Item extends Change<T> = Change<T>> implements AsyncIterable<Item> {
  readonly #context: KeyspaceContext;
  readonly #range: Range;
  readonly #options: WatchOptions;
  readonly #abortController = new AbortController();
  readonly #signals: readonly AbortSignal[];
  readonly #positions = new Map<Slice, Position>();
  /** Null until the iteration begins. */
  #buffer: WatchBuffer | null = null;
  #fingerprint = '';
  readonly #started: Promise<WatchFeed[]>;
  /** The iterator that has begun to read the changes. */
  #reader: object | null = null;
  /** True if the watch failed to start for a reason other than being closed or aborted while starting. */
  #hasFailed = false;
  readonly #decode: Decode;

  /** @internal Use `keyspace.watch(prefix, options)`. */
  constructor(
    context: KeyspaceContext,
    prefix: Key,
    options: WatchOptions,
    decode: Decode = decodeOrBytes,
    toRange = visibleRangeOf,
  ) {
    checkOptionNames('watch', options, WATCH_NAMES);
    checkFlag('snapshot', options.snapshot);
    checkFlag('keysOnly', options.keysOnly);
    if (options.from !== undefined && options.snapshot === true)
      throw invalid('from and snapshot are mutually exclusive');
    if (options.from !== undefined && (typeof options.from !== 'string' || options.from === ''))
      throw invalid('from must be the token of a watch that was ready; to start now, omit it');
    this.#context = context;
    this.#options = { from: options.from, snapshot: options.snapshot, keysOnly: options.keysOnly };
    this.#decode = decode;
    this.#range = toRange(prefix, options);
    // The request of every partition may add a listener to this signal, so disable the leak warning.
    allowManyListeners(this.#abortController.signal);
    const signal = checkSignal(options.signal);
    this.#signals = signal === null ? [context.closeSignal] : [context.closeSignal, signal];
    for (const source of this.#signals) {
      if (source.aborted) this.#abortController.abort();
      openWatches.add(source, this);
    }
    const isClientClosed = context.closeSignal.aborted;
    this.#started = this.#start();
    // An error while starting the watch reaches the caller through the iterator or through the method
    // `ready`.
    this.#started.catch((error) => {
      nameCall(error, 'watch', context.name, this.#range.prefix);
      this.#hasFailed = isClientClosed || !this.#abortController.signal.aborted;
      this.close();
    });
  }

  async #start(): Promise<WatchFeed[]> {
    const { cluster, requestTimeoutMs, name } = this.#context;
    if (cluster.partitions === 0)
      await whenConnected(this.#context, requestTimeoutMs, this.#abortController.signal);
    const turn = this.#context.logReaders.startTurns.take(hasOneTag(this.#range) ? 1 : cluster.partitions);
    if (turn !== null) await turn;
    const fingerprint = fingerprintOf(cluster.clusterId, name, this.#range);
    const { from, snapshot = false, keysOnly = false } = this.#options;
    const context = this.#context;
    const options: FeedOptions = {
      context,
      range: this.#range,
      keysOnly,
      isResumed: from !== undefined,
      signal: this.#abortController.signal,
    };
    const feeds =
      from === undefined
        ? await newFeeds(options, snapshot)
        : await resumedFeeds(options, positionsOf(from, fingerprint, cluster.basePartitions));
    for (const { slice, position } of feeds) this.#positions.set(slice, position);
    if (snapshot || from !== undefined) await WatchFeed.probeAny(feeds, options);
    // The `token` getter returns a token as soon as `#fingerprint` is set, so set it only now that every
    // partition has a position.
    this.#fingerprint = fingerprint;
    return feeds;
  }

  /**
   * Resolves once the watch's starting position is fixed, so that every write acknowledged afterwards will be
   * delivered. Calling it before iterating is optional. Rejects with the error that iteration would throw.
   * `timeoutMs` and `signal` end only this wait, not the watch.
   */
  async ready(options: WaitOptions = {}): Promise<void> {
    await limitWait(this.#started, checkWaitOptions('ready', options));
  }

  /**
   * The watch's current position, including the most recently delivered change.
   * `watch(prefix, { from: token })` resumes after this position, in any process. The token has about 10
   * characters per partition. It is empty until `ready` resolves. During iteration, it also advances past
   * the writes of other keys, so that it stays usable while the watched keys do not change.
   */
  get token(): string {
    this.#buffer?.updatePositions();
    return this.#fingerprint === ''
      ? ''
      : tokenOf(this.#fingerprint, this.#positions, this.#context.cluster.basePartitions);
  }

  /** Closes the watch and ends its iteration. */
  close(): void {
    this.#buffer?.updatePositions();
    this.#abortController.abort();
    for (const signal of this.#signals) openWatches.remove(signal, this);
  }

  /** Calls `close`, to support `using` and `await using`. */
  [Symbol.dispose](): void {
    this.close();
  }

  /** Yields the changes. A watch can be iterated only once. The iterator's `return` and `throw` close it at once. */
  [Symbol.asyncIterator](): AsyncGenerator<Item, void, undefined> {
    const reader = {};
    const changes = this.#read(reader);
    // A generator would run these only after a pending `next`, and would skip its `finally` before the first one.
    for (const name of ['return', 'throw'] as const) {
      const end = changes[name].bind(changes);
      changes[name] = (value: undefined) => {
        if ((this.#reader ?? reader) === reader) this.close();
        return end(value);
      };
    }
    return changes;
  }

  async *#read(reader: object): AsyncGenerator<Item, void, undefined> {
    if (this.#reader !== null) throw invalid('a watch can be iterated only once; create another watch');
    this.#reader = reader;
    try {
      yield* this.#changes(await this.#started);
    } catch (error) {
      if (this.#hasFailed || !this.#abortController.signal.aborted)
        throw nameCall(error, 'watch', this.#context.name, this.#range.prefix);
    } finally {
      this.close();
    }
  }

  async *#changes(feeds: readonly WatchFeed[]): AsyncGenerator<Item, void, undefined> {
    const { signal } = this.#abortController;
    const { keysOnly = false } = this.#options;
    const { cluster, name } = this.#context;
    const recorder = keysOnly ? null : this.#context.recorder;
    const watchName = recorder?.beginWatch() ?? '';
    this.#buffer = new WatchBuffer(this.#positions, defaultPageBytes(cluster.partitions), signal);
    for await (const [partition, { change, initial }] of this.#buffer.read(feeds)) {
      const event = toChange<T>(change, partition, initial, keysOnly ? null : this.#decode);
      // The entries of the initial scan were already recorded in the history as scan reads.
      if (!initial) recorder?.recordChange(watchName, name, change);
      yield event as Item;
    }
  }
}

async function newFeeds(options: FeedOptions, snapshot: boolean): Promise<WatchFeed[]> {
  const { context, range } = options;
  const slices = isEmpty(range) ? [] : slicesIn(range, context.cluster);
  if (!snapshot) return WatchFeed.allFromNow(slices, options);
  return slices.map((slice) => new WatchFeed(slice, options, { index: 0, skip: 0, cursor: NO_BYTES }));
}

async function resumedFeeds(
  options: FeedOptions,
  positions: ReadonlyMap<Slice, Position>,
): Promise<WatchFeed[]> {
  const { context, range } = options;
  const slices = isEmpty(range) ? [] : coverOf(range, positions.keys(), context.cluster);
  // The last slices imply most of the others.
  for (const slice of slices.toReversed()) if (isUnknown(slice, context)) await confirmSlice(slice, options);
  return slices.map((slice) => new WatchFeed(slice, options, positions.get(slice)!));
}

function isUnknown(slice: Slice, { cluster }: KeyspaceContext): boolean {
  return impliedCount(slice, cluster.basePartitions) > cluster.partitions;
}

/**
 * Asks the cluster about the splits that a token's slice implies and that the client does not know yet. The token
 * itself must not raise the count: that never falls, so a damaged token would misroute all calls of the client.
 */
async function confirmSlice(slice: Slice, options: FeedOptions): Promise<void> {
  const { cluster } = options.context;
  while (isUnknown(slice, options.context)) {
    let ancestor = slice.partition;
    while (ancestor >= cluster.partitions) ancestor = parentOf(ancestor, cluster.basePartitions);
    if ((await unlessSplit(WatchFeed.fromNow(sliceOf(ancestor, cluster), options))) !== null)
      throw invalid('the watch token names more partitions than the cluster has');
  }
}

/** Converts a change to the object that callers receive. Without `decode`, the object has no value. */
export function toChange<T>(
  change: FeedItem['change'],
  partition: number,
  initial: boolean,
  decode: Decode | null,
): Change<T> {
  const { key, deleted, touched, value, codec, version, expiresAt, transaction } = change;
  const type = deleted ? 'delete' : touched ? 'touch' : 'put';
  return {
    type,
    key: asBuffer(key).toString('utf8'),
    // The caller may change these bytes, while a consumer group still needs them for a retry or a dead letter.
    keyBytes: ownCopy(key),
    value: type === 'put' ? (decode?.(codec, value) as T) : undefined,
    version,
    partition,
    expiresAt: expiresAt || null,
    initial,
    ...(transaction ? { transaction } : {}),
  };
}
