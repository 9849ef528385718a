/**
 * The policy of a secure cluster as a part of the cluster's record. The controller keeps it and does not look into it: a router makes the next one
 * (src/wire/auth/access-service.ts), and offers it here.
 * INVARIANT: of two that were made from the same one, one is stored.
 */
import { laterAccess, type StoredAccess } from '../../common/topology.ts';
import type { PendingReply } from './replicas/index.ts';
import type { Context } from './state/index.ts';

/** Takes a policy unless there is a later one than `basedOn`. The reply is that one, or null; it waits until either is stored. */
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

/** Writes what was offered, if the cluster's record is free and has nothing as late. */
export function stepAccess({ store, pending: { access } }: Context): void {
  const cluster = store.cluster();
  if (access === null || cluster === null || store.isBusy('cluster')) return;
  if (access.revision > (cluster.access?.revision ?? 0)) store.writeCluster({ ...cluster, access });
}
