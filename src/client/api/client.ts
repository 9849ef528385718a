/**
 * The client that `connect` returns: the default keyspace, named keyspaces, events and the ways to end. It
 * puts the runner and the features together and holds no protocol of its own.
 */

import { randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { CLIENT_ID_BYTES } from '../../common/limits.ts';
import { createConnector, grpcConnector } from '../../wire/dial/index.ts';
import {
  checkAck,
  checkKeyspaceName,
  checkOptionNames,
  type ScanPage,
  Session,
  timeoutOf,
} from '../calls/index.ts';
import { type ClientEvents, ClientReporter, OperationRunner, type Transport } from '../engine/index.ts';
import {
  HistoryRecorder,
  leaseClockFor,
  NearCache,
  type PageOptions,
  resolveCacheOptions,
  scanPages,
  WatchSlots,
} from '../features/index.ts';
import { type AdminTransport, ClientAdmin } from './admin.ts';
import { type ConnectOptions, checkCodec, type ResolvedOptions, resolveOptions } from './connect-options.ts';
import { DefaultKeyspace } from './default-keyspace.ts';
import { type CachedContext, Keyspace, type KeyspaceOptions } from './keyspace.ts';

/** Names of the options of a keyspace. */
const KEYSPACE_NAMES: ReadonlySet<string> = new Set(['codec', 'ack', 'cache']);

/**
 * A client of one cluster, with all calls of a {@link Keyspace} for the default one. Safe to share by everything in a process; it connects when it is first used.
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
  readonly #reporter: ClientReporter;
  readonly #closeController: AbortController;
  readonly #caches = new Map<string, NearCache>();
  /** Questions about the cluster itself. */
  readonly admin: ClientAdmin;
  /** What all calls that name no session have seen. */
  readonly defaultSession: Session;

  /** @internal Use `connect`. */
  constructor(options: ResolvedOptions, transport: Transport, admin: AdminTransport) {
    const clientId = randomBytes(CLIENT_ID_BYTES);
    const closeController = new AbortController();
    const session = new Session();
    setMaxListeners(0, closeController.signal);
    const { endpoints, codec, ack, requestTimeoutMs } = options;
    const reporter = new ClientReporter(options.logger);
    const recorder = options.recorder === undefined ? null : new HistoryRecorder(clientId, options.recorder);
    const ackAllClientId = randomBytes(CLIENT_ID_BYTES);
    const runner = new OperationRunner({
      ...options,
      transport,
      reporter,
      recorder,
      clientId,
      ackAllClientId,
    });
    const context: CachedContext = {
      name: '',
      codec,
      ack,
      requestTimeoutMs,
      session,
      runner,
      cluster: runner.cluster,
      recorder,
      clock: () => leaseClockFor(endpoints),
      closeSignal: closeController.signal,
      watchSlots: new WatchSlots(),
      cache: null,
    };
    super(context);
    this.#closeController = closeController;
    this.defaultSession = session;
    this.#reporter = reporter;
    this.#runner = runner;
    this.admin = new ClientAdmin({ transport: admin, runner, endpoints, requestTimeoutMs });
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
    checkOptionNames('keyspace', options, KEYSPACE_NAMES);
    const codec = checkCodec(options.codec, this.context.codec);
    const context = { ...this.context, name, codec, ack: checkAck(options.ack, this.context.ack) };
    if (options.cache === undefined) return new Keyspace<T>(context);
    const settings = resolveCacheOptions(options.cache);
    // Whoever asks for the same keyspace in each call shares what is kept of it.
    const key = JSON.stringify([name, settings]);
    const cache = this.#caches.get(key) ?? new NearCache(context, settings);
    this.#caches.set(key, cache);
    return new Keyspace<T>({ ...context, cache });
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

  /**
   * Reads the pages of one partition in key order, each linearizable, all of them together no snapshot.
   *
   * @internal For `ringkeep export`.
   */
  pages(options: PageOptions): AsyncGenerator<ScanPage, void, undefined> {
    return scanPages(this.context, options);
  }

  /**
   * Resolves with the number of partitions of the cluster, connecting if need be.
   *
   * @internal
   */
  async partitions(): Promise<number> {
    if (this.#runner.cluster.partitions === 0) await this.ready();
    return this.#runner.cluster.partitions;
  }

  /** @internal Whether a write has not ended yet. */
  get isWriting(): boolean {
    return this.#runner.open.some(({ isWrite }) => isWrite);
  }

  /**
   * Resolves once the cluster is connected. Not needed before other calls. Rejects with RingkeepError
   * UNAVAILABLE, VERSION_MISMATCH, WRONG_CLUSTER, TLS_FAILED or UNAUTHENTICATED, at the latest after `timeoutMs` of its `options`, by default `requestTimeoutMs`
   * of the client.
   *
   * @example
   * await db.ready({ timeoutMs: 2_000 });
   */
  async ready(options: { readonly timeoutMs?: number } = {}): Promise<void> {
    await this.#runner.ready(timeoutOf(this.context, options));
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
    this.#closeController.abort();
    return this.#runner.close();
  }

  /**
   * Ends everything at once; open operations reject with CLOSED, writes that were sent with outcome
   * `unknown`.
   */
  destroy(): void {
    this.#closeController.abort();
    this.#runner.destroy();
  }

  /** As `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Creates a client over the network. @throws RingkeepError INVALID_ARGUMENT for bad options */
export function connectClient(
  target: string | ConnectOptions,
  options?: Partial<ConnectOptions>,
): RingkeepClient {
  const resolved = resolveOptions(target, options);
  const connector = resolved.credentials === null ? grpcConnector : createConnector(resolved.credentials);
  return new RingkeepClient(resolved, connector, connector);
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
  return new RingkeepClient(resolveOptions(target, options), transport, admin);
}
