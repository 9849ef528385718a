/**
 * Whether a cluster takes writes: every process of it is known under its present pid, and every partition has an
 * established leader in a process that still runs. A record of before a restart names boots that are gone.
 */
import type { Topology } from '../../common/topology.ts';
import type { RouterStats } from '../../router/index.ts';

/** Returns the boots of the nodes that are attached under their present `pids`, by id. */
export function attachedBoots(
  topology: Topology | null,
  pids: ReadonlyMap<string, number>,
): Map<string, number> {
  const attached = (topology?.nodes ?? []).filter(({ id, alive, pid }) => alive && pids.get(id) === pid);
  return new Map(attached.map(({ id, boot }) => [id, boot]));
}

/** Returns what the routers `names` wait for, by the status of one: a controller, or that it has heard of them all; null: nothing. */
export function pendingRouters(
  { routers = [], waitingFor = '' }: Partial<RouterStats>,
  names: readonly string[],
): string | null {
  if (!routers.some(({ controller }) => controller)) return waitingFor;
  return names.filter((name) => !routers.some(({ id }) => id === name)).join(', ') || null;
}

/** Returns whether some partition has no majority of its voters without the `failed` nodes, nor of its previous ones. */
export function lacksQuorum(topology: Topology | null, failed: readonly string[]): boolean {
  return (topology?.records ?? []).some(({ voters, previousVoters }) =>
    [voters, previousVoters].every(
      (set) => 2 * set.filter(({ node }) => failed.includes(node)).length >= set.length,
    ),
  );
}

/**
 * Returns what is still missing, for people, or null when the cluster takes writes. `pids` are the nodes' by id; `reasons`
 * are why partitions are not served, as the router says.
 */
export function notReadyReason(
  topology: Topology | null,
  pids: ReadonlyMap<string, number>,
  reasons: ReadonlyMap<number, string> = new Map(),
): string | null {
  if (topology === null || topology.clusterId === '') return 'the cluster is not formed';
  const boots = attachedBoots(topology, pids);
  const unattached = [...pids.keys()].filter((id) => !boots.has(id));
  if (unattached.length > 0) return `not attached: ${unattached.join(', ')}`;
  const led = topology.records.filter(
    ({ established, leader }) => established && leader !== null && boots.get(leader.node) === leader.boot,
  );
  if (topology.partitions > 0 && led.length === topology.partitions) return null;
  const missing = `${topology.partitions - led.length} of ${topology.partitions} partitions have no leader yet`;
  const [first] = reasons;
  return first === undefined ? missing : `${missing}; partition ${first[0]}: ${first[1]}`;
}
