/**
 * Decides how a cluster becomes a region, which peers it accepts, and where the links between regions keep their positions.
 * INVARIANT: a region's name stands for one cluster, for good. Another cluster under that name would replace its rows everywhere.
 */

import { invalid } from '../../client/calls/index.ts';
import {
  findWriteObstacle,
  isActive,
  type Membership,
  type Region,
  readMembership,
  regionNamed,
  writeMembership,
} from '../../client/shared/index.ts';
import { pushAll } from '../../common/arrays.ts';
import type { LinkedCluster } from '../../common/cluster-role.ts';
import { REGIONS_MAX } from '../../common/limits.ts';
import { REGION_PREFIX, REGIONS_KEYSPACE } from '../../common/managed-keyspaces.ts';
import { type Member, type Scope, Target, usedKeyspaces } from '../stream/index.ts';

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
  const ids = (list: readonly LinkedCluster[]): string =>
    list.map(({ clusterId, name }) => name + clusterId).join();
  if (ids(regions) !== ids(local.role.regions)) await local.changeRole({ regions });
}

/** Resolves with whether a peer says that a region was removed, which that region need not have heard. */
async function isRemovedAt(peers: readonly Member[], name: string, signal: AbortSignal): Promise<boolean> {
  const answers = await Promise.all(peers.map((peer) => membershipOf(peer, signal).catch(() => null)));
  return answers.some((answer) =>
    answer?.regions.some((region) => region.name === name && !isActive(region)),
  );
}

/** Returns whether all regions were removed in this cluster, so that it takes over their rows under its next name. */
export function awaitsSuccessor({ regions }: Membership): boolean {
  return regions.every(({ source }) => source === null);
}

/** Rejects with INVALID_ARGUMENT unless a cluster can take its new name without hiding rows that no peer would bring back. */
async function checkNewName(
  local: Member,
  known: Membership,
  peers: readonly Member[],
  signal: AbortSignal,
): Promise<void> {
  const [{ name }, { self, regions }] = [local, known];
  const obstacle = findWriteObstacle(known, local.id);
  if (regionNamed(known, name) !== undefined) {
    if (awaitsSuccessor(known)) throw invalid(`region ${name} was removed; run the service under a new name`);
    throw invalid(
      obstacle ?? `this cluster is region ${self}, not ${name}; check --name, and --context or --url`,
    );
  }
  if (awaitsSuccessor(known) || (await isRemovedAt(peers, self, signal))) return;
  if (regions.length === 1 && (await usedKeyspaces(local, scopeOf({ name: self }), signal)).length === 0)
    return;
  if (obstacle === null)
    throw invalid(
      `this cluster is region ${self}, and cannot be renamed to ${name} unless \`ringkeep region remove ${self}\` has run in a peer`,
    );
  const all = [self, ...activePeers(known).map((region) => region.name)].join(' ');
  throw invalid(
    `this cluster has the data of region ${self}, and no peer has answered that ${self} was removed; run \`ringkeep region remove ${self}\` ` +
      `in a region that remains, and name that with --peer. If all regions are lost, run \`ringkeep region remove ${all}\` in this cluster`,
  );
}

/**
 * Makes a cluster the region that its name says, unless it is already. Under a new name, it forgets what it knew, and so copies all
 * regions again. If all regions were removed in it, it becomes the source of their rows instead.
 * Rejects with INVALID_ARGUMENT if it cannot have this name.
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
  const regions: Region[] = [{ name, clusterId: local.id, source: name }];
  if (known !== null) {
    if (findWriteObstacle(known, local.id) !== null) await registerPeers(local, known);
    else if (known.self === name) return known;
    await checkNewName(local, known, peers, signal);
    for (const region of known.regions)
      await local.client
        .keyspace(REGIONS_KEYSPACE)
        .delete(scopeOf(region).positionKey, { signal, ack: 'quorum' });
    if (awaitsSuccessor(known))
      pushAll(
        regions,
        known.regions.map((region) => ({ ...region, source: name })),
      );
  }
  const isJoining = (known !== null && known.regions.length > 1 && !awaitsSuccessor(known)) || undefined;
  return writeMembership(
    context,
    { self: name, regions, isJoining, version: known?.version ?? 0 },
    { signal },
  );
}

/** Forgets a region of which nothing was ever copied, if `peer` is another cluster of that name. A mistyped address leaves one. */
export async function forgetMistaken(
  local: Member,
  own: Membership,
  peer: Member,
  signal: AbortSignal,
): Promise<void> {
  const known = regionNamed(own, peer.name);
  if (known === undefined || known.clusterId === peer.id) return;
  if ((await new Target(local, scopeOf(known)).read(signal)) !== null) return;
  await writeMembership(
    local.context,
    { ...own, regions: own.regions.filter((region) => region !== known) },
    { signal },
  );
}

/** Returns why a peer with this membership cannot share keyspaces with the local region, or null. */
export function findMismatch(own: Membership, peer: Member, theirs: Membership | null): string | null {
  const { name } = peer;
  if (theirs === null) return `${name} is not a region yet; run \`ringkeep region run --name ${name}\` there`;
  if (peer.id === regionNamed(own, own.self)!.clusterId)
    return `the cluster that was given for ${name} is this one, ${own.self}; correct --peer`;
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
