/**
 * Finds out for `GET /readyz` whether the cluster is between two roles, or is the standby of such a cluster.
 * INVARIANT: only a majority of the routers that answer changes the verdict on the role, so neither an outage nor a router that
 * is cut off does. One router is enough for the verdict on the pair, because it rests on a recent report of the link's service.
 */
import { isServingAt, PAIR_SERVICE, ROLE_SERVICE } from '../wire/dial/index.ts';
import type { ClusterAccess } from './clients/index.ts';

/** An answer is kept for this long, so that anonymous callers cannot load the routers. */
const KEPT_MS = 1_000;
/** Load balancers wait about a second for a health check. */
const TIMEOUT_MS = 500;

/** Returns a function that resolves with why the cluster's role makes the gateway unready, or with null. */
export function createRoleCheck({ endpoints, context }: ClusterAccess): () => Promise<string | null> {
  const credentials = context && { context };
  let [result, expiresAt] = [Promise.resolve<string | null>(null), Number.NEGATIVE_INFINITY];
  let isSettled = true;
  const poll = async (
    service: typeof ROLE_SERVICE | typeof PAIR_SERVICE,
  ): Promise<[yes: number, no: number]> => {
    const answers = await Promise.allSettled(
      endpoints.map((at) => isServingAt(at, service, credentials, TIMEOUT_MS)),
    );
    const count = (value: boolean): number =>
      answers.filter((answer) => answer.status === 'fulfilled' && answer.value === value).length;
    return [count(true), count(false)];
  };
  const ask = async (): Promise<string | null> => {
    const [[settled, unsettled], [, readOnly]] = await Promise.all([poll(ROLE_SERVICE), poll(PAIR_SERVICE)]);
    if (settled !== unsettled) isSettled = settled > unsettled;
    if (!isSettled) return 'the cluster is neither the primary nor a standby';
    return readOnly > 0 ? 'neither this standby nor its primary takes writes' : null;
  };
  return () => {
    if (performance.now() >= expiresAt) [result, expiresAt] = [ask(), performance.now() + KEPT_MS];
    return result;
  };
}
