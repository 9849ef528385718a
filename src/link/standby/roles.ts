/** Answers how the roles of two clusters relate, and makes the changes of roles that several commands share. */
import { invalid } from '../../client/calls/index.ts';
import type { LinkPosition } from '../../common/link-position.ts';
import type { Member } from '../stream/index.ts';

/** Reads the roles of two clusters. Rejects with INVALID_ARGUMENT if they are the same cluster. */
export async function readRoles(one: Member, other: Member): Promise<void> {
  await Promise.all([one.readRole(), other.readRole()]);
  checkDistinct(one, other);
}

/** Throws INVALID_ARGUMENT if two names are known to lead to one cluster. */
export function checkDistinct(one: Member, other: Member): void {
  if (one.id !== '' && one.id === other.id)
    throw invalid(
      `${one.name} and ${other.name} are the same cluster, or copies of the same data directories; a standby must be a new cluster`,
    );
}

/** Returns whether the role of `member` names `other` as the cluster that takes the writes. */
export function defersTo(member: Member, other: Member): boolean {
  return member.role.primary?.clusterId === other.id;
}

/** Returns whether the role of `member` has `other` among its standbys. */
export function lists(member: Member, other: Member): boolean {
  return member.role.standbys.some(({ clusterId }) => clusterId === other.id);
}

/** Returns whether `successor` is the standby of `former`, or is being promoted in its place. */
export function isSuccessor(successor: Member, former: Member): boolean {
  return /^(standby|promoting)$/.test(successor.role.kind) && defersTo(successor, former);
}

/** Returns whether a position is one from which a standby follows the cluster with this id. */
export function isFollowing(position: LinkPosition | null, source: string): position is LinkPosition {
  return position?.source === source && position.promotion === undefined && position.rejoin === undefined;
}

/** Returns a clause such as "us is a standby of eu". */
export function describeRole({ name, role: { kind, primary, term } }: Member): string {
  const texts = {
    none: 'is neither a primary nor a standby',
    primary: `is a primary in term ${term}`,
    switching: `is switching over to ${primary?.name}`,
    deposed: `was replaced as the primary by ${primary?.name}`,
    standby: `is a standby of ${primary?.name}`,
    promoting: 'is being promoted',
  };
  return `${name} ${texts[kind]}`;
}

/** Makes a writable cluster keep its logs for a standby. Its term does not stay below that of the standby. */
export async function register(primary: Member, standby: Member): Promise<void> {
  const { standbys, term } = primary.role;
  if (lists(primary, standby)) return;
  await primary.changeRole({
    kind: 'primary',
    term: Math.max(term, standby.role.term, 1),
    standbys: [...standbys, standby.entry],
  });
}

/** Makes a cluster forget a standby. A primary without any has no role, but keeps its term. */
export function unregister(primary: Member, standbyId: string): Promise<void> {
  const standbys = primary.role.standbys.filter(({ clusterId }) => clusterId !== standbyId);
  return primary.changeRole({ standbys, kind: standbys.length === 0 ? 'none' : 'primary' });
}

/** Makes a cluster a standby. */
export function becomeStandby(standby: Member, primary: Member): Promise<void> {
  const { term } = primary.role;
  return standby.changeRole({ kind: 'standby', term, primary: primary.entry, standbys: [] });
}

/** Makes a primary whose switch-over was not decided take writes again. */
export function reopen(primary: Member): Promise<void> {
  return primary.changeRole({ kind: 'primary', primary: null });
}
