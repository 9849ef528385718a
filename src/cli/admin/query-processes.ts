/**
 * Queries the processes of a cluster for the data that commands show: the status of each node and router, the
 * replica moves, the salted keys and the transactions. A process that does not answer leaves a gap in the result
 * instead of causing an error.
 */

import { healthSourcesOf, statusRank } from '../../admin/model/index.ts';
import {
  type MovesSummary,
  summarizeMoves,
  type TransactionFigures,
  toHotFigures,
  toTransactionFigures,
} from '../../admin/reports/index.ts';
import { awaitEtcdCheck } from '../../admin/survey/index.ts';
import type { SaltedKeyFigures } from '../../client/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { NODE_STATUS_TIMEOUT_MS, ROUTER_STATUS_TIMEOUT_MS } from '../../common/limits.ts';
import type { NodeRecord } from '../../common/topology.ts';
import type { StorageStats } from '../../disk/storage-stats.ts';
import type { RouterStats } from '../../router/index.ts';
import {
  type Connector,
  makeHello,
  type StatusReply,
  type TransactionsCall,
} from '../../wire/protocol/index.ts';
import {
  type ClusterOptions,
  callCluster,
  pinToAddress,
  resolveCluster,
  statsFromStatus,
  statusAt,
} from '../shared/index.ts';
import { isRouterStatus, mergeRouterStatus, type RouterSummary, routersIn } from './format-routers.ts';
import { requestMoves } from './moves.ts';
import { type StatusSummary, storageIn, summarizeStatus } from './status-summary.ts';

/** The storage stats that nodes reported, by node id. */
export type StorageByNode = ReadonlyMap<string, StorageStats>;

/**
 * Requests the status of every live node and returns the result of `extract` for each, by node id. Nodes that
 * do not reply in time are omitted. Never rejects.
 */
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
      // Ignore the failure: the router's data about the node is still shown, and the node's own stats appear
      // as unknown.
    }
  };
  await Promise.all(nodes.filter(({ alive }) => alive).map(query));
  return answers;
}

/** Requests the storage stats of every live node. Nodes that do not reply in time are omitted. */
export function queryStorage(
  nodes: Parameters<typeof queryNodes>[0],
  timeoutMs: number,
  connector?: Connector,
): Promise<StorageByNode> {
  return queryNodes(nodes, Math.min(timeoutMs, NODE_STATUS_TIMEOUT_MS), storageIn, connector);
}

/** Queries each router, and merges its own status into its summary if it replies in time. Never rejects. */
export function queryRouters(
  routers: readonly RouterSummary[],
  timeoutMs: number,
  connector?: Connector,
): Promise<RouterSummary[]> {
  const query = async (router: RouterSummary): Promise<RouterSummary> => {
    if (router.answers || router.clientAddress === '') return router;
    const status = await statusAt(
      router.clientAddress,
      Math.min(timeoutMs, ROUTER_STATUS_TIMEOUT_MS),
      connector,
    ).catch(() => null);
    if (status === null || !isRouterStatus(status)) return router;
    const { id = router.id } = statsFromStatus<RouterStats>(status);
    // A router with a null pid was inferred from the reply of an older build, and its address stands in for
    // its id, so adopt the id that it reports. For any other router, a different id means that another router
    // now uses the address, and the reply is ignored.
    return id === router.id || router.pid === null ? mergeRouterStatus({ ...router, id }, status) : router;
  };
  return Promise.all(routers.map(query));
}

/** The status of a cluster, with the replies from which it was built. */
export interface StatusSurvey {
  /** The command's flags, pinned to the address that sent `reply`. */
  readonly flags: ClusterOptions;
  readonly reply: StatusReply;
  /** The nodes' own replies, by node id. */
  readonly replies: ReadonlyMap<string, StatusReply>;
  readonly status: StatusSummary;
}

/** Requests the status of the cluster and of each process. Rejects with RingkeepError if the cluster gives none. */
export async function surveyStatus(givenFlags: ClusterOptions): Promise<StatusSurvey> {
  const { connector } = resolveCluster(givenFlags);
  const [address, firstReply] = await callCluster(
    givenFlags,
    async (at, ms) => [at, await statusAt(at, ms, connector)] as const,
    ([, reply]) => statusRank(reply),
  );
  // Send further requests only to the address that replied, so that addresses that failed do not cause more
  // delays.
  const flags = pinToAddress(givenFlags, address);
  const reply = await awaitEtcdCheck(firstReply, () =>
    statusAt(address, Math.min(flags.timeout, ROUTER_STATUS_TIMEOUT_MS), connector),
  );
  const neededForHealth = new Set(healthSourcesOf(reply).nodes.map(({ id }) => id));
  const records = (reply.topology?.nodes ?? []).map((node) => ({
    ...node,
    alive: node.alive || neededForHealth.has(node.id),
  }));
  const [replies, routers] = await Promise.all([
    queryNodes(records, Math.min(flags.timeout, NODE_STATUS_TIMEOUT_MS), (nodeReply) => nodeReply, connector),
    queryRouters(routersIn(reply, address), flags.timeout, connector),
  ]);
  return { flags, reply, replies, status: summarizeStatus(reply, { nodes: replies, routers }) };
}

/**
 * Fetches the summary of replica moves. Returns null if the request fails, for example because the cluster
 * URL points to a node or an older router, or the cluster is not formed.
 */
export async function fetchMoves(flags: ClusterOptions): Promise<MovesSummary | null> {
  try {
    return summarizeMoves(await requestMoves(flags, { order: 'MOVES_TELL' }));
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    return null;
  }
}

/** Fetches the salted keys. Returns an empty list if the cluster has none or does not report them. */
export async function fetchSalts(flags: ClusterOptions): Promise<readonly SaltedKeyFigures[]> {
  try {
    const hello = makeHello({ role: 'client' });
    const reply = await callCluster(flags, (address, ms, connector) =>
      connector.hot(address, hello, { limit: 1 }, ms),
    );
    return toHotFigures(reply).salts;
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    return [];
  }
}

/** Requests the report on transactions from a router. Rejects with RingkeepError. */
export async function requestTransactions(
  flags: ClusterOptions,
  call: TransactionsCall,
): Promise<TransactionFigures> {
  const reply = await callCluster(flags, (address, ms, connector) =>
    connector.transactions(address, makeHello({ role: 'client' }), call, ms),
  );
  return toTransactionFigures(reply);
}

/** Fetches the report on transactions with `limit` conflict keys. Returns null if the cluster does not report it. */
export async function fetchTransactions(
  flags: ClusterOptions,
  limit: number,
): Promise<TransactionFigures | null> {
  try {
    return await requestTransactions(flags, { limit });
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    return null;
  }
}
