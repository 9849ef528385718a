/** Makes an empty cluster the standby of another one, and ends that relation. Both can be repeated after an interruption. */

import { invalid } from '../../client/calls/index.ts';
import { readMembership } from '../../client/shared/index.ts';
import { isLinked, isReadOnly, type LinkedCluster } from '../../common/cluster-role.ts';
import {
  beginCopy,
  compareValueLimits,
  type Member,
  orderCopy,
  STANDBY_SCOPE,
  Target,
  usedKeyspaces,
} from '../stream/index.ts';
import {
  becomeStandby,
  defersTo,
  describeRole,
  isFollowing,
  readRoles,
  register,
  unregister,
} from './roles.ts';
import { checkSecurity } from './settings.ts';

/** Throws INVALID_ARGUMENT unless `standby` can take over from `primary`, and the other way round. */
export async function checkPair(primary: Member, standby: Member): Promise<void> {
  if (isReadOnly(primary.role)) throw invalid(`${describeRole(primary)}; --of must name the primary`);
  if ((await readMembership(primary.context, {})) !== null)
    throw invalid(`${primary.name} is a region that shares keyspaces, so it cannot also have a standby`);
  const difference =
    (await compareValueLimits(primary, standby)) ?? (await compareValueLimits(standby, primary));
  if (difference !== null) throw invalid(difference);
  await checkSecurity(primary, standby);
}

async function checkEmpty(standby: Member, signal: AbortSignal): Promise<void> {
  const [used] = await usedKeyspaces(standby, STANDBY_SCOPE, signal);
  if (used === undefined) return;
  const where = used === '' ? 'the default keyspace' : `keyspace ${JSON.stringify(used)}`;
  throw invalid(
    `${standby.name} has keys in ${where}, but a new standby must be empty; --of names the primary`,
  );
}

/** Links two clusters, or leaves both as they were. */
async function link(primary: Member, standby: Member, signal: AbortSignal): Promise<void> {
  if (isLinked(standby.role))
    throw invalid(
      `${standby.role.kind === 'none' ? `${standby.name} is a region` : describeRole(standby)}; only a cluster without links can be added, and \`ringkeep standby rejoin\` brings back a former one`,
    );
  await checkEmpty(standby, signal);
  await register(primary, standby);
  try {
    await becomeStandby(standby, primary);
    // A program may have written before the leaders learned their role.
    await standby.fencedEnds(signal);
    await checkEmpty(standby, signal);
  } catch (error) {
    await Promise.allSettled([
      unregister(primary, standby.id),
      defersTo(standby, primary) && standby.changeRole({ kind: 'none', primary: null }),
    ]);
    throw error;
  }
}

/**
 * Makes an empty cluster a standby, and begins the copy that the service carries out. For an existing standby of this primary,
 * `copyAgain` begins a new copy. Resolves with whether a copy was begun. Rejects with RingkeepError.
 */
export async function addStandby(
  primary: Member,
  standby: Member,
  { copyAgain = false, signal }: { readonly copyAgain?: boolean; readonly signal: AbortSignal },
): Promise<boolean> {
  await readRoles(primary, standby);
  await checkPair(primary, standby);
  const isNew = standby.role.kind !== 'standby' || !defersTo(standby, primary);
  if (isNew) await link(primary, standby, signal);
  else {
    await register(primary, standby);
    const target = new Target(standby);
    if (isFollowing(await target.read(signal), primary.id)) {
      if (copyAgain) await orderCopy(target, signal);
      return copyAgain;
    }
    if (!copyAgain) await checkEmpty(standby, signal);
  }
  await beginCopy(primary, new Target(standby), signal);
  return true;
}

/**
 * Makes a primary forget the standby with one of these names or ids, and resolves with that standby. The standby stays
 * read-only. Rejects with RingkeepError.
 */
export async function removeStandby(primary: Member, names: readonly string[]): Promise<LinkedCluster> {
  const { kind, standbys } = await primary.readRole();
  if (kind !== 'primary') throw invalid(`${describeRole(primary)}; --of must name the primary`);
  // A cluster that has replaced a lost one under the same name comes later in the list.
  const found = standbys.find(({ clusterId, name }) => names.includes(clusterId) || names.includes(name));
  if (found === undefined) {
    const known = standbys.map(({ clusterId, name }) => `${name} (${clusterId})`).join(', ');
    throw invalid(`${primary.name} has no standby ${names[0]}; give one of these names or ids: ${known}`);
  }
  await unregister(primary, found.clusterId);
  return found;
}
