/**
 * Finds out for `GET /readyz` whether the cluster is between two roles, in which it takes no writes and may serve old values.
 * INVARIANT: only a majority of the routers that answer changes the result, so neither an outage nor a router that is cut off does.
 */
import { isRoleSettledAt } from '../wire/dial/index.ts';
import type { ClusterAccess } from './clients/index.ts';

/** An answer is kept for this long, so that anonymous callers cannot load the routers. */
const KEPT_MS = 1_000;
/** Load balancers wait about a second for a health check. */
const TIMEOUT_MS = 500;

/** Returns a function that resolves with false while the cluster is `switching`, `deposed` or `promoting`. */
export function createRoleCheck({ endpoints, context }: ClusterAccess): () => Promise<boolean> {
  const credentials = context && { context };
  let [result, expiresAt] = [Promise.resolve(true), Number.NEGATIVE_INFINITY];
  const ask = async (previous: Promise<boolean>): Promise<boolean> => {
    const answers = await Promise.allSettled(
      endpoints.map((at) => isRoleSettledAt(at, credentials, TIMEOUT_MS)),
    );
    const count = (value: boolean): number =>
      answers.filter((answer) => answer.status === 'fulfilled' && answer.value === value).length;
    return count(true) === count(false) ? previous : count(true) > count(false);
  };
  return () => {
    if (performance.now() >= expiresAt) [result, expiresAt] = [ask(result), performance.now() + KEPT_MS];
    return result;
  };
}
