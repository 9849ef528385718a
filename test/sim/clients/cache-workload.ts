/**
 * Reads and writes through the SDK's near cache. Every result is checked as a stale read with the bound `maxStalenessMs`
 * (invariant 12), and must reflect the client's own writes.
 *
 * The keys of the plain clients are written so often that the next write would hide a missed invalidation. So most reads go to
 * other keys, which are written in short bursts and then left alone for longer than the bound. Some replies are delayed, so that
 * gets and watches overtake each other in every seed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Keyspace } from '../../../src/client/index.ts';
import { toLatin1 } from '../../../src/common/bytes/bytes.ts';
import { RingkeepError } from '../../../src/common/errors.ts';
import { CODEC_COUNTER } from '../../../src/common/text/text.ts';
import type { Reply, Request, Value } from '../../../src/wire/protocol/messages.ts';
import { CLOCK_RATE_MIN, CODEC_BYTES, type Operation, type OperationSpec } from '../checks/client-checks.ts';
import { userName } from '../checks/transaction-checks.ts';
import type { Cluster } from '../cluster.ts';
import type { World } from '../world.ts';
import { settled } from './expected-errors.ts';
import { intercept, type ReplyHandler } from './intercept.ts';
import { DEFAULT_READ, SINGLE_KEY } from './workload.ts';
import type { WorkloadClient } from './workload-client.ts';

const HOST = 'cache-client';
/** The keys that only this workload writes. */
const QUIET_KEYS = ['q0', 'q1', 'q2', 'q3'];
/** The readers of random keys. Each quiet key also has its own, because these often wait during faults, when hits matter most. */
const READERS = 3;
/** The mean pause between two gets of one reader. */
const READ_EVERY_MS = 20;

const BASE_SPEC = { ack: 'quorum', condition: null, ttlMs: 0, ...SINGLE_KEY, ...DEFAULT_READ } as const;

/** The client with a near cache of one simulation. */
export class CacheWorkload {
  /** The number of readers and writers that have not ended. */
  open = 0;
  readonly #cluster: Cluster;
  readonly #world: World;
  readonly #cached: Keyspace<Uint8Array | number>;
  /** Makes the writes of which the cache learns only through its watches. */
  readonly #otherClient: WorkloadClient;
  readonly #maxStalenessMs: number;
  /** By key, the version of the last write that was acknowledged through the cache. */
  readonly #ownVersions = new Map<string, number>();
  /** By key, the last version that a watch has reported. */
  readonly #reportedVersions = new Map<string, number>();
  #writes = 0;
  #isStopped = false;

  /** Starts reading and writing at once. */
  constructor(cluster: Cluster) {
    const { world, workload } = cluster;
    this.#cluster = cluster;
    this.#world = world;
    this.#otherClient = cluster.addClient('cache-writer', 0, 'direct');
    const maxStalenessMs = world.pick([100, 100, 300]);
    this.#maxStalenessMs = maxStalenessMs;
    const db = cluster.sdk.connect(
      HOST,
      { mode: world.pick(['routed', 'direct']), requestTimeoutMs: workload.timeoutMs, connectTimeoutMs: 500 },
      intercept(world, (request) => this.#onRequest(request)),
    );
    const cache = { entriesMax: world.pick([4, 100]), maxStalenessMs };
    this.#cached = db.keyspace('cached', { codec: 'bytes', ack: 'quorum', cache });
    const busyKeys = [...workload.keys, ...workload.counters, ...workload.saltedCounters];
    const readPauseMs = (): number => world.between(0, 2 * READ_EVERY_MS);
    // The second write of a burst overlaps the gets that the first has sent to the cluster.
    const writePauseMs = (): number =>
      world.chance(0.5) ? world.between(0, 30) : world.between(1, 3) * maxStalenessMs;
    for (let reader = 0; reader < READERS; reader += 1)
      void this.#repeat(readPauseMs, () => this.#read(world.pick(world.chance(0.7) ? QUIET_KEYS : busyKeys)));
    for (const key of QUIET_KEYS) {
      void this.#repeat(readPauseMs, () => this.#read(key));
      void this.#repeat(writePauseMs, () => this.#write(key));
    }
  }

  /** Lets the calls in progress end, and then ends the client. */
  stop(): void {
    this.#isStopped = true;
  }

  async #repeat(pauseMs: () => number, call: () => Promise<unknown>): Promise<void> {
    this.open += 1;
    while (!this.#isStopped) {
      await call();
      await sleep(pauseMs());
    }
    if (--this.open === 0) this.#cluster.sdk.kill(HOST);
  }

  // ------------------------------------------------------------ calls

  #begin(spec: OperationSpec, input = ''): Operation {
    return this.#cluster.checks.call({ ...spec, client: HOST, input, request: '', seen: null });
  }

  async #read(key: string): Promise<void> {
    const { checks } = this.#cluster;
    const operation = this.#begin({ ...BASE_SPEC, kind: 'get', key, level: 'stale' });
    const ownVersion = this.#ownVersions.get(key) ?? 0;
    const { hits } = this.#cached.cacheFigures!;
    const get = this.#cached.getEntry(key);
    this.#world.count(this.#cached.cacheFigures!.hits > hits ? 'near cache hit' : 'near cache miss');
    const entry = await settled(get);
    if (entry instanceof RingkeepError) return checks.onFailed(operation, entry.outcome, entry.code);
    const { value = 0, version = 0 } = entry ?? {};
    checks.checkOwnWrite(HOST, key, ownVersion, version);
    const isCounter = typeof value === 'number';
    checks.onReadResult(operation, {
      found: entry !== undefined,
      version,
      value: isCounter ? Buffer.from(String(value)) : value,
      codec: isCounter ? CODEC_COUNTER : CODEC_BYTES,
      // The check of stale reads allows for a slow clock, but this client's clock is exact.
      stalenessMs: this.#maxStalenessMs * CLOCK_RATE_MIN,
    });
  }

  /** Writes a key, either through the cache or through another client. */
  async #write(key: string): Promise<unknown> {
    const world = this.#world;
    const { checks } = this.#cluster;
    const kind = world.chance(0.25) ? 'delete' : 'put';
    const ttlMs = kind === 'put' && world.chance(0.2) ? Math.ceil(world.between(1, 300)) : 0;
    const spec: OperationSpec = { ...BASE_SPEC, kind, key, ttlMs };
    if (world.chance(0.7)) return new Promise((resolve) => this.#otherClient.run(spec, resolve));
    const operation = this.#begin(spec, kind === 'put' ? `${HOST}.${++this.#writes}` : '');
    const version = await settled(this.#sendWrite(operation));
    if (version instanceof RingkeepError)
      return checks.onSdkWrite(operation, version.outcome === 'applied' ? 'unknown' : version.outcome, 0);
    checks.onSdkWrite(operation, 'applied', version);
    this.#ownVersions.set(key, version);
    return world.chance(0.5) && this.#read(key);
  }

  /** Resolves with the version of the write. */
  async #sendWrite({ kind, key, input, ttlMs }: Operation): Promise<number> {
    const { shape, checks } = this.#cluster;
    const [value, expiry] = [Buffer.from(input), { ttlMs: ttlMs || Infinity }];
    if (kind === 'delete') return (await this.#cached.delete(key)).version;
    if (!shape.transactions || this.#world.chance(0.5))
      return (await this.#cached.put(key, value, expiry)).version;
    await this.#cached.transaction((tx) => tx.put(key, value, expiry));
    return checks
      .ownerOf(key)
      .history(userName(key))
      .find(({ content }) => content === input)!.index;
  }

  // ------------------------------------------------------------ the transport

  #onRequest(request: Request): ReplyHandler {
    const world = this.#world;
    const { watch, transact } = request;
    // Only a named keyspace can have a cache, but the plain clients and their checks use the default one.
    request.keyspace = '';
    if (transact)
      request.transact = { ...transact, items: transact.items.map((item) => ({ ...item, keyspace: '' })) };
    if (watch?.subscription) {
      const ranges = watch.subscription.ranges.map((range) => ({ ...range, keyspace: '' }));
      request.watch = { ...watch, subscription: { ...watch.subscription, ranges } };
    }
    // Small replies stop short of the end of the log.
    if (request.watch && world.chance(0.1)) request.watch = { ...request.watch, bytesMax: 1 };
    return (reply, deliver) => {
      this.#cluster.checks.seenIndex.onReply(HOST, request, reply);
      const pass = (): void => deliver(this.#beforeDelivery(request, reply));
      if (watch && world.chance(0.03)) world.schedule(world.between(0, 3 * this.#maxStalenessMs), pass);
      else if ((request.get || request.gets) && world.chance(0.5)) world.schedule(world.between(0, 80), pass);
      else pass();
    };
  }

  #beforeDelivery({ key }: Request, reply: Reply): Reply {
    const { ghosts, shape } = this.#cluster;
    const { changes, value, values } = reply;
    for (const change of changes?.changes ?? [])
      this.#reportedVersions.set(toLatin1(change.key), change.version);
    if (value && value.seenIndex < (this.#reportedVersions.get(toLatin1(key)) ?? 0))
      this.#world.count('near cache get overtaken by a write');
    if (changes) {
      const named = changes.changes.map((change) => ({ ...change, keyspace: this.#cached.name }));
      return { ...reply, changes: { ...changes, changes: named } };
    }
    if (!shape.highSeenIndex) return reply;
    const inflate = (each: Value): Value => ({ ...each, seenIndex: ghosts[each.partition]!.length });
    if (values) return { ...reply, values: { ...values, values: values.values.map(inflate) } };
    return value ? { ...reply, value: inflate(value) } : reply;
  }
}
