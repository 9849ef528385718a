/**
 * Queries the processes of a cluster for what commands show: the status of each node and router, the moves
 * and the salted keys. A process that does not answer leaves a gap in the result instead of causing an error.
 */
import type { SaltedKeyFigures } from '../../client/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { NodeRecord } from '../../common/topology.ts';
import type { StorageStats } from '../../node/store/index.ts';
import type { RouterStats } from '../../router/index.ts';
import { type Connector, makeHello, type StatusReply, toHotFigures } from '../../wire/protocol/index.ts';
import { type ClusterOptions, callCluster, statsFromStatus, statusAt } from '../shared/index.ts';
import { type MovesSummary, summarizeMoves } from './format-moves.ts';
import { isRouterStatus, mergeOwnStatus, type RouterSummary } from './format-routers.ts';
import { requestMoves } from './moves.ts';
import { storageIn } from './status-summary.ts';

/** A node is asked for its figures for no longer than this. */
export const NODE_TIMEOUT_MS = 1_000;
/** A router that is asked waits a second for a controller that hangs. */
export const ROUTER_TIMEOUT_MS = 2_000;

/** What nodes say of their storage, by id. */
export type StorageByNode = ReadonlyMap<string, StorageStats>;

/** Asks every node that is alive for its status, and `takes` something of it; one that does not answer in time is left out. Never rejects. */
export async function queryNodes<T>(
  nodes: readonly Pick<NodeRecord, 'id' | 'clientAddress' | 'alive'>[],
  timeoutMs: number,
  extract: (status: StatusReply) => T | null,
  connector?: Connector,
): Promise<ReadonlyMap<string, T>> {
  const answers = new Map<string, T>();
  const query = async ({ id, clientAddress }: Pick<NodeRecord, 'id' | 'clientAddress'>): Promise<void> => {
    try {
      const answer = extract(await statusAt(clientAddress, timeoutMs, connector));
      if (answer !== null) answers.set(id, answer);
    } catch {
      // The router knows the rest; what only the node can tell is shown as not known.
    }
  };
  await Promise.all(nodes.filter(({ alive }) => alive).map(query));
  return answers;
}

/** The same for the figures of their storage. */
export function queryStorage(
  nodes: Parameters<typeof queryNodes>[0],
  timeoutMs: number,
  connector?: Connector,
): Promise<StorageByNode> {
  return queryNodes(nodes, Math.min(timeoutMs, NODE_TIMEOUT_MS), storageIn, connector);
}

/** Returns the routers, each with its own word if it answers in time. Never rejects. */
export function queryRouters(
  routers: readonly RouterSummary[],
  timeoutMs: number,
  connector?: Connector,
): Promise<RouterSummary[]> {
  const query = async (router: RouterSummary): Promise<RouterSummary> => {
    if (router.answers || router.clientAddress === '') return router;
    const status = await statusAt(
      router.clientAddress,
      Math.min(timeoutMs, ROUTER_TIMEOUT_MS),
      connector,
    ).catch(() => null);
    if (status === null || !isRouterStatus(status)) return router;
    const { id = router.id } = statsFromStatus<RouterStats>(status);
    // One whose name was not known goes by its address until now. Else another router may have taken its place.
    return id === router.id || router.pid === null ? mergeOwnStatus({ ...router, id }, status) : router;
  };
  return Promise.all(routers.map(query));
}

/** How the moves stand; null: a node was asked, a router of an earlier version, or the cluster is not formed. */
export async function fetchMoves(flags: ClusterOptions): Promise<MovesSummary | null> {
  try {
    return summarizeMoves(await requestMoves(flags, { order: 'MOVES_TELL' }));
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    return null;
  }
}

/** Asks for the salted keys; none of a cluster that does not know of any, or does not say. */
export async function fetchSalts(flags: ClusterOptions): Promise<readonly SaltedKeyFigures[]> {
  try {
    const hello = makeHello({ role: 'client' });
    const reply = await callCluster(flags, (address, ms, connector) => connector.hot(address, hello, 1, ms));
    return toHotFigures(reply).salts;
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    return [];
  }
}
