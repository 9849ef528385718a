/**
 * Defines the client that `connect` returns, with its default keyspace, named keyspaces, events and shutdown
 * methods. The client wires the operation runner to the features and contains no protocol logic itself.
 */
// biome-ignore-all lint/complexity/noArguments: counting them refuses surplus ones, which no signature should show

import { randomBytes } from 'node:crypto';
import { type PartitionMap, partitionMapOf } from '../../common/cluster/partition-map.ts';
import { recognizeAcrossCopies } from '../../common/errors.ts';
import { MANAGED_PREFIXES } from '../../common/keyspaces/managed-keyspaces.ts';
import { CLIENT_ID_BYTES, QUEUE_NAME_BYTES_MAX } from '../../common/limits.ts';
import { requireCodeGeneration } from '../../wire/codecs/index.ts';
import { createConnector, grpcConnector } from '../../wire/dial/index.ts';
import type { Connector } from '../../wire/protocol/index.ts';
import {
  allowManyListeners,
  checkAck,
  checkKeyspaceName,
  checkOptionNames,
  copyOptions,
  extraArgument,
  invalid,
  type ScanPage,
  Session,
  type StoredEntry,
  timeoutOf,
} from '../calls/index.ts';
import {
  Collection,
  type CollectionOptions,
  type Indexes,
  type LiteralIndexes,
  type NotInferred,
} from '../collections/index.ts';
import { Scheduler } from '../contention/index.ts';
import {
  checkClosingOptions,
  checkWaitOptions,
  forBulkCommand,
  forSalvage,
  HistoryRecorder,
  leaseClockFor,
  limitWait,
  PendingCalls,
  readTopology,
  recentTopologyOf,
  type WaitOptions,
  whenConnected,
} from '../context/index.ts';
import {
  bindContext,
  CallTimer,
  type ClientEvents,
  ClientReporter,
  isInsideFunction,
  OperationRunner,
  type Transport,
} from '../engine/index.ts';
import { ConsumerGroup } from '../groups/index.ts';
import type { QueueOptions } from '../messages/index.ts';
import { NearCache, resolveCacheOptions } from '../near-cache/index.ts';
import { Queue } from '../queues/index.ts';
import { ReadThrough } from '../read-through/index.ts';
import {
  defaultPageBytes,
  type KeyspacesOptions,
  listKeyspaces,
  listVisibleKeyspaces,
  type PageOptions,
  scanPages,
} from '../scans/index.ts';
import { type SharedOptions, sharedContext } from '../shared-keyspaces/index.ts';
import { getStored, waitForSession } from '../stored-values/index.ts';
import { LogReaders } from '../subscriptions/index.ts';
import { Snapshot, type SnapshotOptions } from '../transactions/index.ts';
import { type AdminTransport, ClientAdmin } from './admin.ts';
import { type ConnectOptions, checkCodec, type ResolvedOptions, resolveOptions } from './connect-options.ts';
import { DefaultKeyspace } from './default-keyspace.ts';
import { type CachedContext, Keyspace, type KeyspaceOptions } from './keyspace.ts';
import { SharedKeyspace } from './shared-keyspace.ts';

/** The option names that `keyspace()` accepts. */
const KEYSPACE_NAMES: ReadonlySet<string> = new Set(['codec', 'ack', 'cache']);

const EVENT_NAMES: readonly (keyof ClientEvents)[] = [
  'connect',
  'disconnect',
  'topology',
  'circuit',
  'error',
];

function checkListener(callName: string, event: keyof ClientEvents, listener: unknown): void {
  if (!EVENT_NAMES.includes(event) || typeof listener !== 'function')
    throw invalid(`${callName} takes an event (${EVENT_NAMES.join(', ')}) and a function`);
}

/**
 * A client of one cluster. It offers all methods of a {@link Keyspace} for the default keyspace. One client
 * can safely be shared by a whole process. It connects on first use.
 *
 * @example
 * const db = connect('ringkeep://127.0.0.1:7400');
 * try {
 *   await db.put('user:1', { name: 'Ada' });
 * } finally {
 *   await db.close();
 * }
 */
export class RingkeepClient extends DefaultKeyspace {
  readonly #runner: OperationRunner;
  readonly #recentTopology: ReturnType<typeof recentTopologyOf>;
  readonly #readTopology: () => ReturnType<typeof readTopology>;
  readonly #reporter: ClientReporter;
  readonly #closeController: AbortController;
  readonly #destroyController: AbortController;
  readonly #caches = new Map<string, NearCache>();
  /** Administrative operations: health, status, events, hot-key statistics and salting. */
  readonly admin: ClientAdmin;
  /** The session used by all calls that do not pass a `session` option. */
  readonly defaultSession: Session;

  /** @internal Use `connect`. */
  constructor(options: ResolvedOptions, transport: Transport, admin: AdminTransport) {
    const clientId = randomBytes(CLIENT_ID_BYTES);
    const closeController = new AbortController();
    const destroyController = new AbortController();
    const session = new Session();
    allowManyListeners(closeController.signal);
    const { endpoints, codec, ack, requestTimeoutMs } = options;
    const reporter = new ClientReporter(options.logger);
    const recorder =
      options.recorder === undefined ? null : new HistoryRecorder(clientId, bindContext(options.recorder));
    const ackAllClientId = randomBytes(CLIENT_ID_BYTES);
    const runner = new OperationRunner({
      ...options,
      transport,
      reporter,
      recorder,
      clientId,
      ackAllClientId,
      readKey: (keyspace, key, callOptions): Promise<StoredEntry> =>
        getStored({ ...context, name: keyspace }, key, callOptions),
    });
    const clientDefaults = { name: '', codec, ack };
    const readThrough = new ReadThrough();
    const context: CachedContext = {
      ...clientDefaults,
      clientDefaults,
      requestTimeoutMs,
      session,
      runner,
      priority: options.priority,
      cluster: runner.cluster,
      recorder,
      logger: options.logger,
      clock: () => leaseClockFor(endpoints),
      calls: new PendingCalls(
        () => isInsideFunction(runner.cluster) || readThrough.isInsideLoader,
        runner.cluster,
      ),
      scheduler: new Scheduler(options, destroyController.signal),
      closeSignal: closeController.signal,
      logReaders: new LogReaders({ runner, pageBytes: () => defaultPageBytes(runner.cluster.partitions) }),
      invalidate: (keyspace, key) => {
        for (const cache of this.#caches.values()) cache.invalidate(keyspace, key);
      },
      invalidatePrefix: (keyspace, prefix) => {
        for (const cache of this.#caches.values()) cache.invalidatePrefix(keyspace, prefix);
      },
      cache: null,
      readThrough,
    };
    super(context);
    this.#closeController = closeController;
    this.#destroyController = destroyController;
    this.defaultSession = session;
    this.#reporter = reporter;
    this.#recentTopology = recentTopologyOf(transport, endpoints);
    this.#readTopology = () =>
      readTopology(transport, { endpoints, connectTimeoutMs: options.requestTimeoutMs });
    this.#runner = runner;
    closeController.signal.addEventListener('abort', () => admin.close?.());
    allowManyListeners(this.#destroyController.signal);
    this.admin = new ClientAdmin({
      transport: admin,
      runner,
      endpoints,
      requestTimeoutMs,
      discover: options.discover,
      calls: context.calls,
      destroySignal: this.#destroyController.signal,
    });
  }

  /**
   * Returns a named keyspace. The `name` must be 1 to 64 bytes of UTF-8. The call is cheap, and keyspaces do
   * not need to be created in advance.
   *
   * @throws RingkeepError INVALID_ARGUMENT for a bad name or option
   * @example
   * const pages = db.keyspace<string>('pages', { codec: 'string' });
   */
  keyspace<T = unknown>(name: string, options: KeyspaceOptions = {}): Keyspace<T> {
    if (arguments.length > 2) throw extraArgument('keyspace');
    checkKeyspaceName(name);
    checkOptionNames('keyspace', options, KEYSPACE_NAMES);
    const codec = checkCodec(options.codec, this.context.codec);
    const context = { ...this.context, name, codec, ack: checkAck(options.ack, this.context.ack) };
    if (options.cache === undefined) return new Keyspace<T>(context);
    const settings = resolveCacheOptions(options.cache);
    // Keyspace objects with the same name and cache settings share one cache, so caching also works for
    // callers that call `keyspace()` for every operation.
    const key = JSON.stringify([name, settings]);
    const cache = this.#caches.getOrInsertComputed(key, () => new NearCache(context, settings));
    return new Keyspace<T>({ ...context, cache });
  }

  /**
   * Returns a collection: documents with secondary indexes (docs/develop/collections.md). The `name` must be 1 to 52 bytes
   * of UTF-8. The call is cheap and sends nothing. With `collection<User, typeof indexes>`, where `indexes` is declared
   * `as const`, the compiler checks the paths of the indexes, and the names and values of lookups.
   *
   * @throws RingkeepError INVALID_ARGUMENT for a bad name, option or index definition
   * @example
   * const users = db.collection('users', { indexes: { email: { on: 'email', unique: true } } });
   * await users.put('ada', { email: 'ada@example.com' });
   */
  collection<T = unknown, I extends Indexes<T> = Indexes<T>>(
    name: string,
    options: Pick<CollectionOptions, 'codec'> & Record<'indexes', NotInferred<I>>,
  ): Collection<T, I>;
  /**
   * Makes editors and linters mark a call in which the path of an index is not a field of `T`.
   * @deprecated An index is on a path that the type of the documents lacks. Correct it, or give `indexes` the type `Indexes`.
   */
  collection<T = unknown>(
    name: string,
    options: Pick<CollectionOptions, 'codec'> & Record<'indexes', LiteralIndexes<NotInferred<T>>>,
  ): Collection<T>;
  /** Returns a collection without indexes, or with paths that the compiler knows only as strings. */
  collection<T = unknown>(name: string, options?: CollectionOptions): Collection<T>;
  collection(name: string, options: object = {}): unknown {
    return new Collection(this.context, name, options);
  }

  /**
   * Returns a shared keyspace, which every region can write (docs/develop/shared-keyspaces.md). The `name` must be 1 to 64
   * ASCII letters, digits, underscores, dots or hyphens. The call is cheap and sends nothing.
   *
   * @throws RingkeepError INVALID_ARGUMENT for a bad name or option
   * @example
   * const carts = db.shared<string[]>('carts');
   */
  shared<T = unknown>(name: string, options: SharedOptions = {}): SharedKeyspace<T> {
    return new SharedKeyspace<T>(sharedContext(this.context, name, options));
  }

  /**
   * Resolves with the sorted names of the keyspaces that have at least one key which a scan would yield. Each name can be passed to
   * `keyspace`; the default keyspace has no name and is not listed. In a secure cluster, the list has only
   * the keyspaces in which the user has a `read` grant. The cost grows with the number of keyspaces and
   * partitions, but not with the number of keys. Rejects with the same errors as a scan.
   *
   * @example
   * for (const name of await db.keyspaces()) console.log(name, await db.keyspace(name).count());
   */
  keyspaces(options: KeyspacesOptions = {}): Promise<string[]> {
    return this.context.calls.run(() => listVisibleKeyspaces(this.context, options), 'keyspaces');
  }

  /**
   * Returns a queue (docs/develop/queues.md). Its `name` must be 1 to 56 bytes of UTF-8. The call is cheap, and queues do
   * not need to be created in advance.
   *
   * @throws RingkeepError INVALID_ARGUMENT for a bad name or option
   * @example
   * await db.queue('invoices').send({ order: 7 });
   */
  queue<T = unknown>(name: string, options: QueueOptions = {}): Queue<T> {
    return new Queue<T>(this.context, name, options);
  }

  /**
   * Resolves with the sorted names of the queues that have been used. Otherwise it is like `keyspaces`.
   *
   * @example
   * for (const name of await db.queues()) console.log(name, await db.queue(name).stats());
   */
  queues(options: KeyspacesOptions = {}): Promise<string[]> {
    return this.#namesAfter(MANAGED_PREFIXES.queue, options);
  }

  /**
   * Returns the consumer group with this `name`, for inspection and repair. `consume` runs a group.
   *
   * @throws RingkeepError INVALID_ARGUMENT for a bad name
   * @example
   * await db.group('mailer').deadLetters.retryAll();
   */
  group(name: string): ConsumerGroup {
    return new ConsumerGroup(this.context, name);
  }

  /**
   * Resolves with the sorted names of the consumer groups. Otherwise it is like `keyspaces`.
   *
   * @example
   * for (const name of await db.groups()) console.log(name, (await db.group(name).stats())?.lag);
   */
  groups(options: KeyspacesOptions = {}): Promise<string[]> {
    return this.#namesAfter(MANAGED_PREFIXES.group, options);
  }

  async #namesAfter(prefix: string, options: KeyspacesOptions): Promise<string[]> {
    const all = await this.context.calls.run(() => listKeyspaces(this.context, options), 'keyspaces');
    const keyspaces = all.filter((name) => name.startsWith(prefix));
    const names = keyspaces.map((name) => name.slice(prefix.length));
    return names.filter((name) => name !== '' && Buffer.byteLength(name) <= QUEUE_NAME_BYTES_MAX);
  }

  /**
   * Takes a snapshot of the whole cluster: all keys of all keyspaces as they were at one moment during this call.
   * It contains every transaction completely or not at all. Taking it pauses commits for about one round trip.
   * Always close it. It needs the `administer` right, and a leader in every partition.
   *
   * Rejects with RingkeepError: PERMISSION_DENIED, or UNAVAILABLE if a partition had no leader in time.
   *
   * @example
   * const snapshot = await db.snapshot();
   * try {
   *   for await (const { key, value } of snapshot.scan('account:')) console.log(key, value);
   * } finally {
   *   await snapshot.close();
   * }
   */
  snapshot(options: SnapshotOptions = {}): Promise<Snapshot> {
    return this.context.calls.run(() => Snapshot.take(this.context, options), 'snapshot');
  }

  /**
   * Creates a separate session. It starts empty, or continues from the `token` of another session, which may
   * come from another process. Pass it in the `session` option of calls: reads at level `session` then
   * reflect everything that the session has written and read.
   *
   * @throws RingkeepError INVALID_ARGUMENT for an invalid token
   * @example
   * const session = db.session();
   * await db.put('cart:1', ['tea'], { session });
   * // Any process that receives the token sees the write.
   * const elsewhere = db.session(session.token);
   * const cart = await db.get('cart:1', { read: 'session', session: elsewhere });
   */
  session(token?: string): Session {
    if (arguments.length > 1) throw invalid('session takes one token; a session has no options');
    return token === undefined ? new Session() : Session.from(token);
  }

  /**
   * On a client of a standby, waits until it has all that a session has written and read on the primary
   * (docs/operate/standby.md). Linearizable reads here then show those writes, and a promotion keeps them.
   *
   * Rejects with RingkeepError DEADLINE_EXCEEDED, with WRITE_LOST if this cluster was promoted without them, or with
   * INVALID_ARGUMENT if it is no standby, or if the session has a write at the level `leader` or is from an earlier primary.
   *
   * @example
   * async function placeOrder(standby: typeof db): Promise<void> {
   *   const session = db.session();
   *   await db.put('order:7', { tea: 2 }, { session });
   *   await standby.waitFor(session.token);
   * }
   */
  waitFor(token: string, options: WaitOptions = {}): Promise<void> {
    return this.context.calls.run(
      () => waitForSession(this.context, token, options, this.#recentTopology),
      'waitFor',
    );
  }

  /** @internal For `ringkeep export --salvage`. From now on, reads accept data that is outdated or incomplete. */
  salvage(): void {
    Object.assign(this.context, forSalvage(this.context));
  }

  /** @internal For commands that must know the topology. Rejects with an AggregateError of RingkeepErrors. */
  readTopology(): ReturnType<typeof readTopology> {
    return this.#readTopology();
  }

  /** @internal For `ringkeep export`. Resolves with null if no endpoint sends the topology. */
  recentTopology(): ReturnType<ReturnType<typeof recentTopologyOf>> {
    return this.#recentTopology();
  }

  /**
   * Reads the pages of one partition in key order. Each page is linearizable, but together they do not form a
   * snapshot.
   *
   * @internal For `ringkeep export`.
   */
  pages(options: PageOptions): AsyncGenerator<ScanPage, void, undefined> {
    return this.context.calls.iterate(scanPages(forBulkCommand(this.context), copyOptions(options)));
  }

  /**
   * Returns a timer, with a twin of `keyspace` and of `pages` whose calls it measures. They must make one call
   * at a time.
   *
   * @internal For `ringkeep bench`.
   */
  timed<T>(keyspace: Keyspace<T>): {
    timer: CallTimer;
    keyspace: Keyspace<T>;
    pages: RingkeepClient['pages'];
  } {
    const timer = new CallTimer();
    const runner: CachedContext['runner'] = {
      submit: (spec, _timer, traceParent, priority) =>
        this.#runner.submit(spec, timer, traceParent, priority),
      ready: (timeoutMs) => this.#runner.ready(timeoutMs),
    };
    const context = { ...keyspace.context, runner };
    return { timer, keyspace: new Keyspace<T>(context), pages: (options) => scanPages(context, options) };
  }

  /**
   * Returns the keyspace `name`, or the default one for an empty name. Its requests carry `traceParent`.
   *
   * @internal For `ringkeep gateway`.
   */
  traced(name: string, traceParent: string): Keyspace {
    const runner: CachedContext['runner'] = {
      submit: (spec, timer, _traceParent, priority) =>
        this.#runner.submit(spec, timer, traceParent, priority),
      ready: (timeoutMs) => this.#runner.ready(timeoutMs),
    };
    return new Keyspace({ ...(name === '' ? this : this.keyspace(name)).context, runner });
  }

  /**
   * Resolves with the number of partitions of the cluster, connecting first if necessary.
   *
   * @internal
   */
  async partitions(): Promise<number> {
    if (this.#runner.cluster.partitions === 0) await this.ready();
    return this.#runner.cluster.partitions;
  }

  /** @internal Resolves with the current map of keys to partitions, connecting first if necessary. */
  async partitionMap(): Promise<PartitionMap> {
    await this.partitions();
    return partitionMapOf(this.#runner.cluster);
  }

  /** @internal True while at least one write is pending. */
  get isWriting(): boolean {
    return this.#runner.pendingOperations.some(({ isWrite }) => isWrite);
  }

  /**
   * Resolves once the client is connected to the cluster. Other calls connect automatically, so this call is
   * optional. Rejects with RingkeepError UNAVAILABLE, VERSION_MISMATCH, WRONG_CLUSTER, TLS_FAILED or
   * UNAUTHENTICATED. Waits at most for `timeoutMs` in `options`, which defaults to the client's
   * `requestTimeoutMs`.
   *
   * @example
   * await db.ready({ timeoutMs: 2_000 });
   */
  async ready(options: WaitOptions = {}): Promise<void> {
    const { signal } = checkWaitOptions('ready', options);
    const timeoutMs = timeoutOf(this.context, options);
    await this.context.calls.run(() => whenConnected(this.context, timeoutMs, signal), 'ready');
  }

  /**
   * Registers a `listener` for an `event`. {@link ClientEvents} lists the events and their arguments.
   *
   * @example
   * db.on('disconnect', ({ address, error }) => console.warn(address, error.code));
   */
  on<E extends keyof ClientEvents>(event: E, listener: (...values: ClientEvents[E]) => void): this {
    const { emitter } = this.#reporter;
    checkListener('on', event, listener);
    const bound = bindContext(listener as (...values: ClientEvents[keyof ClientEvents]) => void);
    // `off` finds the wrapper by this property, as it finds those of `once`.
    emitter.on<keyof ClientEvents>(event, Object.assign(bound, { listener }));
    return this;
  }

  /** Removes a `listener` that `on` registered for an `event`. */
  off<E extends keyof ClientEvents>(event: E, listener: (...values: ClientEvents[E]) => void): this {
    const { emitter } = this.#reporter;
    checkListener('off', event, listener);
    emitter.off<keyof ClientEvents>(event, listener as (...values: ClientEvents[keyof ClientEvents]) => void);
    return this;
  }

  /**
   * Closes the client gracefully: refuses new calls with CLOSED, waits for the pending ones to finish, and then
   * closes all connections. It ends watches, workers, consumers and waits for a lock, and does not wait for handlers:
   * it aborts them, and gives their messages back without counting the attempt.
   * It waits for the function of a transaction or an update only until that call's timeout. Inside such a function,
   * which would wait for itself, it resolves at once, and the client closes afterwards. The same holds inside a handler,
   * which is not aborted: the client closes once it has ended and its message or change is acknowledged.
   *
   * After `timeoutMs` in `options`, or when their `signal` is aborted, it stops waiting and calls `destroy`. Rejects only
   * with INVALID_ARGUMENT.
   */
  close(options: WaitOptions | undefined): Promise<void>;
  /** Closes without a time limit. This form can serve as any listener or callback. */
  close(): Promise<void>;
  async close(options?: WaitOptions): Promise<void> {
    const limits = checkClosingOptions('close', options);
    this.context.calls.drain(() => this.#runner.close());
    this.#closeController.abort();
    const closed = limitWait(this.#runner.whenClosed(), limits).catch(() => this.destroy());
    if (!this.context.calls.isNested) await closed;
  }

  /**
   * Closes the client immediately. Pending operations reject with CLOSED; the outcome is `unknown` for writes
   * that were already sent.
   */
  destroy(): void {
    this.context.calls.abandon();
    this.#closeController.abort();
    this.#destroyController.abort();
    this.#runner.destroy();
    this.context.readThrough.destroy();
  }

  /** Calls `close`, to support `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

recognizeAcrossCopies(RingkeepClient, 'RingkeepClient');

/** Returns the connector that has the credentials of `options`. */
export function connectorOf({ credentials }: ResolvedOptions): Connector {
  requireCodeGeneration();
  return credentials === null ? grpcConnector : createConnector(credentials);
}

/**
 * Creates a client that connects over gRPC.
 * @throws RingkeepError INVALID_ARGUMENT for bad options
 */
export function connectClient(
  target: string | ConnectOptions,
  options?: Partial<ConnectOptions>,
): RingkeepClient {
  const resolved = resolveOptions(target, options);
  const connector = connectorOf(resolved);
  return new RingkeepClient(resolved, connector, connector);
}

/**
 * Creates a client that sends its operations over the given transport. Administrative requests use the
 * separate `admin` transport.
 *
 * @throws RingkeepError INVALID_ARGUMENT for bad options
 */
export function createClient(
  transport: Transport,
  target: string | ConnectOptions,
  options?: Partial<ConnectOptions>,
  admin: AdminTransport = grpcConnector,
): RingkeepClient {
  return new RingkeepClient(resolveOptions(target, options), transport, admin);
}
