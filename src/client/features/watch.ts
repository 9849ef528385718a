/**
 * Watches: every committed change of the keys in a range, once, and of each key in order, for as long as the caller goes on asking. Each partition is
 * followed by itself (watch-feed.ts), so changes of keys in different partitions come in no particular order.
 * INVARIANT: of each partition at most one answer is held; a partition whose changes nobody takes is not asked any further.
 */
import { setMaxListeners } from 'node:events';
import { asBuffer, NO_BYTES } from '../../common/bytes.ts';
import { checkOptionNames, checkSignal, decodeOrBytes, invalid, type Key } from '../calls/index.ts';
import type { KeyspaceContext } from './context.ts';
import { isEmpty, partitionsOf, RANGE_NAMES, type Range, type RangeOptions, rangeOf } from './range.ts';
import { type FeedItem, type FeedOptions, WatchFeed } from './watch-feed.ts';
import { fingerprintOf, type Position, positionsOf, tokenOf } from './watch-position.ts';

/** Options of a watch. */
export interface WatchOptions extends RangeOptions {
  /** Goes on where the watch was whose `token` this is; default: from now on. */
  readonly from?: string;
  /** Tells what is there before what changes, with `initial: true`, and misses nothing between the two. Not with `from`. */
  readonly snapshot?: boolean;
  /** Tells keys and versions only. */
  readonly keysOnly?: boolean;
  /** Ends the watch. */
  readonly signal?: AbortSignal;
}

/** What a key holds since a write. */
export interface Change<T = unknown> {
  /**
   * `delete`: the key is gone, deleted or expired; told also if it was absent. `touch`: `expire` or `persist` has given what it holds another
   * time to go, and this version; its value is as it was.
   */
  readonly type: 'put' | 'delete' | 'touch';
  /** The key as text. One that is not UTF-8 has replacement characters here: use `keyBytes`. */
  readonly key: string;
  /** The key itself. */
  readonly keyBytes: Uint8Array;
  /**
   * The new value; undefined of what is no put, and with `keysOnly`. One that the SDK cannot decode, since it knows no such codec, comes as its
   * bytes.
   */
  readonly value: T | undefined;
  /** Version of the write, which rises from change to change of a partition; all changes of one batch have the same. */
  readonly version: number;
  /** The partition whose log has it. */
  readonly partition: number;
  /** When the value goes, in ms since 1970 by the clock of its partition's leader; null: it stays. */
  readonly expiresAt: number | null;
  /** It is part of the state that the watch began with, and no news. */
  readonly initial: boolean;
}

const WATCH_NAMES: ReadonlySet<string> = new Set([...RANGE_NAMES, 'from', 'snapshot', 'keysOnly', 'signal']);
/** How long a question may wait for news, ms. */
const WAIT_MS = 15_000;

type Decode = (codec: number, value: Uint8Array) => unknown;

interface FeedBatch {
  readonly feed: WatchFeed;
  readonly items: readonly FeedItem[];
}

/**
 * The changes of a range of keys, to be used once by `for await`. Made by `keyspace.watch(prefix, options)`. It outlives failovers, moves of partitions and outages; its
 * loop ends when it is closed, its `signal` is aborted or the client is closed. Throws TOO_OLD when the log does not reach back to `from` any more: then
 * begin anew with `snapshot: true`. One that cannot begin within the client's `requestTimeoutMs` throws the cause, as a get does.
 */
export class Watch<T = unknown> implements AsyncIterable<Change<T>> {
  readonly #context: KeyspaceContext;
  readonly #range: Range;
  readonly #options: WatchOptions;
  readonly #abortController = new AbortController();
  readonly #signals: readonly AbortSignal[];
  readonly #abort = (): void => this.#abortController.abort();
  readonly #positions = new Map<number, Position>();
  #fingerprint = '';
  readonly #started: Promise<WatchFeed[]>;
  #iterating = false;
  /** It could not begin, and not because somebody had ended it. */
  #hasFailed = false;
  readonly #decode: Decode;

  /** @internal Use `keyspace.watch(prefix, options)`. */
  constructor(context: KeyspaceContext, prefix: Key, options: WatchOptions, decode: Decode = decodeOrBytes) {
    checkOptionNames('watch', options, WATCH_NAMES);
    if (options.from !== undefined && options.snapshot === true)
      throw invalid('from and snapshot are mutually exclusive');
    if (options.from !== undefined && typeof options.from !== 'string')
      throw invalid('from must be the token of a watch');
    this.#context = context;
    this.#options = options;
    this.#decode = decode;
    this.#range = rangeOf(prefix, options);
    // Every partition's question listens.
    setMaxListeners(0, this.#abortController.signal);
    const signal = checkSignal(options.signal);
    this.#signals = signal === null ? [context.closeSignal] : [context.closeSignal, signal];
    for (const source of this.#signals) {
      if (source.aborted) this.#abort();
      source.addEventListener('abort', this.#abort, { once: true });
    }
    const isClientClosed = context.closeSignal.aborted;
    this.#started = this.#start();
    // Told by the loop, or by `ready`.
    this.#started.catch(() => {
      this.#hasFailed = isClientClosed || !this.#abortController.signal.aborted;
      this.close();
    });
  }

  async #start(): Promise<WatchFeed[]> {
    const { runner, cluster, requestTimeoutMs, name } = this.#context;
    if (cluster.partitions === 0) await runner.ready(requestTimeoutMs);
    const { clusterId, partitions } = cluster;
    const fingerprint = fingerprintOf(clusterId, name, this.#range);
    const { from, snapshot = false, keysOnly = false } = this.#options;
    const context = this.#context;
    const options: FeedOptions = {
      context,
      range: this.#range,
      keysOnly,
      waitMs: WAIT_MS,
      signal: this.#abortController.signal,
    };
    const resumed = from === undefined ? null : positionsOf(from, fingerprint);
    const watched = isEmpty(this.#range) ? [] : partitionsOf(this.#range, partitions);
    if (resumed !== null && !watched.every((partition) => resumed.has(partition)))
      throw invalid('the watch token does not cover all partitions');
    const feeds = await Promise.all(
      watched.map(async (partition) => {
        const start = snapshot ? { index: 0, skip: 0, cursor: NO_BYTES } : resumed?.get(partition);
        const position = start ?? (await WatchFeed.currentPosition(partition, options));
        this.#positions.set(partition, position);
        return new WatchFeed(partition, options, position);
      }),
    );
    if ((snapshot || resumed !== null) && watched.length > 0) {
      // One answer is enough: a partition that is away is waited for, and holds up no other.
      const probes = [...this.#positions].map(([partition, position]) =>
        WatchFeed.probe(partition, options, position),
      );
      await Promise.any(probes).catch(({ errors }: AggregateError) => Promise.reject(errors[0]));
    }
    // Only now a token speaks of all of them.
    this.#fingerprint = fingerprint;
    return feeds;
  }

  /**
   * Resolves once it is settled where the watch begins: whatever is acknowledged later is told. Not needed before the loop. Rejects with what the
   * loop would throw.
   */
  async ready(): Promise<void> {
    await this.#started;
  }

  /**
   * How far the loop has come, the change included that it was given last: `watch(prefix, { from: token })` goes on behind that, in any process. Text of
   * some 10 characters for each partition. Empty before `ready`.
   */
  get token(): string {
    return this.#fingerprint === '' ? '' : tokenOf(this.#fingerprint, this.#positions);
  }

  /** Ends the watch, and its loop. */
  close(): void {
    this.#abort();
    for (const signal of this.#signals) signal.removeEventListener('abort', this.#abort);
  }

  /** Yields the changes, to one loop. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Change<T>, void, undefined> {
    if (this.#iterating) throw invalid('a watch can be iterated only once; create another watch');
    this.#iterating = true;
    try {
      yield* this.#changes(await this.#started);
    } catch (error) {
      if (this.#hasFailed || !this.#abortController.signal.aborted) throw error;
    } finally {
      this.close();
    }
  }

  async *#changes(feeds: readonly WatchFeed[]): AsyncGenerator<Change<T>, void, undefined> {
    const { signal } = this.#abortController;
    const { keysOnly = false } = this.#options;
    const recorder = keysOnly ? null : this.#context.recorder;
    const watchName = recorder?.beginWatch() ?? '';
    const load = async (feed: WatchFeed): Promise<FeedBatch> => ({ feed, items: await feed.next() });
    const completions = new CompletionQueue<FeedBatch>();
    for (const feed of feeds) completions.add(load(feed));
    while (!signal.aborted && feeds.length > 0) {
      const { feed, items } = await completions.next();
      for (const { change, initial, position } of items) {
        const event = toChange<T>(change, feed.partition, initial, keysOnly ? null : this.#decode);
        this.#positions.set(feed.partition, position);
        // The state was recorded as what a scan has read.
        if (!initial) recorder?.recordChange(watchName, this.#context.name, change);
        yield event;
        if (signal.aborted) return;
      }
      // Also without news: a token must not grow old while nothing happens.
      this.#positions.set(feed.partition, feed.position);
      completions.add(load(feed));
    }
  }
}

/** Hands out what promises come to, in the order in which they do. */
class CompletionQueue<T> {
  readonly #settled: Promise<T>[] = [];
  #waiting: (() => void) | null = null;

  add(promise: Promise<T>): void {
    const settled = (): void => {
      this.#settled.push(promise);
      this.#waiting?.();
      this.#waiting = null;
    };
    promise.then(settled, settled);
  }

  async next(): Promise<T> {
    if (this.#settled.length === 0) {
      await new Promise<void>((resolve) => {
        this.#waiting = resolve;
      });
    }
    return this.#settled.shift()!;
  }
}

function toChange<T>(
  change: FeedItem['change'],
  partition: number,
  initial: boolean,
  decode: Decode | null,
): Change<T> {
  const { key, deleted, touched, value, codec, version, expiresAt } = change;
  const type = deleted ? 'delete' : touched ? 'touch' : 'put';
  return {
    type,
    key: asBuffer(key).toString('utf8'),
    keyBytes: key,
    value: type === 'put' ? (decode?.(codec, value) as T) : undefined,
    version,
    partition,
    expiresAt: expiresAt || null,
    initial,
  };
}
