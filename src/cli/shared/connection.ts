/** How a command reaches its cluster: by a client that is always closed, or by the calls of administration. */
import { type ConnectOptions, connect, type Keyspace, type RingkeepClient } from '../../client/index.ts';
import { assert, RingkeepError } from '../../common/errors.ts';
import { maskUrl } from '../../common/secrets.ts';
import { formatAddress, grpcConnector, parseClusterUrl } from '../../wire/dial/index.ts';
import {
  type Connector,
  makeHello,
  messageWithoutCode,
  type StatusReply,
} from '../../wire/protocol/index.ts';
import { type ClusterEndpoint, resolveCluster } from './endpoint.ts';
import type { ClusterOptions, KeyspaceFlags } from './options.ts';

/** A cluster that cannot be reached at all is reported after this, though a request may take longer. */
export const FIRST_REPLY_TIMEOUT_MS = 3_000;

/**
 * Returns how long to wait for the first answer of a cluster, in ms. A sign-in with a password gets the whole `--timeout`, because a
 * busy server may need seconds to hash it.
 */
function firstReplyTimeoutMs({ timeout }: ClusterOptions, { access }: ClusterEndpoint): number {
  return access.password === undefined ? Math.min(timeout, FIRST_REPLY_TIMEOUT_MS) : timeout;
}

/** Returns what was met at the address itself: the innermost error, without codes in front. */
function reasonOf(error: RingkeepError): string {
  let innermost = error;
  while (innermost.cause instanceof RingkeepError) innermost = innermost.cause;
  return messageWithoutCode(innermost)
    .replace(/^UNAVAILABLE: /, '')
    .replace(/No connection established\. Last error: (Error: )?/, '')
    .replace(/[\s.]*(Resolution note:)?\s*$/, '');
}

/**
 * Returns the error of a cluster that cannot be reached: what is wrong there, such as a name that is not found, a refused
 * connection or a node in the place of a router, and what to do. Other errors are returned as they are.
 */
export function unreachableError(url: string, error: RingkeepError): RingkeepError {
  if (error.code !== 'UNAVAILABLE' && error.code !== 'DEADLINE_EXCEEDED') return error;
  const text = `no cluster answers at ${maskUrl(url)}: ${reasonOf(error)}; start one with \`ringkeep up\`, or name it with --url`;
  return new RingkeepError('UNAVAILABLE', text, 'not_applied', { cause: error });
}

const ADVICE: Partial<Record<string, string>> = {
  UNAUTHENTICATED: 'log in with `ringkeep login`',
  TLS_FAILED: 'check --url and --tls-ca',
};

/** As `unreachable`; says too what helps against a refusal, and which context has led there. */
export function connectionError({ url, context }: ClusterEndpoint, original: RingkeepError): RingkeepError {
  const error = unreachableError(url, original);
  const advice = ADVICE[error.code];
  if (advice === undefined && (error === original || context === undefined)) return error;
  const text = `${messageWithoutCode(error)}${advice ? `; ${advice}` : ''}${context ? ` (context ${context})` : ''}`;
  return new RingkeepError(error.code, text, error.outcome, { cause: original });
}

/**
 * Runs `use` with a connected client and closes it afterwards. `use` waits for every operation that it starts.
 * @throws RingkeepError UNAVAILABLE when the cluster cannot be reached, and what `use` throws
 */
export async function withClient<T>(
  options: ClusterOptions,
  use: (client: RingkeepClient) => Promise<T>,
  more: Partial<ConnectOptions> = {},
): Promise<T> {
  const endpoint = resolveCluster(options);
  const client = connect(endpoint.url, { requestTimeoutMs: options.timeout, ...endpoint.access, ...more });
  try {
    await client.ready({ timeoutMs: firstReplyTimeoutMs(options, endpoint) });
  } catch (error) {
    client.destroy();
    throw error instanceof RingkeepError ? connectionError(endpoint, error) : error;
  }
  try {
    const result = await use(client);
    // Most commands have exited by then, which ends the connection at no cost; closing it is a tenth of their time.
    setImmediate(() => client.close());
    return result;
  } catch (error) {
    client.destroy();
    throw error;
  }
}

/** The operations that the default keyspace and named ones share. */
export type KeyOperations = Pick<Keyspace, keyof Keyspace & keyof RingkeepClient>;

/** As `withClient`, in the keyspace that the command names. */
export function inKeyspace<T>(
  flags: KeyspaceFlags,
  use: (keys: KeyOperations, client: RingkeepClient) => Promise<T>,
  more?: Partial<ConnectOptions>,
): Promise<T> {
  const { keyspace } = flags;
  return withClient(
    flags,
    (client) => use(keyspace === '' ? client : client.keyspace(keyspace), client),
    more,
  );
}

/** Asks one address for the cluster's status. Rejects with RingkeepError. */
export function statusAt(
  address: string,
  timeoutMs: number,
  connector = grpcConnector,
): Promise<StatusReply> {
  return connector.adminStatus(address, makeHello({ role: 'client' }), timeoutMs);
}

/** Asks the cluster's addresses, one after the other, until one answers. Rejects with the last RingkeepError. */
export async function callCluster<T>(
  options: ClusterOptions,
  call: (address: string, timeoutMs: number, connector: Connector) => Promise<T>,
): Promise<T> {
  const endpoint = resolveCluster(options);
  const timeoutMs = firstReplyTimeoutMs(options, endpoint);
  let failure: unknown;
  for (const address of parseClusterUrl(endpoint.url).map(formatAddress)) {
    try {
      return await call(address, timeoutMs, endpoint.connector);
    } catch (error) {
      failure = error;
      // The others would say the same, or hide it by their silence.
      if (error instanceof RingkeepError && /^(UNAUTHENTICATED|PERMISSION_DENIED)$/.test(error.code)) break;
    }
  }
  assert(failure !== undefined, 'a cluster URL has an address');
  throw failure instanceof RingkeepError ? connectionError(endpoint, failure) : failure;
}

/** Asks the cluster's addresses, one after the other, for its status. Rejects with the last RingkeepError. */
export function clusterStatus(options: ClusterOptions): Promise<StatusReply> {
  return callCluster(options, statusAt);
}

/** Returns the figures in a status. Any may be missing: the process may be of another kind, or older. */
export function statsFromStatus<Stats>({ json }: StatusReply): Partial<Stats> {
  return json === '' ? {} : JSON.parse(json);
}
