/**
 * The client's end of gRPC: channels with the options that the design rests on, their statuses as errors, and single calls.
 * It knows nothing of streams and handshakes; connections.ts does.
 * INVARIANT: whoever gets a channel closes it; a client that is dropped without `close()` leaks its connection.
 */
import type { Socket } from 'node:net';
import { connect } from 'node:tls';
import {
  CallCredentials,
  ChannelCredentials,
  type ChannelOptions,
  Client,
  status as Status,
  type StatusObject,
} from '@grpc/grpc-js';
import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import {
  CLIENT_WINDOW_BYTES,
  HELLO_TIMEOUT_MS,
  KEEPALIVE_MS,
  KEEPALIVE_TIMEOUT_MS,
  MESSAGE_BYTES_MAX,
  RECONNECT_MS_MAX,
  RECONNECT_MS_MIN,
} from '../../common/limits.ts';
import { failureCodec, type Method } from '../codecs/index.ts';
import { fromFailure } from '../protocol/index.ts';
import { formatAddress, parseAddress } from './address.ts';
import { CloseAwareCredentials } from './close-aware-credentials.ts';
import type { Route } from './route.ts';
import { handshakeFailure, tlsConnectOptions } from './tls.ts';

/** Name of the trailer that carries an encoded Failure. */
export const FAILURE_TRAILER = 'ringkeep-failure-bin';

const CHANNEL_OPTIONS: ChannelOptions = {
  // The one retry loop is the client's.
  'grpc.enable_retries': 0,
  'grpc.initial_reconnect_backoff_ms': RECONNECT_MS_MIN,
  'grpc.max_reconnect_backoff_ms': RECONNECT_MS_MAX,
  'grpc.dns_min_time_between_resolutions_ms': 1_000,
  'grpc.enable_http_proxy': 0,
  'grpc.max_send_message_length': MESSAGE_BYTES_MAX,
  'grpc.max_receive_message_length': MESSAGE_BYTES_MAX,
  // A stopped process shows only by a missing pong. grpc-js gives up at the first timeout, so the timeout itself is
  // two intervals long: a single late pong is an event-loop stall, here or there.
  'grpc.keepalive_time_ms': KEEPALIVE_MS,
  'grpc.keepalive_timeout_ms': KEEPALIVE_TIMEOUT_MS,
  'grpc.keepalive_permit_without_calls': 1,
  'grpc-node.flow_control_window': CLIENT_WINDOW_BYTES,
  'grpc.default_compression_algorithm': 0,
  // One TCP connection per channel: windows, back-off and pings are not shared with strangers.
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_channelz': 0,
  'grpc.service_config_disable_resolution': 1,
};

const CODES: Partial<Record<Status, ErrorCode>> = {
  [Status.INVALID_ARGUMENT]: 'INVALID_ARGUMENT',
  [Status.DEADLINE_EXCEEDED]: 'DEADLINE_EXCEEDED',
  // Ours carry a Failure; a bare one comes from the transport's own limits.
  [Status.RESOURCE_EXHAUSTED]: 'MESSAGE_TOO_LARGE',
  // The other side does not know the method: not a Ringkeep of this protocol.
  [Status.UNIMPLEMENTED]: 'VERSION_MISMATCH',
};

/**
 * Converts a gRPC status that is not OK. The Failure in its trailer counts, if there is one; everything that the
 * transport itself can say is UNAVAILABLE, with the outcome `unknown`.
 */
export function fromStatus(status: StatusObject): RingkeepError {
  const trailer = status.metadata?.get(FAILURE_TRAILER)[0];
  if (Buffer.isBuffer(trailer)) {
    try {
      return fromFailure(failureCodec.deserialize(trailer));
    } catch (cause) {
      return new RingkeepError('UNAVAILABLE', 'the reply cannot be read', 'unknown', { cause });
    }
  }
  const code = CODES[status.code] ?? 'UNAVAILABLE';
  return new RingkeepError(code, `${Status[status.code]}: ${status.details}`, 'unknown');
}

/** What a channel does with its connections. TLS is made here as frames have it: grpc-js would tell of a failed handshake only in words. */
class RouteCredentials extends ChannelCredentials {
  /** What has ended the last handshake, unless that was the network. */
  failure: RingkeepError | null = null;
  readonly #route: Route;

  constructor(route: Route) {
    super();
    this.#route = route;
  }

  _isSecure(): boolean {
    return this.#route.credentials !== null;
  }

  _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  _createSecureConnector(): ReturnType<ChannelCredentials['_createSecureConnector']> {
    return {
      waitForReady: async () => {},
      connect: async (plain) => ({ socket: await this.#secure(plain), secure: this._isSecure() }),
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy: () => {},
    };
  }

  #secure(plain: Socket): Socket | Promise<Socket> {
    const { address, credentials, expected } = this.#route;
    if (credentials === null) return plain;
    return new Promise((resolve, reject) => {
      const options = { ...tlsConnectOptions(address, credentials, expected), ALPNProtocols: ['h2'] };
      const socket = connect({ ...options, socket: plain }, () => resolve(socket.setTimeout(0)));
      socket.setTimeout(HELLO_TIMEOUT_MS, () => socket.destroy(new Error('no answer to the handshake')));
      socket.on('error', (error) => {
        if (!socket.authorized) this.failure = handshakeFailure(address, error);
        reject(error);
      });
    });
  }
}

/** One connection to one address, which opens with the first call. Cancel its calls before closing it. */
export class Channel extends Client {
  readonly #credentials: RouteCredentials;

  /** @throws RingkeepError INVALID_ARGUMENT for a malformed address */
  constructor(route: Route) {
    const credentials = new RouteCredentials(route);
    super(
      `dns:${formatAddress(parseAddress(route.address))}`,
      new CloseAwareCredentials(credentials),
      CHANNEL_OPTIONS,
    );
    this.#credentials = credentials;
  }

  /** Converts the status of one of its calls. */
  errorOf(status: StatusObject): RingkeepError {
    return this.#credentials.failure ?? fromStatus(status);
  }
}

/** Makes one call on a channel of its own. Rejects with RingkeepError; without a reply the outcome is `unknown`. */
export async function callOnce<Request, Response>(
  route: Route,
  { path, requestSerialize, responseDeserialize }: Method<Request, Response>,
  request: Request,
  timeoutMs: number,
): Promise<Response> {
  const channel = new Channel(route);
  const options = { deadline: Date.now() + timeoutMs };
  return new Promise<Response>((resolve, reject) => {
    channel.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      options,
      (error, reply) => {
        if (error !== null) reject(channel.errorOf(error));
        else if (reply === undefined) reject(new RingkeepError('UNAVAILABLE', 'no reply', 'unknown'));
        else resolve(reply);
      },
    );
  }).finally(() => channel.close());
}
