/**
 * Stores the access policy of a secure cluster in the cluster record. The controller treats the policy as
 * opaque: a router computes the next revision (src/wire/auth/access-service.ts) and submits it here.
 * INVARIANT: if two policies are derived from the same revision, only one of them is stored.
 */
import { laterAccess, type StoredAccess } from '../../common/topology.ts';
import type { PendingReply } from './replicas/index.ts';
import type { Context } from './state/index.ts';

/**
 * Accepts a new access policy unless a revision later than `basedOn` exists. The reply is null on success and
 * the later policy on conflict. It becomes available once the winning policy is stored.
 */
export function offerAccess(
  context: Context,
  access: StoredAccess,
  basedOn: number,
): PendingReply<StoredAccess | null> {
  const { store, pending } = context;
  const latest = laterAccess(store.cluster()!.access, pending.access);
  const later = latest !== null && latest.revision > basedOn ? latest : null;
  pending.access = later ?? access;
  const { revision } = pending.access;
  stepAccess(context);
  return { isStored: () => (store.cluster()?.access?.revision ?? 0) >= revision, reply: () => later };
}

/** Writes the pending access policy if the cluster record is not busy and holds an older revision. */
export function stepAccess({ store, pending: { access } }: Context): void {
  const cluster = store.cluster();
  if (access === null || cluster === null || store.isBusy('cluster')) return;
  if (access.revision > (cluster.access?.revision ?? 0)) store.writeCluster({ ...cluster, access });
}
