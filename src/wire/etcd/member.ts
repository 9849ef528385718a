/** The connection to one member of etcd, and what its answers mean. Which member is asked is for client.ts to say. */
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import {
  ChannelCredentials,
  type ChannelOptions,
  Client,
  Metadata,
  status as Status,
  type StatusObject,
} from '@grpc/grpc-js';
import { RingkeepError } from '../../common/errors.ts';
import { CloseAwareCredentials, parseAddress } from '../dial/index.ts';
import { etcdMethod, type MethodName } from './methods.ts';

/** PEM. Without `ca` the system's authorities count. */
export interface EtcdTls {
  readonly ca?: Buffer;
  readonly cert?: Buffer;
  readonly key?: Buffer;
}

// No pings: etcd ends a connection that sends one more often than every five seconds. Every call has a deadline instead.
const CHANNEL_OPTIONS: ChannelOptions = {
  'grpc.enable_retries': 0,
  'grpc.enable_http_proxy': 0,
  'grpc.max_receive_message_length': 64 * 1024 * 1024,
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_channelz': 0,
  'grpc.service_config_disable_resolution': 1,
};

/** etcd has understood the request, and says no. */
const REFUSALS: ReadonlySet<Status> = new Set([
  Status.INVALID_ARGUMENT,
  Status.FAILED_PRECONDITION,
  Status.PERMISSION_DENIED,
  Status.UNAUTHENTICATED,
  Status.NOT_FOUND,
]);

/** Returns INVALID_ARGUMENT for a refusal, DISK_FULL, or UNAVAILABLE with an unknown outcome. */
function errorOf(address: string, { code, details }: StatusObject): RingkeepError {
  const message = details
    .replace(/^etcdserver: |^No connection established\. Last error: (Error: )?/, '')
    .replace(/[\s.]*(Resolution note:)?\s*$/, '');
  // A member that is still a learner says no to everything; another one answers.
  if (REFUSALS.has(code) && !message.includes('learner'))
    return new RingkeepError('INVALID_ARGUMENT', `etcd at ${address} refuses: ${message}`);
  if (message.includes('database space exceeded')) {
    const text = `etcd at ${address} is full: compact and defragment it, then run \`etcdctl alarm disarm\``;
    return new RingkeepError('DISK_FULL', text, 'unknown');
  }
  const reason = code === Status.DEADLINE_EXCEEDED ? 'no answer in time' : message;
  return new RingkeepError('UNAVAILABLE', `etcd at ${address}: ${reason}`, 'unknown');
}

function metadataOf(token: string): Metadata {
  const metadata = new Metadata();
  // A member that has lost its leader says so at once.
  metadata.set('hasleader', 'true');
  if (token !== '') metadata.set('token', token);
  return metadata;
}

function secureChannel(address: string, { ca, key, cert }: EtcdTls): Client {
  const { host } = parseAddress(address);
  const credentials = ChannelCredentials.createSsl(ca, key, cert, {
    checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
  });
  // grpc-js would send a number as the server's name, which TLS forbids and Node complains of.
  const name = isIP(host) === 0 ? {} : { 'grpc.ssl_target_name_override': 'etcd.invalid' };
  return new Client(`dns:${address}`, new CloseAwareCredentials(credentials), {
    ...CHANNEL_OPTIONS,
    ...name,
  });
}

/** One channel. After a failure it is closed for a new one, which knows no back-off, no old address and no old certificate. */
export class Member {
  readonly address: string;
  readonly #channel: Client;
  readonly #calls = new Set<{ cancel(): void }>();

  /** @throws RingkeepError INVALID_ARGUMENT for certificates that are none */
  constructor(address: string, tls: EtcdTls | null) {
    this.address = address;
    try {
      this.#channel = tls
        ? secureChannel(address, tls)
        : new Client(
            `dns:${address}`,
            new CloseAwareCredentials(ChannelCredentials.createInsecure()),
            CHANNEL_OPTIONS,
          );
    } catch (cause) {
      const text = `the certificates for etcd cannot be used: ${(cause as Error).message}`;
      throw new RingkeepError('INVALID_ARGUMENT', text, 'not_applied', { cause });
    }
  }

  /** One request and its answer; also of a lease's stream, which ends after it. Rejects with RingkeepError. */
  call<Response>(name: MethodName, request: object, token: string, deadline: number): Promise<Response> {
    return new Promise((resolve, reject) => {
      const method = etcdMethod<Response>(name);
      const call = this.#channel.makeUnaryRequest(
        ...method,
        request,
        metadataOf(token),
        { deadline },
        (error, response) => {
          this.#calls.delete(call);
          if (error === null) resolve(response!);
          else reject(errorOf(this.address, error));
        },
      );
      this.#calls.add(call);
    });
  }

  /** Opens a watch: `onNews` when it stands and for everything that it tells, `onEnd` once. Returns what ends it. */
  watch(request: object, token: string, onEvent: () => void, onEnd: () => void): () => void {
    const call = this.#channel.makeBidiStreamRequest(
      ...etcdMethod<{ canceled: boolean }>('watch'),
      metadataOf(token),
    );
    this.#calls.add(call);
    // A watch that etcd gives up leaves its stream open.
    call.on('data', ({ canceled }) => (canceled ? call.cancel() : onEvent()));
    // Told again as 'status'; without a listener it would be thrown.
    call.on('error', () => {});
    call.on('status', () => {
      this.#calls.delete(call);
      onEnd();
    });
    call.write(request);
    return () => call.cancel();
  }

  /** Ends all calls. Idempotent. */
  close(): void {
    for (const call of this.#calls) call.cancel();
    this.#channel.close();
  }
}
