/**
 * Decides how a cluster becomes a region, which peers it accepts, and where the links between regions keep their positions.
 * INVARIANT: a region's name stands for one cluster, for good. Another cluster under that name would replace its rows everywhere.
 */
import { invalid } from '../../client/calls/index.ts';
import {
  findWriteObstacle,
  isActive,
  type Membership,
  REGIONS_KEYSPACE,
  type Region,
  readMembership,
  regionNamed,
  writeMembership,
} from '../../client/shared/index.ts';
import { REGIONS_MAX } from '../../common/limits.ts';
import { REGION_PREFIX } from '../../common/managed-keyspaces.ts';
import { describeError, type Member, type Scope, usedKeyspaces } from '../stream/index.ts';

/** Returns the scope of the link that copies the rows of a region. */
export function scopeOf({ name }: Pick<Region, 'name'>): Scope {
  return {
    keyspace: REGION_PREFIX + name,
    positionKeyspace: REGIONS_KEYSPACE,
    positionKey: `position:${name}`,
  };
}

/** Reads what a cluster knows of the regions. Rejects with an error that names the cluster. */
export function membershipOf(member: Member, signal: AbortSignal): Promise<Membership | null> {
  return readMembership(member.context, { signal }).catch((error: unknown) =>
    Promise.reject(member.blame(error)),
  );
}

/** Returns the other regions that take writes. */
export function activePeers({ regions, self }: Membership): Region[] {
  return regions.filter((region) => isActive(region) && region.name !== self);
}

/** Makes the role list the active peers, so that the nodes keep their logs for them. */
export async function registerPeers(local: Member, membership: Membership): Promise<void> {
  const peers = findWriteObstacle(membership, local.id) === null ? activePeers(membership) : [];
  const regions = peers.map(({ clusterId, name }) => ({ clusterId, name }));
  const names = (list: readonly { readonly name: string }[]): string => list.map(({ name }) => name).join();
  if (names(regions) !== names(local.role.regions)) await local.changeRole({ regions });
}

/** Resolves with a text if a peer says that a region was removed, which that region need not have heard. Otherwise with null. */
async function findRemoval(
  name: string,
  peers: readonly Member[],
  signal: AbortSignal,
): Promise<string | null> {
  const answers = await Promise.all(peers.map((peer) => membershipOf(peer, signal).catch(describeError)));
  const regions = answers.flatMap((answer) => (typeof answer === 'string' ? [] : (answer?.regions ?? [])));
  const isRemoved = regions.some((region) => region.name === name && !isActive(region));
  return isRemoved ? `region ${name} was removed; to join again, run its service under a new name` : null;
}

/**
 * Makes a cluster the region that its name says, unless it is already. One that is unused, was removed or has another cluster's data
 * forgets what it knew, and so copies all regions again. Rejects with INVALID_ARGUMENT if it cannot have this name.
 */
export async function join(
  local: Member,
  peers: readonly Member[],
  signal: AbortSignal,
): Promise<Membership> {
  const { name, context } = local;
  if (local.role.kind !== 'none')
    throw invalid('this cluster is or has a standby, so it cannot also be a region');
  const known = await membershipOf(local, signal);
  if (known !== null) {
    let obstacle = findWriteObstacle(known, local.id);
    if (known.self === name && obstacle === null) return known;
    obstacle ??= await findRemoval(known.self, peers, signal);
    const isUnused =
      known.regions.length === 1 &&
      (await usedKeyspaces(local, scopeOf({ name: known.self }), signal)).length === 0;
    if (obstacle === null && !isUnused)
      throw invalid(
        `this cluster is region ${known.self}, and cannot be renamed to ${name} unless \`ringkeep region remove ${known.self}\` has run in a peer`,
      );
    await registerPeers(local, known);
    if (regionNamed(known, name) !== undefined) throw invalid(obstacle!);
    for (const region of known.regions)
      await local.client
        .keyspace(REGIONS_KEYSPACE)
        .delete(scopeOf(region).positionKey, { signal, ack: 'quorum' });
  }
  const regions = [{ name, clusterId: local.id, source: name }];
  return writeMembership(context, { self: name, regions, version: known?.version ?? 0 }, { signal });
}

/** Returns why a peer with this membership cannot share keyspaces with the local region, or null. */
export function findMismatch(own: Membership, peer: Member, theirs: Membership | null): string | null {
  const { name } = peer;
  if (theirs === null) return `${name} is not a region yet; run \`ringkeep region run --name ${name}\` there`;
  if (theirs.self !== name)
    return `the cluster that was given for ${name} is region ${theirs.self}; correct --peer`;
  const claims = [...theirs.regions, { name, clusterId: peer.id }];
  const replaced = claims.find(({ name: claimed, clusterId }) =>
    [own, theirs].some((list) => (regionNamed(list, claimed)?.clusterId ?? clusterId) !== clusterId),
  );
  if (replaced !== undefined)
    return `two different clusters have been region ${replaced.name}; run \`ringkeep region remove ${replaced.name}\`, and give the new cluster another name`;
  if (new Set([...own.regions, ...theirs.regions].map((region) => region.name)).size > REGIONS_MAX)
    return `at most ${REGIONS_MAX} regions can share keyspaces, including removed ones`;
  return null;
}

/** Returns the regions after learning from a matching peer of itself, of removed regions, and of the own removal. Null if nothing is new. */
export function learnFrom(own: Membership, theirs: Membership): Region[] | null {
  const news = theirs.regions.filter((region) => {
    if (region.name === own.self) return !isActive(region);
    const isSettled = region.name === theirs.self || (!isActive(region) && region.source !== null);
    return isSettled && regionNamed(own, region.name) === undefined;
  });
  const kept = own.regions.filter(({ name }) => !news.some((region) => region.name === name));
  return news.length === 0 ? null : [...kept, ...news];
}
