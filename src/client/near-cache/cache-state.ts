/**
 * The logic of the near cache: which results are stored, when they are invalidated, and whether one is fresh
 * enough to return. This file is pure; near-cache.ts sends the gets and watches.
 * Times are ms on one monotonic clock.
 *
 * A cache entry is known to be up to date as of the later of two times: when its get was sent, and when the
 * last watch request was sent whose reply reached the end of the partition's log.
 *
 * The version of a reported change is compared with the `version` of the cached value, never with the log
 * index at which it was read (`seenIndex`). The cache is therefore correct even if `seenIndex` includes a write which the
 * value lacks. An absent key has version 0, so every change invalidates it.
 *
 * INVARIANT: a result is stored only if its partition was watched before the get was sent, and no newer
 * version has been reported since.
 * INVARIANT: the number and total size of the entries are bounded; the least recently used entries are
 * evicted first.
 */

import { toLatin1 } from '../../common/bytes/bytes.ts';
import { assert } from '../../common/errors.ts';
import type { Change, Value } from '../../wire/protocol/index.ts';

/** The memory that an entry needs besides its key and value, estimated, in bytes. */
const ENTRY_BYTES = 200;
/** A partition that has not been read for this long is no longer watched, in ms. */
const IDLE_MS = 30_000;
/**
 * The number of watch requests that are sent within `maxStalenessMs` for a partition without changes. It must
 * be more than two, because a reply only proves freshness as of the time its request was sent.
 */
const POLLS_PER_STALENESS_LIMIT = 3;

/** The result of a get. */
type Result = Omit<Value, 'salts'>;

/** The size and staleness limits of a near cache; see `CacheOptions`. */
export interface CacheLimits {
  readonly entriesMax: number;
  readonly bytesMax: number;
  readonly maxStalenessMs: number;
}

interface CacheEntry {
  readonly result: Result;
  /** The time at which the entry's get was sent. */
  readonly sentAt: number;
  readonly bytes: number;
}

/** A get that is in flight. Only `CacheState` modifies this object. */
export interface Fetch {
  /** The key, as latin1. */
  readonly name: string;
  readonly sentAt: number;
  /**
   * The watch of the key's partition that was running when the get was sent. Null if there was none; the
   * result then cannot be cached, because a change could have been missed.
   */
  readonly subscription: Subscription | null;
  /**
   * The newest version of the key that the watch, or a write through this cache, has reported since the get
   * was sent.
   */
  newestVersion: number;
}

/** The cache's watch of one partition. Only `CacheState` modifies this object. */
export interface Subscription {
  readonly partition: number;
  /**
   * True while the watch reports every change: from when it has learned the log index to start at until it
   * ends.
   */
  isActive: boolean;
  /** The watch has reported every write to the partition that was acknowledged before this time. */
  currentAt: number;
  /** The time of the last get of a key in this partition through the cache. */
  usedAt: number;
}

/** The entries, gets in flight and watches of one near cache. */
export class CacheState {
  readonly #limits: CacheLimits;
  readonly #startWatch: (subscription: Subscription) => void;
  /** The cached entries by key (latin1), ordered from least to most recently used. */
  readonly #entries = new Map<string, CacheEntry>();
  readonly #fetches = new Map<string, Set<Fetch>>();
  readonly #subscriptions = new Map<number, Subscription>();
  #bytes = 0;

  /**
   * `startWatch` must watch the partition from the end of its log. It calls `watchStarted`, then
   * `watchReported` for each reply. It calls `watchEnded` when the watch fails, or when the partition has not
   * been read for `IDLE_MS` (see `isIdle`).
   */
  constructor(limits: CacheLimits, startWatch: (subscription: Subscription) => void) {
    this.#limits = limits;
    this.#startWatch = startWatch;
  }

  /** The number of entries. */
  get size(): number {
    return this.#entries.size;
  }

  /** The estimated memory of all entries, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The interval at which a partition's leader must confirm that the watch is current, in ms. */
  get pollMs(): number {
    return Math.floor(this.#limits.maxStalenessMs / POLLS_PER_STALENESS_LIMIT);
  }

  /**
   * Returns the cached result for a key. Returns undefined if there is none, or if it could lack a write that
   * was acknowledged more than `maxStalenessMs` ago.
   */
  lookup(key: Uint8Array, now: number): Result | undefined {
    const name = toLatin1(key);
    const entry = this.#entries.get(name);
    if (entry === undefined) return undefined;
    const subscription = this.#subscriptions.get(entry.result.partition);
    assert(subscription?.isActive === true, 'the partition of a cached entry is watched');
    const ageMs = now - Math.max(subscription.currentAt, entry.sentAt);
    if (ageMs > this.#limits.maxStalenessMs) return undefined;
    subscription.usedAt = now;
    this.#entries.delete(name);
    this.#entries.set(name, entry);
    return entry.result;
  }

  /** Removes all entries. */
  clear(): void {
    this.#entries.clear();
    this.#bytes = 0;
  }

  // ------------------------------------------------------------ gets and writes

  /**
   * Registers a linearizable get that is about to be sent, and starts watching its partition. `partition` is
   * null while the client does not know the cluster's partition count.
   */
  beginFetch(key: Uint8Array, partition: number | null, now: number): Fetch {
    const name = toLatin1(key);
    const watched = partition === null ? null : this.#subscribe(partition, now);
    const subscription = watched?.isActive === true ? watched : null;
    const fetch: Fetch = { name, sentAt: now, subscription, newestVersion: 0 };
    this.#fetches.set(name, (this.#fetches.get(name) ?? new Set<Fetch>()).add(fetch));
    return fetch;
  }

  /**
   * Ends a get, and caches its result if an active watch will report any later change of the key. `result` is
   * null if the get failed.
   */
  endFetch(fetch: Fetch, result: Result | null): void {
    const { name, subscription, sentAt } = fetch;
    const fetches = this.#fetches.get(name)!;
    fetches.delete(fetch);
    if (fetches.size === 0) this.#fetches.delete(name);
    if (result === null || subscription?.isActive !== true) return;
    // A split has moved the key to a partition that may not have been watched when the get was sent.
    if (result.partition !== subscription.partition) return;
    // A salted counter, recognizable by its version 0, is not cached. Its sub-counters change in other
    // partitions, which the watch of its home partition does not cover.
    const isSaltedCounter = result.found && result.version === 0;
    if (!isSaltedCounter && !isOutdated(result, fetch.newestVersion)) this.#store(name, result, sentAt);
  }

  /** Invalidates a key after a write through this cache has ended. `receipt` is null if the write failed. */
  recordWrite(
    key: Uint8Array,
    receipt: { readonly applied: boolean; readonly version: number } | null,
  ): void {
    // If the write produced no version to compare with, every cached or pending result of the key may be
    // outdated.
    const hasVersion = receipt?.applied === true && receipt.version > 0;
    this.#invalidate(toLatin1(key), hasVersion ? receipt.version : Number.POSITIVE_INFINITY);
  }

  /** Invalidates the keys that begin with `prefix`, including those of gets in flight. */
  invalidatePrefix(prefix: Uint8Array): void {
    const start = toLatin1(prefix);
    for (const names of [this.#entries.keys(), this.#fetches.keys()])
      for (const name of names) if (name.startsWith(start)) this.#invalidate(name, Number.POSITIVE_INFINITY);
  }

  #store(name: string, result: Result, sentAt: number): void {
    const bytes = ENTRY_BYTES + name.length + result.value.length;
    const { entriesMax, bytesMax } = this.#limits;
    this.#remove(name);
    if (bytes > bytesMax) return;
    this.#entries.set(name, { result, sentAt, bytes });
    this.#bytes += bytes;
    for (const oldest of this.#entries.keys()) {
      if (this.#entries.size <= entriesMax && this.#bytes <= bytesMax) break;
      this.#remove(oldest);
    }
    assert(this.#entries.size <= entriesMax && this.#bytes <= bytesMax, 'the cache is within its limits');
  }

  #remove(name: string): void {
    const entry = this.#entries.get(name);
    if (entry === undefined) return;
    this.#entries.delete(name);
    this.#bytes -= entry.bytes;
    assert(this.#entries.size > 0 || this.#bytes === 0, 'an empty cache has no bytes');
  }

  /** Discards results of a key that are older than `version`, including those of gets in flight. */
  #invalidate(name: string, version: number): void {
    const entry = this.#entries.get(name);
    if (entry !== undefined && isOutdated(entry.result, version)) this.#remove(name);
    for (const fetch of this.#fetches.get(name) ?? [])
      fetch.newestVersion = Math.max(fetch.newestVersion, version);
  }

  // ------------------------------------------------------------ watches

  #subscribe(partition: number, now: number): Subscription {
    const existing = this.#subscriptions.get(partition);
    if (existing !== undefined) {
      existing.usedAt = now;
      return existing;
    }
    const subscription = { partition, isActive: false, currentAt: Number.NEGATIVE_INFINITY, usedAt: now };
    this.#subscriptions.set(partition, subscription);
    this.#startWatch(subscription);
    return subscription;
  }

  /**
   * Records that a watch has learned the log index at which it starts, and will report every later change.
   */
  watchStarted(subscription: Subscription): void {
    subscription.isActive = true;
  }

  /**
   * Invalidates the keys in one reply of a watch. Including this reply, the watch has reported every write
   * that was acknowledged before the time `currentAt`.
   */
  watchReported(subscription: Subscription, changes: readonly Change[], currentAt: number): void {
    for (const { key, version } of changes) this.#invalidate(toLatin1(key), version);
    subscription.currentAt = currentAt;
  }

  /** Returns whether a partition has not been read for so long that its watch should end. */
  isIdle(subscription: Subscription, now: number): boolean {
    return now - subscription.usedAt >= IDLE_MS;
  }

  /** Removes the entries of a partition whose watch has ended. The next get starts a new watch. */
  watchEnded(subscription: Subscription): void {
    const { partition } = subscription;
    subscription.isActive = false;
    this.#subscriptions.delete(partition);
    for (const [name, { result }] of this.#entries) if (result.partition === partition) this.#remove(name);
  }
}

/**
 * Returns whether the result of a get may be older than the write of the same key that has this `version`.
 */
function isOutdated(result: Result, version: number): boolean {
  return result.version < version;
}
