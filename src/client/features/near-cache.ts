/**
 * Values that a client keeps in its own memory, opt-in for a keyspace: a get of a key that was read before needs no cluster. What changes is told by a
 * watch of keys and versions (watch-feed.ts), one per partition that is in use.
 *
 * What it may show: everything that was acknowledged longer ago than `maxStalenessMs`, by this process's monotonic clock alone. Each answer of a watch
 * covers all that was acknowledged before its question was asked; values of a partition whose last such question is older than that are not
 * used. Writes through the same cache are seen at once.
 *
 * INVARIANT: a value is kept only if the watch of its partition was under way before it was asked for, and has told nothing newer since.
 * INVARIANT: bounded in entries and bytes; the ones that were used longest ago go first.
 */

import { toLatin1 } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { partitionOf } from '../../common/hash.ts';
import {
  asEntry,
  asStored,
  checkNames,
  decodeEntry,
  invalid,
  isIntegerIn,
  type OperationSpec,
  type Receipt,
  type StoredEntry,
} from '../calls/index.ts';
import type { KeyspaceContext } from './context.ts';
import { rangeOf } from './range.ts';
import { type FeedOptions, WatchFeed } from './watch-feed.ts';

/** Options of a near cache. */
export interface CacheOptions {
  /** Keys that are kept at most, absent ones included; default 10,000. */
  readonly entriesMax?: number;
  /** Bytes of their keys and values at most; default 16 MiB. */
  readonly bytesMax?: number;
  /** How old the state may be that a get shows, ms, from 100; default 1,000. Each partition in use is asked about three times in it. */
  readonly maxStalenessMs?: number;
}

/** What a near cache has done. */
export interface CacheFigures {
  /** Gets that were answered from it. */
  readonly hits: number;
  /** Gets that went to the cluster. */
  readonly misses: number;
  /** Keys that it has now, absent ones included. */
  readonly entries: number;
  /** What they take, about. */
  readonly bytes: number;
}

const CACHE_NAMES: ReadonlySet<string> = new Set(['entriesMax', 'bytesMax', 'maxStalenessMs']);
const ENTRIES_DEFAULT = 10_000;
const BYTES_DEFAULT = 16 * 1024 * 1024;
const STALENESS_MS_DEFAULT = 1_000;
const STALENESS_MS_MIN = 100;
/** Memory that an entry takes besides its key and value, about, bytes. */
const ENTRY_BYTES = 200;
/** A partition that nobody has read from for so long is not followed any more, ms. */
const IDLE_MS = 30_000;

/** Returns the options with their defaults. @throws RingkeepError INVALID_ARGUMENT */
export function checkCache(options: CacheOptions): Required<CacheOptions> {
  checkNames('cache', options, CACHE_NAMES);
  const {
    entriesMax = ENTRIES_DEFAULT,
    bytesMax = BYTES_DEFAULT,
    maxStalenessMs = STALENESS_MS_DEFAULT,
  } = options;
  if (!isIntegerIn(entriesMax, 1) || !isIntegerIn(bytesMax, 1))
    throw invalid('entriesMax and bytesMax are whole numbers from 1');
  if (!isIntegerIn(maxStalenessMs, STALENESS_MS_MIN))
    throw invalid(`maxStalenessMs is a whole number from ${STALENESS_MS_MIN}`);
  return { entriesMax, bytesMax, maxStalenessMs };
}

interface Cached {
  readonly partition: number;
  /** When it was asked for, on the process's monotonic clock, ms. */
  readonly askedAt: number;
  readonly stored: StoredEntry;
  readonly bytes: number;
}

/** A get that is under way: the newest version that was told of its key meanwhile. */
interface Fetch {
  newest: number;
}

/** One partition that is followed. */
interface Followed {
  /** Null until the watch is under way. */
  feed: WatchFeed | null;
  /** Everything that was acknowledged before has been taken note of. */
  freshAt: number;
  usedAt: number;
  readonly ending: AbortController;
}

/** The values of one keyspace that are kept here. */
export class NearCache {
  readonly #context: KeyspaceContext;
  readonly #options: Required<CacheOptions>;
  /** By key (latin1); the ones used last are last. */
  readonly #entries = new Map<string, Cached>();
  readonly #fetches = new Map<string, Set<Fetch>>();
  readonly #followed = new Map<number, Followed>();
  #bytes = 0;
  #hits = 0;
  #misses = 0;
  /** Of the clock, when the entries were read. */
  #leaps = 0;

  constructor(context: KeyspaceContext, options: Required<CacheOptions>) {
    this.#context = context;
    this.#options = options;
    context.ending.addEventListener('abort', () => this.#stopAll(), { once: true });
  }

  get figures(): CacheFigures {
    return { hits: this.#hits, misses: this.#misses, entries: this.#entries.size, bytes: this.#bytes };
  }

  /** Reads a key from here, or from its leader, as the value or the entry that is asked for. */
  async read<R>(spec: OperationSpec<R>): Promise<R> {
    const name = toLatin1(spec.key);
    const known = this.#known(name);
    if (known === undefined) this.#misses += 1;
    else this.#hits += 1;
    const entry = decodeEntry(known ?? (await this.#fetch(name, spec)), spec.level);
    return (spec.resultOf === asEntry ? entry : entry?.value) as R;
  }

  #known(name: string): StoredEntry | undefined {
    const { leaps } = this.#context.clock();
    if (leaps !== this.#leaps) for (const each of this.#entries.keys()) this.#drop(each);
    this.#leaps = leaps;
    const cached = this.#entries.get(name);
    if (cached === undefined) return undefined;
    const followed = this.#followed.get(cached.partition);
    const now = performance.now();
    if (followed?.feed == null) return undefined;
    if (now - Math.max(followed.freshAt, cached.askedAt) > this.#options.maxStalenessMs) return undefined;
    followed.usedAt = now;
    this.#entries.delete(name);
    this.#entries.set(name, cached);
    return cached.stored;
  }

  async #fetch(name: string, spec: OperationSpec): Promise<StoredEntry> {
    const { runner, cluster } = this.#context;
    const followed =
      cluster.partitions === 0 ? null : this.#follow(partitionOf(spec.key, cluster.partitions));
    const isFollowed = followed?.feed != null;
    const fetch: Fetch = { newest: 0 };
    const fetches = this.#fetches.get(name) ?? new Set();
    this.#fetches.set(name, fetches.add(fetch));
    const askedAt = performance.now();
    try {
      const stored = await runner.submit({ ...spec, resultOf: asStored });
      // A salted counter changes where no watch of its partition tells it.
      const isSteady = stored.version > 0 || !stored.found;
      if (isFollowed && isSteady && fetch.newest <= stored.seenIndex && followed.feed !== null)
        this.#keep(name, spec.key.length, stored, askedAt);
      return stored;
    } finally {
      fetches.delete(fetch);
      if (fetches.size === 0) this.#fetches.delete(name);
    }
  }

  #keep(name: string, keyBytes: number, stored: StoredEntry, askedAt: number): void {
    const bytes = ENTRY_BYTES + keyBytes + stored.value.length;
    const { entriesMax, bytesMax } = this.#options;
    this.#drop(name);
    if (bytes > bytesMax) return;
    this.#entries.set(name, { partition: stored.partition, askedAt, stored, bytes });
    this.#bytes += bytes;
    for (const oldest of this.#entries.keys()) {
      if (this.#entries.size <= entriesMax && this.#bytes <= bytesMax) break;
      this.#drop(oldest);
    }
  }

  #drop(name: string): void {
    const cached = this.#entries.get(name);
    if (cached === undefined) return;
    this.#entries.delete(name);
    this.#bytes -= cached.bytes;
  }

  /** Sends a write of keys of this keyspace; from its end on they are read anew. */
  async write<R extends Receipt>(spec: OperationSpec<R>): Promise<R> {
    const keys = spec.batch === null ? [spec.key] : spec.batch.map(({ key }) => key);
    // What a write whose end is not known has done may show at any time until the watch tells it.
    let version = Number.POSITIVE_INFINITY;
    try {
      const receipt = await this.#context.runner.submit<R>(spec);
      if (receipt.applied) version = receipt.version || version;
      return receipt;
    } finally {
      for (const key of keys) this.#changed(toLatin1(key), version);
    }
  }

  /** A key has a version: what is older goes. */
  #changed(name: string, version: number): void {
    const cached = this.#entries.get(name);
    if (cached !== undefined && cached.stored.seenIndex < version) this.#drop(name);
    for (const fetch of this.#fetches.get(name) ?? []) fetch.newest = Math.max(fetch.newest, version);
  }

  // ------------------------------------------------------------ what changes

  #follow(partition: number): Followed {
    const known = this.#followed.get(partition);
    if (known !== undefined) {
      known.usedAt = performance.now();
      return known;
    }
    const followed: Followed = {
      feed: null,
      freshAt: Number.NEGATIVE_INFINITY,
      usedAt: performance.now(),
      ending: new AbortController(),
    };
    this.#followed.set(partition, followed);
    void this.#run(partition, followed).finally(() => this.#forget(partition, followed));
    return followed;
  }

  async #run(partition: number, followed: Followed): Promise<void> {
    const { signal } = followed.ending;
    const waitMs = Math.floor(this.#options.maxStalenessMs / 3);
    const range = rangeOf('', {});
    const options: FeedOptions = { context: this.#context, range, keysOnly: true, waitMs, signal };
    try {
      const feed = new WatchFeed(partition, options, await WatchFeed.now(partition, options));
      followed.feed = feed;
      while (!signal.aborted && performance.now() - followed.usedAt < IDLE_MS) {
        for (const { change } of await feed.next()) this.#changed(toLatin1(change.key), change.version);
        followed.freshAt = feed.toldAt;
      }
    } catch (error) {
      // TOO_OLD, or it was ended: the next get begins anew, with nothing.
      if (!(error instanceof RingkeepError)) throw error;
    }
  }

  /** Without its watch, nothing of a partition may be used. */
  #forget(partition: number, followed: Followed): void {
    followed.feed = null;
    if (this.#followed.get(partition) === followed) this.#followed.delete(partition);
    for (const [name, cached] of this.#entries) if (cached.partition === partition) this.#drop(name);
  }

  #stopAll(): void {
    for (const { ending } of this.#followed.values()) ending.abort();
  }
}
