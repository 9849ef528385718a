/**
 * A simulated client with a near cache. The cache's decisions (`CacheState`) and the engine are production code; this file replaces the
 * promises of near-cache.ts with callbacks on virtual time.
 *
 * Every result is checked as a stale read with the bound `maxStalenessMs` (invariant 12), and must reflect the client's own writes. The
 * workload's keys are written so often that the next write would hide a missed invalidation. So most reads go to keys of this client's
 * own, which are written in short bursts and then left alone for longer than the bound. Some replies are delayed, so that gets and
 * watches overtake each other in every seed.
 */
import { CacheState, type Subscription } from '../../../src/client/features/cache-state.ts';
import { upToDateTimeAfter } from '../../../src/client/features/watch-feed.ts';
import { NO_BYTES, toLatin1 } from '../../../src/common/bytes.ts';
import type { RingkeepError } from '../../../src/common/errors.ts';
import { ownerOf, type Slice, sliceOf } from '../../../src/common/partition-map.ts';
import { userKey } from '../../../src/node/core/state/layout.ts';
import type { Changes, Value } from '../../../src/wire/protocol/messages.ts';
import {
  CLOCK_RATE_MIN,
  type ClientChecks,
  type Operation,
  type OperationSpec,
} from '../checks/client-checks.ts';
import type { GhostPartition } from '../checks/ghost.ts';
import type { World } from '../world.ts';
import { RangeClient, type RangeClientDeps } from './range-client.ts';
import { DEFAULT_READ, SINGLE_KEY, type Workload, type WorkloadClient } from './workload.ts';

/** The options and dependencies of a cache client. */
export interface CacheClientOptions extends RangeClientDeps {
  readonly checks: ClientChecks;
  readonly ghosts: readonly GhostPartition[];
  readonly workload: Workload;
  /** Sends the writes. It has no workload of its own. */
  readonly writer: WorkloadClient;
  /** Whether results get the highest `seenIndex` that a node of an earlier build could have reported. */
  readonly inflatesSeenIndex: boolean;
}

type Callback<T> = (reply: T | null, error: RingkeepError | null) => void;

/** The keys that only this client writes. */
const QUIET_KEYS = ['q0', 'q1', 'q2', 'q3'];
/** Gets that can be in flight at a time. */
const READERS = 3;
/** The time for the reply to a watch request, in addition to its wait for changes, in ms. */
const WATCH_TIMEOUT_MS = 2_000;
const RETRY_MS = 20;
/** How often the cached results of the quiet keys are checked, in ms. */
const PROBE_MS = 20;

const BASE_SPEC = { ack: 'quorum', condition: null, ttlMs: 0, ...SINGLE_KEY, ...DEFAULT_READ } as const;

export class CacheClient {
  readonly id = 'cache-client';
  readonly #options: CacheClientOptions;
  readonly #world: World;
  readonly #client: RangeClient;
  readonly #state: CacheState;
  readonly #maxStalenessMs: number;
  /** By key, the version of the last write that was acknowledged through the cache. */
  readonly #ownVersions = new Map<string, number>();
  /** Replies that have arrived and are being delayed. */
  #delayed = 0;
  #isStopped = false;

  /** Starts reading and writing at once. */
  constructor(options: CacheClientOptions) {
    const { world, routers } = options;
    this.#options = options;
    this.#world = world;
    this.#client = new RangeClient(this.id, { ...options, routers: world.chance(0.5) ? routers : [] });
    this.#maxStalenessMs = world.pick([100, 100, 300]);
    const limits = { entriesMax: world.pick([4, 100]), bytesMax: 1e6, maxStalenessMs: this.#maxStalenessMs };
    this.#state = new CacheState(limits, (subscription) => this.#startWatch(subscription));
    for (let reader = 0; reader < READERS; reader += 1) this.#readLater();
    for (const key of QUIET_KEYS) this.#writeLater(key);
    this.#probe();
  }

  /** The number of gets and watch requests in flight. */
  get open(): number {
    return this.#client.open + this.#delayed;
  }

  /** Lets the requests in flight end, and sends no more. */
  stop(): void {
    this.#isStopped = true;
  }

  #after(delayMs: number, run: () => void): void {
    this.#world.schedule(delayMs, () => {
      if (!this.#isStopped) run();
    });
  }

  /** Returns a callback that passes a reply on to `handle`, with this probability only after up to `delayMsMax`. */
  #withRandomDelay<T>(probability: number, delayMsMax: number, handle: Callback<T>): Callback<T> {
    const world = this.#world;
    return (reply, error) => {
      if (!world.chance(probability)) return handle(reply, error);
      this.#delayed += 1;
      world.schedule(world.between(0, delayMsMax), () => {
        this.#delayed -= 1;
        handle(reply, error);
      });
    };
  }

  // ------------------------------------------------------------ reads

  /** Reads the quiet keys that are cached. The other readers often wait for the cluster during faults, when hits matter most. */
  #probe(): void {
    for (const key of QUIET_KEYS)
      if (this.#state.lookup(Buffer.from(key), this.#world.now) !== undefined)
        this.#read(key, true, () => {});
    this.#after(PROBE_MS, () => this.#probe());
  }

  #readLater(): void {
    const world = this.#world;
    const { keys, counters, saltedCounters } = this.#options.workload;
    this.#after(world.between(0, 20), () => {
      const key = world.pick(world.chance(0.8) ? QUIET_KEYS : [...keys, ...counters, ...saltedCounters]);
      this.#read(key, true, () => this.#readLater());
    });
  }

  /** Reads a key. Without `mayHit`, the get goes to the cluster, as if the entry had been evicted. */
  #read(key: string, mayHit: boolean, done: () => void): void {
    const world = this.#world;
    const { checks, workload, ghosts } = this.#options;
    const bytes = Buffer.from(key);
    const partition = ownerOf(bytes, this.#client.map);
    const spec: OperationSpec = { ...BASE_SPEC, kind: 'get', key, level: 'stale' };
    const operation = checks.call({
      ...spec,
      client: this.id,
      input: '',
      request: '',
      seen: null,
    });
    const ownVersion = this.#ownVersions.get(key) ?? 0;
    const cached = mayHit ? this.#state.lookup(bytes, world.now) : undefined;
    world.count(cached === undefined ? 'near cache miss' : 'near cache hit');
    if (cached !== undefined) {
      this.#check(operation, cached, ownVersion);
      return done();
    }
    const fetch = this.#state.beginFetch(bytes, partition, world.now);
    const onReply: Callback<Value> = (value, error) => {
      if (value === null) {
        this.#state.endFetch(fetch, null);
        checks.onFailed(operation, error!.outcome, error!.code);
        return done();
      }
      checks.seenIndex.check(this.id, { keyspace: '', key: bytes, sessionIndex: 0 }, value);
      if (fetch.newestVersion > value.version) world.count('near cache get overtaken by a write');
      const seenIndex = this.#options.inflatesSeenIndex ? ghosts[value.partition]!.length : value.seenIndex;
      this.#state.endFetch(fetch, { ...value, seenIndex });
      this.#check(operation, value, ownVersion);
      done();
    };
    this.#client.get(bytes, workload.timeoutMs, this.#withRandomDelay(0.5, 80, onReply));
  }

  /** Ends a get. `ownVersion` is the client's last write of the key that was acknowledged before the call. */
  #check(operation: Operation, value: Value, ownVersion: number): void {
    const { checks } = this.#options;
    const { key } = operation;
    const states = checks.ownerOf(key).history(toLatin1(userKey('', Buffer.from(key))));
    const reflectsOwnWrite = value.found
      ? value.version >= ownVersion
      : states.some(({ kind, index }) => kind === 'absent' && index >= ownVersion);
    this.#world.check(
      ownVersion === 0 || reflectsOwnWrite,
      () =>
        `invariant 12: ${this.id} gets version ${value.version} of ${key} after its own write ${ownVersion}`,
    );
    // The check of stale reads allows for a slow clock, but this client's clock is exact.
    checks.onReadResult(operation, { ...value, stalenessMs: this.#maxStalenessMs * CLOCK_RATE_MIN });
  }

  // ------------------------------------------------------------ writes

  #writeLater(key: string): void {
    const world = this.#world;
    // The second write of a burst overlaps the gets that the first has sent to the cluster.
    const delayMs = world.chance(0.5) ? world.between(0, 10) : world.between(1, 3) * this.#maxStalenessMs;
    this.#after(delayMs, () => this.#write(key));
  }

  /** Writes a key, either through the cache or as another client would, often while a get of it is in flight. */
  #write(key: string): void {
    const world = this.#world;
    const { writer, checks } = this.#options;
    const kind = world.chance(0.25) ? 'delete' : 'put';
    const ttlMs = kind === 'put' && world.chance(0.2) ? Math.ceil(world.between(1, 300)) : 0;
    const isOwn = world.chance(0.3);
    if (world.chance(0.5)) this.#read(key, false, () => {});
    const historyIndex = checks.history.length;
    writer.run({ ...BASE_SPEC, kind, key, ttlMs }, () => {
      const { result, version = 0 } = checks.history[historyIndex]!.result!;
      if (isOwn)
        this.#state.recordWrite(Buffer.from(key), result === 'ok' ? { applied: true, version } : null);
      if (isOwn && result === 'ok') this.#ownVersions.set(key, version);
      this.#writeLater(key);
    });
  }

  // ------------------------------------------------------------ watches

  #startWatch(subscription: Subscription): void {
    const slice = sliceOf(subscription.partition, this.#client.map);
    this.#poll(subscription, slice, null, ({ index }) => {
      this.#state.watchStarted(subscription);
      this.#follow(subscription, slice, index);
    });
  }

  #follow(subscription: Subscription, slice: Slice, after: number): void {
    this.#poll(subscription, slice, after, (reply, sentAt) => {
      const currentAt = upToDateTimeAfter(reply, sentAt, subscription.currentAt);
      this.#state.watchReported(subscription, reply.changes, currentAt);
      this.#after(0, () => this.#follow(subscription, slice, reply.index));
    });
  }

  /** Asks for the changes after an index, or for the end of the log if `after` is null. Retries like `WatchFeed`, or ends the watch. */
  #poll(
    subscription: Subscription,
    slice: Slice,
    after: number | null,
    done: (reply: Changes, sentAt: number) => void,
  ): void {
    const world = this.#world;
    const sentAt = world.now;
    const waitMs = after === null ? 0 : this.#state.pollMs;
    const range = { ...slice, from: NO_BYTES, to: NO_BYTES, allKeyspaces: false };
    // Small replies stop short of the end of the log.
    const bytesMax = world.chance(0.1) ? 1 : 100_000;
    const watch = { ...range, after: after ?? 0, now: after === null, keysOnly: true, bytesMax, waitMs };
    const onReply: Callback<Changes> = (reply, error) => {
      if (reply !== null) return done(reply, sentAt);
      if (after === null || error!.code === 'TOO_OLD' || error!.code === 'PARTITION_SPLIT')
        return this.#state.watchEnded(subscription);
      this.#after(RETRY_MS, () => this.#poll(subscription, slice, after, done));
    };
    const onDelayedReply = this.#withRandomDelay(0.03, 3 * this.#maxStalenessMs, onReply);
    this.#client.watch(watch, waitMs + WATCH_TIMEOUT_MS, onDelayedReply);
  }
}
