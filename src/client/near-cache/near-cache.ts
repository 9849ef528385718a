/**
 * The near cache: results of gets that a client keeps in its own memory, opt-in per keyspace. One watch of
 * keys and versions (watch-feed.ts) per partition in use invalidates them. This file sends the requests;
 * cache-state.ts makes the decisions.
 *
 * INVARIANT: a get reflects every write that was acknowledged more than `maxStalenessMs` before it, as
 * measured only on this process's monotonic clock, and every write that was acknowledged through the same
 * cache. For a write with `ack: 'leader'`, the time of its commit counts instead of its acknowledgement.
 * INVARIANT: a hit advances the call's session to the log index at which the result was read, like the get that has
 * filled the entry.
 */

import { ownerOf, sliceOf } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import {
  asEntry,
  asStored,
  checkOptionNames,
  decodeEntry,
  invalid,
  isIntegerIn,
  type OperationSpec,
  type Receipt,
  type StoredEntry,
  type WithDefaults,
} from '../calls/index.ts';
import type { KeyspaceContext } from '../context/index.ts';
import { runDetached } from '../engine/index.ts';
import { rangeOf } from '../ranges/index.ts';
import { type FeedOptions, WatchFeed } from '../watches/index.ts';
import { CacheState, type Subscription } from './cache-state.ts';

/** Options of a near cache. */
export interface CacheOptions {
  /** The maximum number of cached keys, including keys cached as absent. Defaults to 10,000. */
  readonly entriesMax?: number | undefined;
  /** The maximum total size of the cached keys and values, in bytes. Defaults to 16 MiB. */
  readonly bytesMax?: number | undefined;
  /**
   * The maximum staleness of a cached result, in ms. At least 100; defaults to 1,000. Each partition in use
   * is polled about three times per this interval.
   */
  readonly maxStalenessMs?: number | undefined;
}

/** Statistics of a near cache. */
export interface CacheFigures {
  /** The number of gets served from the cache. */
  readonly hits: number;
  /** The number of gets that were sent to the cluster. */
  readonly misses: number;
  /** The number of cached keys, including keys cached as absent. */
  readonly entries: number;
  /** The estimated memory used by the cached entries, in bytes. */
  readonly bytes: number;
}

const CACHE_NAMES: ReadonlySet<string> = new Set(['entriesMax', 'bytesMax', 'maxStalenessMs']);
const ENTRIES_DEFAULT = 10_000;
const BYTES_DEFAULT = 16 * 1024 * 1024;
const STALENESS_MS_DEFAULT = 1_000;
const STALENESS_MS_MIN = 100;

/**
 * Validates the cache options and fills in the defaults.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function resolveCacheOptions(options: CacheOptions): WithDefaults<CacheOptions> {
  checkOptionNames('cache', options, CACHE_NAMES);
  const {
    entriesMax = ENTRIES_DEFAULT,
    bytesMax = BYTES_DEFAULT,
    maxStalenessMs = STALENESS_MS_DEFAULT,
  } = options;
  if (!isIntegerIn(entriesMax, 1) || !isIntegerIn(bytesMax, 1))
    throw invalid('entriesMax and bytesMax must be whole numbers of at least 1');
  if (!isIntegerIn(maxStalenessMs, STALENESS_MS_MIN))
    throw invalid(`maxStalenessMs must be a whole number of at least ${STALENESS_MS_MIN}`);
  return { entriesMax, bytesMax, maxStalenessMs };
}

/** The near cache of one keyspace. */
export class NearCache {
  readonly #context: KeyspaceContext;
  readonly #state: CacheState;
  #hits = 0;
  #misses = 0;
  /**
   * The number of times that a test cluster's clock had jumped (`LeaseClock.leaps`) at the last read. The
   * cache is cleared after each jump.
   */
  #leaps = 0;

  constructor(context: KeyspaceContext, options: WithDefaults<CacheOptions>) {
    this.#context = context;
    this.#state = new CacheState(
      options,
      (subscription) => void runDetached(() => this.#watch(subscription)),
    );
  }

  get stats(): CacheFigures {
    return { hits: this.#hits, misses: this.#misses, entries: this.#state.size, bytes: this.#state.bytes };
  }

  /**
   * Reads a key from the cache or from its leader. Returns the entry with its metadata if `spec` is that of a
   * `getEntry`, and otherwise only the value.
   */
  async read<R>(spec: OperationSpec<R>): Promise<R> {
    const clock = this.#context.clock();
    const { leaps } = clock;
    if (leaps !== this.#leaps) this.#state.clear();
    this.#leaps = leaps;
    const stored = this.#state.lookup(spec.key, performance.now());
    // The cluster decides whether the value has really expired, so a wrong clock here cannot hide it.
    const cached = stored?.expiresAt && stored.expiresAt <= clock.wall() ? undefined : stored;
    if (cached === undefined) this.#misses += 1;
    else {
      this.#hits += 1;
      spec.session?.recordRead(cached, null, this.#context.cluster.basePartitions);
    }
    const entry = decodeEntry(cached ?? (await this.#fetch(spec)), spec.level);
    return (spec.resultOf === asEntry ? entry : entry?.value) as R;
  }

  async #fetch(spec: OperationSpec): Promise<StoredEntry> {
    const { runner, cluster } = this.#context;
    const partition = cluster.partitions === 0 ? null : ownerOf(spec.key, cluster);
    const fetch = this.#state.beginFetch(spec.key, partition, performance.now());
    let result: StoredEntry | null = null;
    try {
      result = await runner.submit({ ...spec, resultOf: asStored });
      return result;
    } finally {
      this.#state.endFetch(fetch, result);
    }
  }

  /** Sends a write, and invalidates its keys when it ends, whatever the outcome. */
  async write<R extends Receipt>(spec: OperationSpec<R>, runner = this.#context.runner): Promise<R> {
    const keys = spec.batch === null ? [spec.key] : spec.batch.map(({ key }) => key);
    let receipt: R | null = null;
    try {
      receipt = await runner.submit<R>(spec);
      return receipt;
    } finally {
      for (const key of keys) this.#state.recordWrite(key, receipt);
    }
  }

  /** Invalidates a key that a transaction of this client may have written. */
  invalidate(keyspace: string, key: Uint8Array): void {
    if (keyspace === this.#context.name) this.#state.recordWrite(key, null);
  }

  /** Invalidates the keys that a `clear` of this client covers. */
  invalidatePrefix(keyspace: string, prefix: Uint8Array): void {
    if (keyspace === this.#context.name) this.#state.invalidatePrefix(prefix);
  }

  /**
   * Watches a partition until none of its keys has been read for a while, the watch fails, or the client is
   * closed.
   */
  async #watch(subscription: Subscription): Promise<void> {
    const slice = sliceOf(subscription.partition, this.#context.cluster);
    const state = this.#state;
    const context = this.#context;
    const signal = context.closeSignal;
    const range = rangeOf('', {});
    const options: FeedOptions = { context, range, keysOnly: true, isPerPartition: true, signal };
    try {
      using feed = await WatchFeed.fromNow(slice, options);
      state.watchStarted(subscription);
      while (!signal.aborted && !state.isIdle(subscription, performance.now())) {
        const waitMs = feed.currentAt + state.pollMs - performance.now();
        const items = await (waitMs > 0 ? feed.next(waitMs) : feed.nextConfirmed());
        const changes = items.map(({ change }) => change);
        state.watchReported(subscription, changes, feed.currentAt);
      }
    } catch (error) {
      // Expected errors, such as TOO_OLD, a split or a closed client, just end the watch. The next get starts
      // a new one.
      if (!(error instanceof RingkeepError)) throw error;
    } finally {
      state.watchEnded(subscription);
    }
  }
}
