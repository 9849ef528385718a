/**
 * Applies to the access policy of an earlier moment what was withdrawn afterwards, as far as the target knows. A new
 * cluster has no record of its own, so a restore of that moment would otherwise undo those withdrawals.
 * INVARIANT: the result has no user, token, role, grant or group that either of the two policies lacks.
 */
import {
  type Grant,
  missingRevocations,
  type Policy,
  type RemovedKind,
  removedAt,
  withRevocations,
} from '../access/policy/index.ts';
import {
  applyArchivedSettings,
  type Catalog,
  DamagedFileError,
  decodeSegment,
  fetchFile,
  orDamage,
  type Repository,
} from './files/index.ts';
import type { RestorePoint } from './restore/index.ts';

/** Resolves with the newest readable settings in a target, or with undefined if it has none from after `point`. */
export async function readLaterSettings(
  repository: Repository,
  catalog: Catalog,
  point: Pick<RestorePoint, 'backup' | 'time'>,
): Promise<unknown> {
  const newest = catalog.backups.at(-1) ?? point.backup;
  const since = Math.max(newest.time, point.time);
  for (const { name } of catalog.segments.filter(({ until }) => until > since).reverse()) {
    // Damage after the point does not affect the restored data, so the restore's inspection must not note it.
    const fetching = fetchFile(repository.target, name);
    const segment = await orDamage(fetching.then((stored) => repository.open(name, stored, decodeSegment)));
    if (!(segment instanceof DamagedFileError) && segment.settings !== undefined)
      return applyArchivedSettings(newest.settings, segment.settings, newest.settings);
  }
  return newest.time > point.time ? newest.settings : undefined;
}

/** Returns `saved` with the revoked keys and the removals of `later` too. */
export function withLaterRevocations(saved: Policy, later: Policy): Policy {
  return withRevocations(saved, [
    ...(saved.revocations ?? []),
    ...missingRevocations(saved, later.revocations),
  ]);
}

function commonGrants(saved: readonly Grant[], later: readonly Grant[]): Grant[] {
  return saved.flatMap((grant) => {
    const same = later.find(({ keyspace, prefix }) => keyspace === grant.keyspace && prefix === grant.prefix);
    const rights = grant.rights.filter((right) => same?.rights.includes(right));
    return rights.length > 0 ? [{ ...grant, rights }] : [];
  });
}

/** Returns the items of `saved` that `later` still has, with the later passwords and settings of providers. */
export function withoutWithdrawn(saved: Policy, later: Policy): Policy {
  /** Combines the items that both policies have. An item that was removed in between has only the same name. */
  const common = <T extends { readonly name: string }>(
    kind: RemovedKind,
    [olds, nexts]: readonly [readonly T[], readonly T[]],
    combine: (old: T, next: T) => T,
  ): T[] =>
    olds.flatMap((old) => {
      const next = nexts.find(({ name }) => name === old.name);
      const isRemoved = removedAt(later, kind, old.name) > removedAt(saved, kind, old.name);
      return next === undefined || isRemoved ? [] : [combine(old, next)];
    });
  const roles = common('role', [saved.roles, later.roles], (old, next) => ({
    ...old,
    grants: commonGrants(old.grants, next.grants),
  }));
  const providers = common('provider', [saved.providers, later.providers], (old, next) => ({
    ...next,
    groups: old.groups.filter(({ group, role }) =>
      next.groups.some((one) => one.group === group && one.role === role),
    ),
  }));
  const users = common('user', [saved.users, later.users], (old, next) => ({
    ...next,
    roles: old.roles.filter((role) => next.roles.includes(role)),
  }));
  const ids = new Set(later.tokens.map(({ id }) => id));
  return { ...saved, roles, providers, users, tokens: saved.tokens.filter(({ id }) => ids.has(id)) };
}
