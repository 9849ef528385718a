/**
 * The wire server. It binds one address, serves the given services through event-style handlers over gRPC and
 * the framed transport, adds the health and reflection services, and shuts down gracefully. Its interface
 * exposes no gRPC types.
 * INVARIANT: no input can crash the process. At worst, the affected call ends with an error status.
 * INVARIANT: `stop` finishes shortly after its grace period at the latest, whatever clients do.
 */

import { setTimeout as delay } from 'node:timers/promises';
import {
  type ChannelOptions,
  type ConnectionInjector,
  logVerbosity,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  setLogVerbosity,
} from '@grpc/grpc-js';
import { RingkeepError } from '../../common/errors.ts';
import * as limits from '../../common/limits.ts';
import { requireCodeGeneration, services } from '../codecs/index.ts';
import {
  type Address,
  checkListen,
  destroyWhenSilent,
  formatAddress,
  GRPC_PING_TIMEOUT_MS,
  PAIR_SERVICE,
  ROLE_SERVICE,
  SERVER_KEEPALIVE_MS,
  type StreamName,
} from '../dial/index.ts';
import type {
  ClientMessage,
  ServerIdentity,
  ServerMessage,
  Services,
  StreamHandle,
} from '../protocol/index.ts';
import { ServerLoad } from './admission.ts';
import { DEFAULT_LIMITS, type StreamLimits } from './bounds.ts';
import type { ServerContext } from './context.ts';
import { SHARE_PERIOD_MS } from './fair-shares.ts';
import { FramedServerCall } from './framed-server-call.ts';
import { type Guard, isMemberConnection } from './guard.ts';
import { relayHttp2 } from './http2-relay.ts';
import { KnownSplits } from './known-splits.ts';
import { hasBoundedBuffers, Port } from './port.ts';
import { serveAttach, serveSubscribe, serveWatch } from './push-streams.ts';
import { readValves, valveOf } from './read-valve.ts';
import { ServerRequestStream } from './request-stream.ts';
import { type Evict, type Slot, type SlotKind, Slots } from './slots.ts';
import { StandardServices } from './standard-services.ts';
import type { Call, Valve } from './streams.ts';
import { UnaryMethods } from './unary.ts';

export interface ServerOptions {
  /** The HOST:PORT to listen on. Port 0 selects a free port. */
  readonly listen: string;
  /** Allows listening on addresses that other machines can reach. */
  readonly insecure: boolean;
  /** Provides TLS and access control. If absent, the server uses plain text and admits every caller. */
  readonly guard?: Guard | undefined;
  readonly identity: () => ServerIdentity;
  readonly services: Services;
  readonly limits?: Partial<StreamLimits>;
}

/** The server's statistics for metrics. */
export interface ServerStats {
  /** The number of long-lived streams, including those of nodes and routers. */
  readonly streams: number;
  /** The number of streams that count against `clientsMax`, the limit of clients. */
  readonly clients: number;
  readonly clientsMax: number;
  /**
   * The number of open request streams (KeyValue.Session), which `streams` includes. The field is named after
   * its metric.
   */
  readonly sessions: number;
  readonly unary: number;
  /** Unsent reply bytes of all streams and unary calls. */
  readonly replyBytes: number;
}

export interface WireServer {
  /** The HOST:PORT that the server is bound to. */
  readonly address: string;
  /** Sets the status that the gRPC health service reports, which is initially not serving. */
  setServing(serving: boolean): void;
  /**
   * Sets the health that the server reports for `ROLE_SERVICE` and `PAIR_SERVICE`. Until the first call, the server does not know
   * these names.
   */
  setRoleHealth(isSettled: boolean, isPairWritable: boolean): void;
  stats(): ServerStats;
  /**
   * Tells clients if the identity's count of partitions has risen. Call it
   * after each change of the topology, before watchers receive that change.
   */
  announceSplits(): void;
  /**
   * Shuts down gracefully: refuses new streams, asks clients to send no new requests (goaway), waits up to
   * `graceMs` for their requests to be answered, ends every stream and closes the port. Calls
   * `onStreamsEnded` right after ending the streams, and resolves when everything is closed. Idempotent; only
   * the arguments of the first call count.
   */
  stop(graceMs: number, onStreamsEnded?: () => void): Promise<void>;
  /** Closes the port and destroys all connections without notice, as if the process had died. */
  kill(): void;
}

const SERVER_OPTIONS: ChannelOptions = {
  'grpc.max_send_message_length': limits.MESSAGE_BYTES_MAX,
  'grpc.max_receive_message_length': limits.MESSAGE_BYTES_MAX,
  'grpc.max_concurrent_streams': limits.CONNECTION_STREAMS_MAX,
  'grpc.keepalive_time_ms': SERVER_KEEPALIVE_MS,
  'grpc.keepalive_timeout_ms': GRPC_PING_TIMEOUT_MS,
  'grpc.default_compression_algorithm': 0,
};

/**
 * During a graceful shutdown, after clients were asked to send no new requests, their streams must be idle
 * for this long before they are ended, so that requests in transit can arrive.
 */
const GOAWAY_IDLE_MS = 100;
const STOP_POLL_MS = 10;
/** Timeout of each final shutdown step: sending the last messages, and then closing the connections. */
const SHUTDOWN_STEP_MS = 250;

class ListeningServer implements WireServer {
  readonly #context: ServerContext;
  readonly #server: Server;
  readonly #injector: ConnectionInjector;
  readonly #port: Port;
  /**
   * The function that serves each of this server's streaming methods, over gRPC and framed connections alike.
   */
  readonly #streamHandlers: { [Name in StreamName]?: (call: Call<unknown>, valve: Valve) => void } = {};
  readonly #standard: StandardServices;
  readonly #requestStreams = new Set<ServerRequestStream>();
  readonly #pushStreams = new Set<StreamHandle>();
  readonly #slots: Readonly<Record<SlotKind, Slots>>;
  /**
   * The timer that periodically recomputes each connection's fair share of the server (fair-shares.ts). It
   * runs only while some connection has sent requests recently.
   */
  #shareTimer: NodeJS.Timeout | undefined;
  #address: Address = { host: '', port: 0 };
  #stopping: Promise<void> | undefined;

  constructor(options: ServerOptions) {
    const { guard } = options;
    const splits = new KnownSplits(options.identity, (partitions) => {
      for (const stream of this.#requestStreams) stream.sendPartitions(partitions);
    });
    this.#context = {
      limits: { ...DEFAULT_LIMITS, ...options.limits },
      load: new ServerLoad(() => this.#startShareTimer()),
      splits,
      identity: () => splits.identity(),
      takeSlot: (kind, origin, evict) => this.#takeSlot(kind, origin.getPeer(), evict),
      keepProbe: (origin) => this.#port.keepProbe(origin.getPeer()),
      ...(guard && {
        admit: (call, origin, hello) => {
          const authorization = String(origin.metadata?.get('authorization')[0] ?? '');
          return this.#port.admit(origin.getPeer(), { call, hello, authorization });
        },
      }),
    };
    const { streamsMax, unaryMax } = this.#context.limits;
    this.#slots = {
      streams: new Slots('streams', streamsMax),
      calls: new Slots('calls', unaryMax),
      'administrative calls': new Slots('administrative calls', unaryMax),
    };
    this.#server = new Server({ ...SERVER_OPTIONS, interceptors: [readValves] });
    const served = (Object.keys(services) as (keyof Services)[])
      .filter((name) => options.services[name] !== undefined)
      .flatMap((name) => Object.values(services[name]).map(({ path }) => path));
    this.#standard = new StandardServices(this.#server, this.#context, served);
    this.#addServices(guard?.protect(options.services) ?? options.services);
    // `Port` terminates TLS, so gRPC gets decrypted connections and needs no credentials.
    this.#injector = this.#server.createConnectionInjector(ServerCredentials.createInsecure());
    this.#port = new Port({
      helloTimeoutMs: this.#context.limits.helloTimeoutMs,
      connectionsMax: this.#context.limits.connectionsMax,
      guard,
      alpn: 'h2',
      acceptsFrames: (name) => name in this.#streamHandlers,
      onFrames: (name, socket) => {
        const call = new FramedServerCall(name, socket);
        this.#streamHandlers[name]!(call, call);
      },
      onOther: (socket, info) => {
        destroyWhenSilent(socket, 2 * SERVER_KEEPALIVE_MS, true);
        if (hasBoundedBuffers(info)) relayHttp2(socket, this.#injector.injectConnection);
        else this.#injector.injectConnection(socket);
      },
    });
  }

  #startShareTimer(): void {
    this.#shareTimer ??= setInterval(this.#tickShares, SHARE_PERIOD_MS);
  }

  readonly #tickShares = (): void => {
    const { shares, waitingStreams } = this.#context.load;
    shares.tick(performance.now());
    for (const stream of waitingStreams) stream.resume();
    if (!shares.isIdle) return;
    clearInterval(this.#shareTimer);
    this.#shareTimer = undefined;
  };

  get address(): string {
    return formatAddress(this.#address);
  }

  setRoleHealth(isSettled: boolean, isPairWritable: boolean): void {
    this.#standard.setServing(isSettled, ROLE_SERVICE);
    this.#standard.setServing(isPairWritable, PAIR_SERVICE);
  }

  setServing(serving: boolean): void {
    this.#standard.setServing(serving && this.#stopping === undefined);
  }

  announceSplits(): void {
    this.#context.splits.update();
  }

  stats(): ServerStats {
    return {
      streams: this.#slots.streams.size,
      clients: this.#slots.streams.clients,
      clientsMax: this.#context.limits.streamsMax,
      sessions: this.#requestStreams.size,
      unary: this.#unaryCalls,
      replyBytes: this.#context.load.replyBytes,
    };
  }

  get #unaryCalls(): number {
    return this.#slots.calls.size + this.#slots['administrative calls'].size;
  }

  /** @throws RingkeepError ADDRESS_IN_USE, INVALID_ARGUMENT */
  async bind(listen: Address): Promise<void> {
    const port = await this.#port.bind(listen).catch((error: unknown) => {
      this.kill();
      throw error;
    });
    this.#address = { host: listen.host, port };
  }

  stop(graceMs: number, onStreamsEnded?: () => void): Promise<void> {
    this.#stopping ??= this.#stop(graceMs, onStreamsEnded);
    return this.#stopping;
  }

  kill(): void {
    this.#stopping ??= Promise.resolve();
    clearInterval(this.#shareTimer);
    this.#port.close();
    this.#server.forceShutdown();
    this.#port.destroyConnections();
  }

  async #stop(graceMs: number, onStreamsEnded?: () => void): Promise<void> {
    this.#standard.setServing(false);
    const deadline = performance.now() + graceMs;
    for (const stream of this.#requestStreams) stream.goaway();
    // Clients normally disconnect once they have been asked to send no new requests. The remaining streams
    // are ended once all have been idle for GOAWAY_IDLE_MS.
    let idleSince = performance.now();
    while (performance.now() < deadline && this.#requestStreams.size + this.#unaryCalls > 0) {
      const busy = this.#unaryCalls > 0 || [...this.#requestStreams].some((stream) => !stream.idle);
      if (busy) idleSince = performance.now();
      else if (performance.now() - idleSince >= GOAWAY_IDLE_MS) break;
      await delay(STOP_POLL_MS);
    }
    const shutdownError = new RingkeepError('SHUTTING_DOWN', 'the process is stopping', 'unknown');
    for (const stream of [...this.#requestStreams, ...this.#pushStreams]) stream.fail(shutdownError);
    onStreamsEnded?.();
    await waitUntil(() => this.#slots.streams.size === 0, SHUTDOWN_STEP_MS);
    this.#port.close();
    this.#injector.destroy();
    await waitUntil(() => this.#port.connections === 0, SHUTDOWN_STEP_MS);
    this.kill();
    await waitUntil(() => this.#port.connections === 0, SHUTDOWN_STEP_MS);
  }

  /** Counts a stream or unary call against the server's limit on concurrent streams or calls (slots.ts). */
  #takeSlot(kind: SlotKind, peer: string, evict: Evict): Slot {
    if (this.#stopping !== undefined) {
      const retryAfterMs = limits.OVERLOADED_RETRY_AFTER_MS;
      throw new RingkeepError('SHUTTING_DOWN', 'the process is stopping', 'not_applied', { retryAfterMs });
    }
    const isMember = isMemberConnection(this.#port.connectionInfo(peer));
    let endUse: (() => void) | undefined;
    // An evicted stream counts against no limit, so a client that does not read its last messages must not
    // be able to keep it in memory.
    let destroyTimer: NodeJS.Timeout | undefined;
    const { assign, release } = this.#slots[kind].take(isMember ? 'member' : 'unauthenticated', (error) => {
      const { helloTimeoutMs } = this.#context.limits;
      destroyTimer = setTimeout(() => this.#port.destroyConnection(peer), helloTimeoutMs).unref();
      evict(error);
    });
    return {
      assign: (owner) => {
        assign(owner);
        endUse ??= this.#port.use(peer);
      },
      release: () => {
        clearTimeout(destroyTimer);
        endUse?.();
        release();
      },
    };
  }

  #addServices({ keyValue, admin, topology, control, replication }: Services): void {
    const server = this.#server;
    const context = this.#context;
    const unary = new UnaryMethods(context);
    const pushHandler =
      <Handler>(
        serve: (
          call: Call<unknown>,
          context: ServerContext,
          handler: Handler,
          onEnd: () => void,
        ) => StreamHandle,
        handler: Handler,
      ) =>
      (call: Call<unknown>): void => {
        const stream = serve(call, context, handler, () => this.#pushStreams.delete(stream));
        this.#pushStreams.add(stream);
      };
    if (keyValue) {
      const session = (call: Call<ServerMessage>, valve: Valve): void => {
        const stream = new ServerRequestStream(call, valve, context, keyValue, () =>
          this.#requestStreams.delete(stream),
        );
        this.#requestStreams.add(stream);
      };
      this.#streamHandlers.session = session;
      server.addService(services.keyValue, {
        ...unary.keyValue(keyValue),
        Session: (call: ServerDuplexStream<ClientMessage, ServerMessage>) => session(call, valveOf(call)),
      });
    }
    if (admin) server.addService(services.admin, unary.admin(admin));
    if (topology) {
      const Watch = pushHandler(serveWatch, topology);
      this.#streamHandlers.watch = Watch;
      server.addService(services.topology, { Watch });
    }
    if (control) {
      const Attach = pushHandler(serveAttach, control);
      this.#streamHandlers.attach = Attach;
      server.addService(services.control, { Attach });
    }
    if (replication) {
      const Subscribe = pushHandler(serveSubscribe, replication);
      this.#streamHandlers.subscribe = Subscribe;
      server.addService(services.replication, { Subscribe });
    }
  }
}

/** Waits until `condition` holds, for at most `ms` milliseconds. */
async function waitUntil(condition: () => boolean, ms: number): Promise<void> {
  const deadline = performance.now() + ms;
  while (!condition() && performance.now() < deadline) await delay(STOP_POLL_MS);
}

/**
 * Creates a server that listens and serves until `stop` is called.
 * @throws RingkeepError INVALID_ARGUMENT, INSECURE_LISTEN, ADDRESS_IN_USE
 */
export async function createServer(options: ServerOptions): Promise<WireServer> {
  requireCodeGeneration();
  const listen = checkListen(options.listen, options.insecure);
  // Silences grpc-js, which would otherwise write to stderr, where every line must be a Ringkeep log entry.
  setLogVerbosity(logVerbosity.NONE);
  const server = new ListeningServer(options);
  await server.bind(listen);
  return server;
}
