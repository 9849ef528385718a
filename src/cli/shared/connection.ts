/** How a command reaches its cluster: by a client that is always closed, or by the calls of administration. */
import { type ConnectOptions, connect, type Keyspace, type RingkeepClient } from '../../client/index.ts';
import { assert, RingkeepError } from '../../common/errors.ts';
import { formatAddress, grpcConnector, parseClusterUrl } from '../../wire/dial/index.ts';
import { describe, makeHello, type StatusReply } from '../../wire/protocol/index.ts';
import type { ClusterOptions, KeyspaceFlags } from './options.ts';

/** A cluster that cannot be reached at all is reported after this, though a request may take longer. */
export const REACH_MS = 3_000;

/** Returns what was met at the address itself: the innermost error, without codes in front. */
function reasonOf(error: RingkeepError): string {
  let innermost = error;
  while (innermost.cause instanceof RingkeepError) innermost = innermost.cause;
  return describe(innermost)
    .replace(/^UNAVAILABLE: /, '')
    .replace(/No connection established\. Last error: (Error: )?/, '')
    .replace(/[\s.]*(Resolution note:)?\s*$/, '');
}

/**
 * Returns the error of a cluster that cannot be reached: what is wrong there, such as a name that is not found, a refused
 * connection or a node in the place of a router, and what to do. Other errors are returned as they are.
 */
export function unreachable(url: string, error: RingkeepError): RingkeepError {
  if (error.code !== 'UNAVAILABLE' && error.code !== 'DEADLINE_EXCEEDED') return error;
  const text = `no cluster answers at ${url}: ${reasonOf(error)}; start one with \`ringkeep up\`, or name it with --url`;
  return new RingkeepError('UNAVAILABLE', text, 'not_applied', { cause: error });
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
  const client = connect(options.url, { requestTimeoutMs: options.timeout, ...more });
  try {
    await client.ready({ timeoutMs: Math.min(options.timeout, REACH_MS) });
  } catch (error) {
    client.destroy();
    throw error instanceof RingkeepError ? unreachable(options.url, error) : error;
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
export function statusAt(address: string, timeoutMs: number): Promise<StatusReply> {
  return grpcConnector.adminStatus(address, makeHello({ role: 'client' }), timeoutMs);
}

/** Asks the cluster's addresses, one after the other, until one answers. Rejects with the last RingkeepError. */
export async function atCluster<T>(
  options: ClusterOptions,
  ask: (address: string, timeoutMs: number) => Promise<T>,
): Promise<T> {
  const timeoutMs = Math.min(options.timeout, REACH_MS);
  let failure: unknown;
  for (const address of parseClusterUrl(options.url).map(formatAddress)) {
    try {
      return await ask(address, timeoutMs);
    } catch (error) {
      failure = error;
    }
  }
  assert(failure !== undefined, 'a cluster URL has an address');
  throw failure instanceof RingkeepError ? unreachable(options.url, failure) : failure;
}

/** Asks the cluster's addresses, one after the other, for its status. Rejects with the last RingkeepError. */
export function clusterStatus(options: ClusterOptions): Promise<StatusReply> {
  return atCluster(options, statusAt);
}

/** Returns the figures in a status. Any may be missing: the process may be of another kind, or older. */
export function figuresIn<Figures>({ json }: StatusReply): Partial<Figures> {
  return json === '' ? {} : JSON.parse(json);
}
