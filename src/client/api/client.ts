/**
 * The client that `connect` returns: the default keyspace, named keyspaces, events and the ways to end. It
 * wires the engine to one of the two ways to reach a cluster and holds no protocol of its own.
 */

import { randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { RingkeepError } from '../../common/errors.ts';
import { CLIENT_ID_BYTES, VALUE_BYTES_CEILING } from '../../common/limits.ts';
import { grpcConnector } from '../../wire/dial/index.ts';
import { type AdminTransport, ClientAdmin } from './admin.ts';
import type { BatchOperation, BatchReceipt } from '../calls/batch.ts';
import { DirectRoutes } from '../engine/direct.ts';
import { Engine } from '../engine/runner.ts';
import { type ClientEvents, ClientReporter } from '../engine/events.ts';
import { HistoryRecorder } from '../engine/history.ts';
import { Keyspace } from './keyspace.ts';
import type { Key, KeyspaceContext, PutResult } from '../features/context.ts';
import type { Lease } from '../features/lease.ts';
import { leaseClockAt } from '../features/lease-clock.ts';
import type { Transport } from '../engine/lane.ts';
import type { Lock } from '../features/lock.ts';
import { checkCache, NearCache } from '../features/near-cache.ts';
import {
  type AddOptions,
  type ConditionalOptions,
  type ConnectOptions,
  checkAck,
  checkCodec,
  checkKeyspaceName,
  checkNames,
  checkTimeout,
  type FencedOptions,
  type IncrementOptions,
  KEYSPACE_NAMES,
  type KeyspaceOptions,
  type LeaseOptions,
  type LivingOptions,
  type PutOptions,
  type ReadOptions,
  type ResolvedOptions,
  resolveOptions,
  type TouchOptions,
  type WriteOptions,
} from '../calls/options.ts';
import { type PageOptions, scanPages } from '../pages.ts';
import type { ReadView } from '../features/read-view.ts';
import type { CounterReceipt, Entry, Receipt, ScanPage } from '../calls/results.ts';
import { RoutedRoutes } from '../engine/routed.ts';
import type { CountOptions, ScannedEntry, ScannedKey, ScanOptions } from '../features/scan.ts';
import { Session } from '../calls/session.ts';
import type { UpdateResult } from '../features/update.ts';
import type { Watch, WatchOptions } from '../features/watch.ts';
import { WatchTurns } from '../features/watch-slots.ts';

/**
 * A client of one cluster. Safe to share by everything in a process; it connects when it is first used.
 *
 * @example
 * const db = connect('ringkeep://127.0.0.1:7400');
 * try {
 *   await db.put('user:1', { name: 'Ada' });
 * } finally {
 *   await db.close();
 * }
 */
export class RingkeepClient {
  readonly #engine: Engine;
  readonly #options: ResolvedOptions;
  readonly #reporter: ClientReporter;
  readonly #default: Keyspace;
  readonly #ending = new AbortController();
  readonly #turns = new WatchTurns();
  readonly #caches = new Map<string, NearCache>();
  /** Questions about the cluster itself. */
  readonly admin: ClientAdmin;
  /** What all calls that name no session have seen. */
  readonly defaultSession = new Session();

  /** @internal Use `connect`. */
  constructor(options: ResolvedOptions, transport: Transport, admin: AdminTransport) {
    const clientId = randomBytes(CLIENT_ID_BYTES);
    setMaxListeners(0, this.#ending.signal);
    this.#options = options;
    this.#reporter = new ClientReporter(options.logger);
    const recorder = options.recorder === undefined ? null : new HistoryRecorder(clientId, options.recorder);
    const { retry, connectTimeoutMs, operationsMax, operationBytesMax, endpoints, mode } = options;
    this.#engine = new Engine(
      {
        transport,
        reporter: this.#reporter,
        recorder,
        retry,
        clientId,
        wholeClientId: randomBytes(CLIENT_ID_BYTES),
        connectTimeoutMs,
        operationsMax,
        operationBytesMax,
        waitingBytesMax: options.waitingBytesMax,
        valueBytesMax: VALUE_BYTES_CEILING,
      },
      (host) => (mode === 'routed' ? new RoutedRoutes(host, endpoints) : new DirectRoutes(host, endpoints)),
    );
    this.#default = this.#keyspace('', {});
    const { requestTimeoutMs } = options;
    this.admin = new ClientAdmin({ transport: admin, engine: this.#engine, endpoints, requestTimeoutMs });
  }

  /** Writes a value in the default keyspace; see {@link Keyspace.put}. */
  put(key: Key, value: unknown, options?: PutOptions): Promise<Receipt> {
    return this.#default.put(key, value, options);
  }

  /** Reads a value of the default keyspace; see {@link Keyspace.get}. */
  get<T = unknown>(key: Key, options?: ReadOptions): Promise<T | undefined> {
    return this.#default.get(key, options) as Promise<T | undefined>;
  }

  /** Reads a value with its version; see {@link Keyspace.getEntry}. */
  getEntry<T = unknown>(key: Key, options?: ReadOptions): Promise<Entry<T> | undefined> {
    return this.#default.getEntry(key, options) as Promise<Entry<T> | undefined>;
  }

  /** Deletes a key of the default keyspace; see {@link Keyspace.delete}. */
  delete(key: Key, options?: ConditionalOptions): Promise<Receipt> {
    return this.#default.delete(key, options);
  }

  /** Changes a value of the default keyspace that depends on what is there; see {@link Keyspace.update}. */
  update<T = unknown>(
    key: Key,
    compute: (current: T | undefined) => T | undefined | Promise<T | undefined>,
    options?: LivingOptions,
  ): Promise<UpdateResult<T>> {
    return (this.#default as Keyspace<T>).update(key, compute, options);
  }

  /** Lets a value of the default keyspace go after a time; see {@link Keyspace.expire}. */
  expire(key: Key, ttlMs: number, options?: TouchOptions): Promise<Receipt> {
    return this.#default.expire(key, ttlMs, options);
  }

  /** Lets a value of the default keyspace stay; see {@link Keyspace.persist}. */
  persist(key: Key, options?: TouchOptions): Promise<Receipt> {
    return this.#default.persist(key, options);
  }

  /** Reads many keys of the default keyspace; see {@link Keyspace.getMany}. */
  getMany<T = unknown>(keys: Iterable<Key>, options?: ReadOptions): Promise<(T | undefined)[]> {
    return this.#default.getMany(keys, options) as Promise<(T | undefined)[]>;
  }

  /** Writes many entries of the default keyspace, with a result for each; see {@link Keyspace.putMany}. */
  putMany(entries: Iterable<readonly [Key, unknown]>, options?: LivingOptions): Promise<PutResult[]> {
    return this.#default.putMany(entries, options);
  }

  /** Deletes many keys of the default keyspace, with a result for each; see {@link Keyspace.deleteMany}. */
  deleteMany(keys: Iterable<Key>, options?: WriteOptions): Promise<PutResult[]> {
    return this.#default.deleteMany(keys, options);
  }

  /** Deletes the keys of the default keyspace that begin with `prefix`; see {@link Keyspace.clear}. */
  clear(prefix: Key, options?: WriteOptions): Promise<number> {
    return this.#default.clear(prefix, options);
  }

  /** Writes several keys of the default keyspace at once; see {@link Keyspace.batch}. */
  batch(operations: Iterable<BatchOperation>, options?: FencedOptions): Promise<BatchReceipt> {
    return this.#default.batch(operations, options);
  }

  /** Adds to a counter of the default keyspace; see {@link Keyspace.increment}. */
  increment(key: Key, delta?: number | bigint, options?: IncrementOptions): Promise<CounterReceipt> {
    return this.#default.increment(key, delta, options);
  }

  /** Adds to a counter of the default keyspace without asking for its value; see {@link Keyspace.add}. */
  add(key: Key, delta?: number | bigint, options?: AddOptions): Promise<Receipt> {
    return this.#default.add(key, delta, options);
  }

  /** Scans the default keyspace; see {@link Keyspace.scan}. */
  scan<T = unknown>(prefix?: Key, options?: ScanOptions): AsyncGenerator<ScannedEntry<T>, void, undefined> {
    return (this.#default as Keyspace<T>).scan(prefix, options);
  }

  /** Scans the keys of the default keyspace; see {@link Keyspace.keys}. */
  keys(prefix?: Key, options?: ScanOptions): AsyncGenerator<ScannedKey, void, undefined> {
    return this.#default.keys(prefix, options);
  }

  /** Counts keys of the default keyspace; see {@link Keyspace.count}. */
  count(prefix?: Key, options?: CountOptions): Promise<number> {
    return this.#default.count(prefix, options);
  }

  /** Opens a read view of the default keyspace; see {@link Keyspace.view}. */
  view<T = unknown>(key: Key): Promise<ReadView<T>> {
    return (this.#default as Keyspace<T>).view(key);
  }

  /** Watches the default keyspace; see {@link Keyspace.watch}. */
  watch<T = unknown>(prefix?: Key, options?: WatchOptions): Watch<T> {
    return (this.#default as Keyspace<T>).watch(prefix, options);
  }

  /** Puts `value` in the default keyspace, which stays as long as it is renewed; see {@link Keyspace.lease}. */
  lease(key: Key, value: unknown, options?: LeaseOptions): Promise<Lease> {
    return this.#default.lease(key, value, options);
  }

  /** Takes a lock of the default keyspace; see {@link Keyspace.lock}. */
  lock(name: Key, options?: LeaseOptions): Promise<Lock> {
    return this.#default.lock(name, options);
  }

  /** Takes a lock of the default keyspace unless somebody has it; see {@link Keyspace.tryLock}. */
  tryLock(name: Key, options?: LeaseOptions): Promise<Lock | null> {
    return this.#default.tryLock(name, options);
  }

  /**
   * Writes bytes under the tag of their codec into the default keyspace; see {@link Keyspace.putEncoded}.
   *
   * @internal For `ringkeep put` and `ringkeep import`.
   */
  putEncoded(key: Key, value: Uint8Array, codec: number, options?: PutOptions): Promise<Receipt> {
    return this.#default.putEncoded(key, value, codec, options);
  }

  /**
   * Returns a named keyspace; its `name` has 1 to 64 bytes of UTF-8. Cheap; needs no declaration.
   *
   * @throws RingkeepError INVALID_ARGUMENT for a bad name or option
   * @example
   * const pages = db.keyspace<string>('pages', { codec: 'string' });
   */
  keyspace<T = unknown>(name: string, options: KeyspaceOptions = {}): Keyspace<T> {
    checkKeyspaceName(name);
    checkNames('keyspace', options, KEYSPACE_NAMES);
    return this.#keyspace<T>(name, options);
  }

  /**
   * Returns a session of its own, that has seen nothing yet, or what the `token` of another one says, perhaps of another
   * process. With `session` among the options of its calls, reads at `session` show all that it has written and read.
   *
   * @throws RingkeepError INVALID_ARGUMENT for what is no token
   * @example
   * const session = db.session();
   * await db.put('cart:1', ['tea'], { session });
   * // Where the token is passed on to, what was written is seen.
   * const elsewhere = db.session(session.token);
   * const cart = await db.get('cart:1', { read: 'session', session: elsewhere });
   */
  session(token?: string): Session {
    return token === undefined ? new Session() : Session.from(token);
  }

  #keyspace<T>(name: string, options: KeyspaceOptions): Keyspace<T> {
    const context: KeyspaceContext = {
      engine: this.#engine,
      name,
      codec: checkCodec(options.codec, this.#options.codec),
      ack: checkAck(options.ack, this.#options.ack),
      requestTimeoutMs: this.#options.requestTimeoutMs,
      clock: () => leaseClockAt(this.#options.endpoints),
      ending: this.#ending.signal,
      turns: this.#turns,
      cache: null,
      session: this.defaultSession,
    };
    if (options.cache === undefined) return new Keyspace<T>(context);
    const settings = checkCache(options.cache);
    // Whoever asks for the same keyspace in each call shares what is kept of it.
    const key = JSON.stringify([name, settings]);
    const cache = this.#caches.get(key) ?? new NearCache(context, settings);
    this.#caches.set(key, cache);
    return new Keyspace<T>({ ...context, cache });
  }

  /**
   * Reads the pages of one partition in key order, each linearizable, all of them together no snapshot.
   *
   * @internal For `ringkeep export`.
   */
  pages(options: PageOptions): AsyncGenerator<ScanPage, void, undefined> {
    return scanPages(this.#engine, options, this.#options.requestTimeoutMs);
  }

  /**
   * Resolves with the number of partitions of the cluster, connecting if need be.
   *
   * @internal
   */
  async partitions(): Promise<number> {
    if (this.#engine.cluster.partitions === 0) await this.ready();
    return this.#engine.cluster.partitions;
  }

  /** @internal That of the default keyspace. */
  get context(): KeyspaceContext {
    return this.#default.context;
  }

  /** @internal Whether a write has not ended yet. */
  get isWriting(): boolean {
    return [...this.#engine.open].some(({ isWrite }) => isWrite);
  }

  /**
   * Resolves once the cluster is connected. Not needed before other calls. Rejects with RingkeepError
   * UNAVAILABLE, VERSION_MISMATCH or WRONG_CLUSTER, at the latest after `timeoutMs` of its `options`, by default `requestTimeoutMs`
   * of the client.
   *
   * @example
   * await db.ready({ timeoutMs: 2_000 });
   */
  async ready(options: { readonly timeoutMs?: number } = {}): Promise<void> {
    const timeoutMs = checkTimeout('timeoutMs', options.timeoutMs, this.#options.requestTimeoutMs);
    await this.#engine.ready(performance.now() + timeoutMs);
  }

  /**
   * Calls the `listener` at every such `event`; {@link ClientEvents} has them with their arguments.
   *
   * @example
   * db.on('disconnect', ({ address, error }) => console.warn(address, error.code));
   */
  on<E extends keyof ClientEvents>(event: E, listener: (...values: ClientEvents[E]) => void): this {
    const { emitter } = this.#reporter;
    emitter.on<keyof ClientEvents>(event, listener as (...values: ClientEvents[keyof ClientEvents]) => void);
    return this;
  }

  /** Takes a `listener` of an `event` away that `on` has added. */
  off<E extends keyof ClientEvents>(event: E, listener: (...values: ClientEvents[E]) => void): this {
    const { emitter } = this.#reporter;
    emitter.off<keyof ClientEvents>(event, listener as (...values: ClientEvents[keyof ClientEvents]) => void);
    return this;
  }

  /** Takes no new operations, ends watches, waits for the open operations to end, then ends all connections. Never rejects. */
  close(): Promise<void> {
    this.#ending.abort();
    return this.#engine.close();
  }

  /**
   * Ends everything at once; open operations reject with CLOSED, writes that were sent with outcome
   * `unknown`.
   */
  destroy(): void {
    this.#ending.abort();
    this.#engine.destroy();
  }

  /** As `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * Creates a client over a given transport; what it asks about the cluster itself goes another way.
 *
 * @throws RingkeepError INVALID_ARGUMENT for bad options
 */
export function createClient(
  transport: Transport,
  target: string | ConnectOptions,
  options?: Partial<ConnectOptions>,
  admin: AdminTransport = grpcConnector,
): RingkeepClient {
  if (typeof target !== 'string' && (target === null || typeof target !== 'object')) {
    throw new RingkeepError('INVALID_ARGUMENT', 'connect takes a URL or an object with endpoints');
  }
  return new RingkeepClient(resolveOptions(target, options), transport, admin);
}
