/**
 * Collects the state of a running cluster for planning an upgrade. It queries routers and nodes of any
 * version, and makes no decisions. Nodes are queried twice, because under load a follower always lags
 * slightly behind its leader. A follower's commit index in the second query is compared with its partition's
 * highest commit index in the first.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { explainNoController } from '../../admin/model/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { ROUTER_STATUS_TIMEOUT_MS } from '../../common/limits.ts';
import type { Topology } from '../../common/topology.ts';
import type { RouterStats } from '../../router/index.ts';
import { formatAddress, parseClusterUrl } from '../../wire/dial/index.ts';
import type { StatusReply } from '../../wire/protocol/index.ts';
import { isRouterStatus, lacksController, routersIn } from '../admin/format-routers.ts';
import { requestMoves } from '../admin/moves.ts';
import { queryNodes, queryRouters } from '../admin/query-processes.ts';
import { type NodeStatusFields, unavailableIn } from '../admin/status-summary.ts';
import {
  type ClusterEndpoint,
  type ClusterOptions,
  connectionError,
  invalidArgument,
  pinToAddress,
  resolveCluster,
  statsFromStatus,
  statusAt,
} from '../shared/index.ts';
import type { ClusterSurvey, NodeSelfReport } from './blockers.ts';

/**
 * The delay between the two rounds of status requests to the nodes. A follower counts as caught up if, in the
 * second round, it has the entries that were committed by the first.
 */
const CATCH_UP_MS = 500;

/** The results of querying the status at every address in the cluster URL. */
interface UrlReplies {
  /**
   * The reply on which the upgrade plan is based: from a router that knows a controller or, if none does,
   * from the first router that replied.
   */
  readonly best: { readonly address: string; readonly status: StatusReply };
  readonly routers: readonly UrlReplies['best'][];
  readonly unresponsiveAddresses: readonly string[];
}

async function queryUrl(endpoint: ClusterEndpoint, timeoutMs: number): Promise<UrlReplies> {
  const { url, connector } = endpoint;
  const addresses = parseClusterUrl(url).map(formatAddress);
  const answers = await Promise.all(
    addresses.map((address) =>
      statusAt(address, timeoutMs, connector).catch((error: RingkeepError) => error),
    ),
  );
  const routers = answers.flatMap((status, at) =>
    status instanceof Error || !isRouterStatus(status) ? [] : { address: addresses[at]!, status },
  );
  const best = routers.find(({ status }) => !lacksController(status)) ?? routers[0];
  const unresponsiveAddresses = addresses.filter((_, at) => answers[at] instanceof Error);
  if (best !== undefined) return { best, routers, unresponsiveAddresses };
  const failure = answers.find((answer) => answer instanceof Error);
  throw failure === undefined
    ? invalidArgument(`${url} names only nodes: name the routers`)
    : connectionError(endpoint, failure);
}

function parseSelfReport(status: StatusReply): NodeSelfReport {
  const {
    version = null,
    protocol = null,
    controllerAttached = true,
  } = statsFromStatus<NodeStatusFields>(status);
  const { id = '', draining = false, diskFull = false } = status.nodes[0] ?? {};
  return { id, version, protocol, controllerAttached, draining, diskFull, replicas: status.replicas };
}

/**
 * Queries all nodes, including those that the topology records as down, because they may have restarted
 * since. A reply is ignored if it comes from another node than the one expected at that address.
 */
async function queryAllNodes(
  { connector }: ClusterEndpoint,
  topology: Topology | null,
  timeoutMs: number,
): Promise<Map<string, NodeSelfReport>> {
  const all = (topology?.nodes ?? []).map((node) => ({ ...node, alive: true }));
  return new Map(
    [...(await queryNodes(all, timeoutMs, parseSelfReport, connector))].filter(
      ([id, selfReport]) => selfReport.id === id,
    ),
  );
}

/**
 * Returns the number of unfinished replica moves in the controller's running plan, or null if the controller
 * does not report it.
 */
async function countOpenMoves(flags: ClusterOptions): Promise<number | null> {
  try {
    const { state, moves } = await requestMoves(flags, { order: 'MOVES_TELL' });
    return state === 'running' || state === 'aborting'
      ? moves.filter((move) => move.state !== 'done').length
      : 0;
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    return error.code === 'VERSION_MISMATCH' ? 0 : null;
  }
}

/**
 * Collects the state of the cluster's routers and nodes. Rejects with RingkeepError UNAVAILABLE if no router
 * in the URL replies, or INVALID_ARGUMENT if the URL contains only nodes.
 */
export async function surveyCluster(flags: ClusterOptions): Promise<ClusterSurvey> {
  const timeoutMs = Math.min(flags.timeout, ROUTER_STATUS_TIMEOUT_MS);
  const endpoint = resolveCluster(flags);
  const committed = new Map<number, number>();
  const earlier = await queryAllNodes(
    endpoint,
    (await queryUrl(endpoint, timeoutMs)).best.status.topology,
    timeoutMs,
  );
  for (const { partition, commitIndex } of [...earlier.values()].flatMap(({ replicas }) => replicas))
    committed.set(partition, Math.max(commitIndex, committed.get(partition) ?? 0));
  await delay(CATCH_UP_MS);

  const { best, routers: answered, unresponsiveAddresses } = await queryUrl(endpoint, timeoutMs);
  const { status, address } = best;
  const listed = routersIn(status, address);
  const own = answered.flatMap((each) =>
    routersIn(each.status, each.address).filter(({ answers }) => answers),
  );
  const known = listed.map((router) => {
    const selfReport = own.find(({ id }) => id === router.id);
    return selfReport === undefined ? router : { ...selfReport, controller: router.controller };
  });
  const hasNoController = lacksController(status);
  const [nodes, routers, moves] = await Promise.all([
    queryAllNodes(endpoint, status.topology, timeoutMs),
    queryRouters(known, timeoutMs, endpoint.connector),
    hasNoController ? 0 : countOpenMoves(pinToAddress(flags, address)),
  ]);
  // Include routers that replied but are not listed: a router that has just started replies before the
  // controller lists it, and an older controller lists no routers.
  const unlisted = own.filter(({ id }) => !routers.some((router) => router.id === id));
  const { waitingFor = '' } = statsFromStatus<RouterStats>(status);
  return {
    topology: status.topology,
    noController: hasNoController ? explainNoController(status) : null,
    waitingFor,
    routers: [...routers, ...unlisted.map((router) => ({ ...router, controller: false }))],
    unresponsiveAddresses: unresponsiveAddresses.filter(
      (at) => !routers.some(({ clientAddress }) => clientAddress === at),
    ),
    nodes,
    committed,
    unavailable: unavailableIn(status),
    moves,
  };
}
