/**
 * The look into etcd before `up` starts nodes that have no data. A topology that is there is that of an earlier `up`, or of somebody
 * else's cluster: the nodes would be taken for its n1, n2, ... that have lost their disks.
 * INVARIANT: etcd is only asked through a router, which has the certificates and the user.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '../../common/errors.ts';
import type { RouterStats } from '../../router/index.ts';
import { formatAddress, parseClusterUrl } from '../../wire/dial/index.ts';
import {
  asError,
  type ClusterEndpoint,
  invalidArgument,
  statsFromStatus,
  statusAt,
} from '../shared/index.ts';

/** Enough for an etcd to elect, and for the lease of a router that was killed to run out. */
const TIMEOUT_MS = 10_000;
const STATUS_TIMEOUT_MS = 2_000;
const POLL_MS = 25;

/**
 * Resolves once the router that is reached is the controller of an empty store, or `isStopped`.
 * Rejects with RingkeepError INVALID_ARGUMENT if `etcd` has a cluster, NOT_READY if it does not answer.
 */
export async function requireEmptyEtcd(
  { url, connector }: ClusterEndpoint,
  etcd: string,
  isStopped: () => boolean,
): Promise<void> {
  const [address = ''] = parseClusterUrl(url).map(formatAddress);
  const deadline = performance.now() + TIMEOUT_MS;
  while (!isStopped()) {
    const status = await statusAt(address, STATUS_TIMEOUT_MS, connector).catch(asError);
    let reason = status instanceof Error ? status.message : '';
    if (!(status instanceof Error)) {
      const { clusterId = '' } = status.topology ?? {};
      if (clusterId !== '') {
        const text = `${etcd} has the topology of cluster ${clusterId}, of which this directory has no data`;
        throw invalidArgument(`${text}: name another prefix, as in --topology etcd://HOST:PORT/PREFIX`);
      }
      const { routers = [], pid, storeTrouble } = statsFromStatus<RouterStats>(status);
      if (routers.some((router) => router.controller && router.pid === pid)) return;
      reason = storeTrouble || 'another router is the controller there';
    }
    if (performance.now() > deadline)
      throw new RingkeepError('NOT_READY', `cannot create a cluster in ${etcd}: ${reason}`);
    await delay(POLL_MS);
  }
}
