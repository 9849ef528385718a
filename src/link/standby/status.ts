/** Describes a pair of clusters: their roles, and the state of the link or the next command that it needs. */
import type { LinkState } from '../../admin/health/index.ts';
import type { RoleKind } from '../../common/cluster-role.ts';
import { LINK_SILENT_MS } from '../../common/limits.ts';
import { describeError, type Member, stateOf, Target } from '../stream/index.ts';
import { checkDistinct, defersTo, describeRole, isFollowing, isSuccessor, lists } from './roles.ts';

/** One cluster of a pair. Without an answer, it has only its name and the error. */
export interface PairMember {
  readonly name: string;
  readonly clusterId: string | null;
  readonly role: RoleKind | null;
  readonly term: number | null;
  readonly error: string | null;
}

/** The result of `ringkeep standby status`. */
export interface PairStatus {
  readonly clusters: readonly PairMember[];
  /** The name of the cluster that is the other's standby, or null. */
  readonly standby: string | null;
  readonly state: LinkState;
  readonly lagMs: number | null;
  /** The standby has all writes that were acknowledged before this time, in Unix ms. Null while it is not consistent. */
  readonly completeBefore: number | null;
  readonly isServiceRunning: boolean;
  readonly waitingFor: string;
}

/** Returns a pair in both orders. */
export function bothWays([one, other]: readonly [Member, Member]): [Member, Member][] {
  return [
    [one, other],
    [other, one],
  ];
}

/** Returns the primary and its standby, by their last known roles. A cluster that has never answered may be the primary. */
export function findDirection(
  pair: readonly [Member, Member],
): [primary: Member, standby: Member] | undefined {
  return bothWays(pair).find(
    ([primary, standby]) =>
      standby.role.kind === 'standby' && (primary.id === '' || defersTo(standby, primary)),
  );
}

/** Returns what an operator has to do about the roles of two clusters that have answered, or null if they are in order. */
export function adviseOnRoles(pair: readonly [Member, Member]): string | null {
  const [lower, higher] = pair.toSorted((a, b) => a.role.term - b.role.term) as [Member, Member];
  const run = (command: string): string =>
    `${describeRole(pair[0])}, and ${describeRole(pair[1])}; run \`ringkeep standby ${command}\``;
  for (const [one, other] of bothWays(pair)) {
    if (/^(switching|deposed)$/.test(one.role.kind) && defersTo(one, other) && isSuccessor(other, one))
      return `${run(`switch-over ${one.name} ${other.name}`)} unless it is running`;
  }
  const promoting = pair.find(({ role }) => role.kind === 'promoting');
  if (promoting) return `${run(`promote ${promoting.name}`)} unless it is running`;
  const [primary, standby] = findDirection(pair) ?? [];
  if (primary && standby) {
    if (primary.role.primary)
      return run(`rejoin ${standby.name} --of ${primary.role.primary.name} --lost FILE`);
    return lists(primary, standby) ? null : run(`add ${standby.name} --of ${primary.name}`);
  }
  if (higher.role.kind === 'standby' && lower.role.term === 0)
    return `${run(`promote ${higher.name}`)} if its primary is lost, because ${lower.name} is another cluster`;
  const mayRejoin = lower.role.term > 0 && lower.role.term < higher.role.term;
  return run(
    mayRejoin
      ? `rejoin ${lower.name} --of ${higher.role.primary?.name ?? higher.name} --lost FILE`
      : 'add STANDBY --of PRIMARY',
  );
}

async function describeMember(member: Member): Promise<PairMember> {
  const { name } = member;
  const error = await member.pollRole().then(() => null, describeError);
  if (error !== null) return { name, clusterId: null, role: null, term: null, error };
  return { name, clusterId: member.id, role: member.role.kind, term: member.role.term, error };
}

/** Asks both clusters. One that does not answer is part of the result. */
export async function readPairStatus(
  pair: readonly [Member, Member],
  signal: AbortSignal,
): Promise<PairStatus> {
  const clusters = await Promise.all(pair.map(describeMember));
  checkDistinct(...pair);
  const trouble = clusters.find(({ error }) => error !== null)?.error ?? adviseOnRoles(pair) ?? '';
  const [primary, standby] = findDirection(pair) ?? [];
  const unknown = {
    clusters,
    state: 'unknown',
    lagMs: null,
    completeBefore: null,
    isServiceRunning: false,
  } as const;
  if (!primary || !standby) return { ...unknown, standby: null, waitingFor: trouble };
  const [position, { links }] = await Promise.all([
    new Target(standby).read(signal),
    standby.client.admin.status(),
  ]);
  const add = `ringkeep standby add ${standby.name} --of ${primary.name}`;
  if (!isFollowing(position, standby.role.primary!.clusterId))
    return { ...unknown, standby: standby.name, waitingFor: `the copy has not begun; run \`${add}\`` };
  const report = links?.links.find(
    ({ state, silentMs }) => state !== 'unknown' && silentMs <= LINK_SILENT_MS,
  );
  const completeBefore = position.copy ? null : position.time;
  const state = stateOf(position);
  const caution = position.isRolledBack
    ? `promote or export ${standby.name} to keep those writes, or to give them up `
    : '';
  const service = `the service; run \`ringkeep standby run ${primary.name} ${standby.name}\``;
  return {
    clusters,
    standby: standby.name,
    state,
    lagMs: completeBefore && (report?.lagMs ?? Math.max(0, Date.now() - completeBefore)),
    completeBefore,
    isServiceRunning: report !== undefined,
    waitingFor:
      trouble ||
      (state === 'gap'
        ? `${position.gap}; ${caution}run \`${add} --copy-again\``
        : (report?.waitingFor ?? service)),
  };
}
