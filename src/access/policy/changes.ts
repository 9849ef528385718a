/**
 * Applies change requests to an access policy. Secrets are already hashed when they arrive here.
 * INVARIANT: the policy never refers to a role, user or provider that does not exist, so a reused name
 * inherits nothing.
 * INVARIANT: at least one user who does not belong to an identity provider can administer the cluster.
 * INVARIANT: only `unrevokeCertificate` removes a revoked key. Replacing the whole policy keeps all of them.
 */
import { RingkeepError } from '../../common/errors.ts';
import {
  KEYSPACE_BYTES_MAX,
  LOGINS_MAX,
  POLICY_BYTES_MAX,
  REVOCATION_RESERVE_BYTES,
} from '../../common/limits.ts';
import {
  ADMIN,
  ADMIN_ROLE,
  EVERY_USER,
  findRevocation,
  type Grant,
  missingRevocations,
  type Policy,
  type Revocation,
  RIGHTS,
  type Role,
  rolesNamed,
  serializePolicy,
  type Token,
  type User,
  withRevocations,
} from './policy.ts';
import { applyHorizon, boundRemovals, isRemoval, recordRemovals } from './removals.ts';
import type { PolicyRequest, PolicyRequestName, PolicySummary } from './requests.ts';
import { Rights } from './rights.ts';

/**
 * A policy request that is ready to apply. Its `password` is already hashed, and requests about tokens have
 * been converted to `addToken` or `revokeToken`.
 */
export type PolicyChange =
  | PolicyRequest<
      Exclude<
        PolicyRequestName,
        'show' | 'whoami' | 'can' | 'revision' | 'exportPolicy' | 'login' | 'logout' | 'createToken'
      >
    >
  | { readonly order: 'addToken'; readonly token: Token };

function refuse(reason: string): never {
  throw new RingkeepError('INVALID_ARGUMENT', reason);
}

/**
 * Returns the item in `items` with the given name. `kind`, such as "user", is used in the error message.
 * @throws RingkeepError INVALID_ARGUMENT if there is no such item
 */
export function requireNamed<T extends { readonly name: string }>(
  items: readonly T[],
  kind: string,
  name: string,
): T {
  return items.find((item) => item.name === name) ?? refuse(`there is no ${kind} ${name}`);
}

const without = <T>(items: readonly T[], item: T | undefined): T[] => items.filter((other) => other !== item);

/** Returns the name of the identity provider that a user belongs to, if there is one. */
export const providerOf = (user: string): string | undefined => /^([^:]*):/.exec(user)?.[1];

function updateUser(policy: Policy, name: string, change: (user: User) => Partial<User>): Policy {
  const user = requireNamed(policy.users, 'user', name);
  return { ...policy, users: policy.users.map((one) => (one === user ? { ...user, ...change(user) } : one)) };
}

function removeUsers(policy: Policy, shouldRemove: (name: string) => boolean): Policy {
  return {
    ...policy,
    users: policy.users.filter(({ name }) => !shouldRemove(name)),
    tokens: policy.tokens.filter(({ user }) => !shouldRemove(user)),
    rates: policy.rates.filter(({ of, name }) => of !== 'user' || !shouldRemove(name)),
  };
}

function requireCustomRole(policy: Policy, name: string): Role {
  return name === ADMIN ? refuse(`the role ${ADMIN} is built in`) : requireNamed(policy.roles, 'role', name);
}

function applyGrant(
  policy: Policy,
  { order, role: name, ...grant }: PolicyRequest<'allow' | 'disallow'>,
): Policy {
  const role = requireCustomRole(policy, name);
  const old = role.grants.find(
    ({ keyspace, prefix }) => keyspace === grant.keyspace && prefix === grant.prefix,
  );
  const oldRights = old?.rights ?? [];
  // Fail if the grant to revoke does not exist, rather than do nothing. Otherwise a grant with a shorter
  // prefix could stay in force while the caller believes that the access was revoked.
  if (order === 'disallow' && !grant.rights.some((right) => oldRights.includes(right)))
    refuse(`role ${name} has no such grant: specify the keyspace and prefix exactly as they were granted`);
  const rights = RIGHTS.filter((right) =>
    grant.rights.includes(right) ? order === 'allow' : oldRights.includes(right),
  );
  const grants: Grant[] = [
    ...without(role.grants, old),
    ...(rights.length > 0 ? [{ ...grant, rights }] : []),
  ];
  return { ...policy, roles: policy.roles.map((one) => (one === role ? { name, grants } : one)) };
}

function removeRole(policy: Policy, name: string): Policy {
  return {
    ...policy,
    roles: without(policy.roles, requireCustomRole(policy, name)),
    users: policy.users.map((user) => ({ ...user, roles: without(user.roles, name) })),
    providers: policy.providers.map((one) => ({
      ...one,
      groups: one.groups.filter(({ role }) => role !== name),
    })),
  };
}

function addToken(policy: Policy, token: Token): Policy {
  const logins = policy.tokens.filter(({ user, isLogin }) => isLogin && user === token.user);
  const oldest = token.isLogin && logins.length >= LOGINS_MAX ? logins[0] : undefined;
  return { ...policy, tokens: [...without(policy.tokens, oldest), token] };
}

function setRate(policy: Policy, { order: _, ...rate }: PolicyRequest<'setRate'>): Policy {
  const { of, name } = rate;
  if (of === 'keyspace' && Buffer.byteLength(name) > KEYSPACE_BYTES_MAX)
    refuse(`a keyspace name has at most ${KEYSPACE_BYTES_MAX} bytes`);
  if (of === 'user' && name !== EVERY_USER) {
    const provider = providerOf(name);
    if (provider === undefined) requireNamed(policy.users, 'user', name);
    else requireNamed(policy.providers, 'provider', provider);
  }
  const others = policy.rates.filter((other) => other.of !== of || other.name !== name);
  return { ...policy, rates: rate.requests + rate.bytes === 0 ? others : [...others, rate] };
}

function setProvider(policy: Policy, { order: _, ...provider }: PolicyRequest<'setProvider'>): Policy {
  const others = policy.providers.filter(({ name }) => name !== provider.name);
  const duplicate = others.find(({ issuer }) => issuer === provider.issuer);
  if (duplicate !== undefined) refuse(`provider ${duplicate.name} already uses that issuer`);
  return { ...policy, providers: [...others, provider] };
}

/** Returns the revocations of a policy, followed by those of `added` that it lacks. */
function joinRevocations(policy: Policy, added?: readonly Revocation[]): Revocation[] {
  return [...(policy.revocations ?? []), ...missingRevocations(policy, added)];
}

function apply(policy: Policy, change: PolicyChange, now: number): Policy {
  switch (change.order) {
    case 'addUser': {
      const { name, password, roles } = change;
      if (policy.users.some((user) => user.name === name)) refuse(`user ${name} already exists`);
      if (password !== null && providerOf(name) !== undefined)
        refuse('users of an identity provider cannot have a Ringkeep password');
      return { ...policy, users: [...policy.users, { name, password, roles: [...new Set(roles)] }] };
    }
    case 'removeUser':
      requireNamed(policy.users, 'user', change.name);
      return removeUsers(policy, (name) => name === change.name);
    case 'setPassword': {
      const tokens = policy.tokens.filter(({ user, isLogin }) => !isLogin || user !== change.name);
      return updateUser({ ...policy, tokens }, change.name, () => ({ password: change.password }));
    }
    case 'grantRole':
      return updateUser(policy, change.name, ({ roles }) => ({
        roles: [...new Set([...roles, change.role])],
      }));
    case 'revokeRole':
      return updateUser(policy, change.name, ({ roles }) =>
        roles.includes(change.role)
          ? { roles: without(roles, change.role) }
          : refuse(`user ${change.name} does not have the role ${change.role}`),
      );
    case 'addRole':
      if (rolesNamed(policy, [change.name]).length > 0) refuse(`role ${change.name} already exists`);
      return { ...policy, roles: [...policy.roles, { name: change.name, grants: [] }] };
    case 'removeRole':
      return removeRole(policy, change.name);
    case 'allow':
    case 'disallow':
      return applyGrant(policy, change);
    case 'addToken':
      return addToken(policy, change.token);
    case 'revokeToken': {
      const token =
        policy.tokens.find(({ id }) => id === change.id) ?? refuse(`there is no token ${change.id}`);
      return { ...policy, tokens: without(policy.tokens, token) };
    }
    case 'setProvider':
      return setProvider(policy, change);
    case 'removeProvider': {
      const providers = without(policy.providers, requireNamed(policy.providers, 'provider', change.name));
      return removeUsers({ ...policy, providers }, (name) => providerOf(name) === change.name);
    }
    case 'setRate':
      return setRate(policy, change);
    case 'revokeCertificate': {
      const { fingerprint, holder, note } = change;
      return withRevocations(
        policy,
        joinRevocations(policy, [{ fingerprint, holder, note, revokedAt: now }]),
      );
    }
    case 'unrevokeCertificate': {
      const revocation =
        findRevocation(policy, change.fingerprint) ?? refuse(`the key ${change.fingerprint} is not revoked`);
      return withRevocations(policy, without(policy.revocations!, revocation));
    }
    case 'replacePolicy':
      // A policy from a backup has no record of a copy, so the cluster's record stays.
      return withRevocations(
        { ...policy, ...change.policy },
        joinRevocations(policy, change.policy.revocations),
      );
  }
}

function validatePolicy(policy: Policy): void {
  const { users, providers, tokens } = policy;
  const roles = [ADMIN_ROLE, ...policy.roles];
  const assignedRoles = [
    ...users.flatMap((user) => user.roles),
    ...providers.flatMap(({ groups }) => groups.map(({ role }) => role)),
  ];
  for (const role of new Set(assignedRoles)) requireNamed(roles, 'role', role);
  for (const user of new Set(tokens.map((token) => token.user))) requireNamed(users, 'user', user);
  for (const provider of new Set(users.flatMap(({ name }) => providerOf(name) ?? [])))
    requireNamed(providers, 'provider', provider);
  const administers = (user: User): boolean =>
    providerOf(user.name) === undefined && new Rights(rolesNamed(policy, user.roles)).isAdmin;
  if (!users.some(administers)) refuse('nobody would be left to administer the cluster');
}

/** Returns the size that counts towards POLICY_BYTES_MAX. Removals have a limit of their own. */
function sizeOf(policy: Policy): number {
  return Buffer.byteLength(serializePolicy(withRevocations(policy, revokedKeysOf(policy))));
}

function revokedKeysOf({ revocations = [] }: Policy): Revocation[] {
  return revocations.filter((one) => !isRemoval(one));
}

/**
 * Returns the policy with a change applied, and without the tokens that have expired by `now`.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function applyChange(policy: Policy, change: PolicyChange, now: number): Policy {
  const changed = apply(policy, change, now);
  // A whole policy brings its own removals, with the times at which they really happened.
  const recorded = change.order === 'replacePolicy' ? changed : recordRemovals(policy, changed, now);
  const applied = boundRemovals(applyHorizon(policy, recorded));
  const next = { ...applied, tokens: applied.tokens.filter(({ expiresAt }) => (expiresAt ?? now) >= now) };
  validatePolicy(next);
  const [before, after] = [policy, next].map(sizeOf);
  const reserveBytes = change.order === 'revokeCertificate' ? REVOCATION_RESERVE_BYTES : 0;
  if (after! > POLICY_BYTES_MAX + reserveBytes && after! > before!)
    refuse(
      `users, roles and tokens are limited to ${POLICY_BYTES_MAX} bytes in total: ` +
        'remove some, or use a provider',
    );
  return next;
}

/**
 * Returns the policy as shown to administrators: without password and token hashes, and including the
 * built-in `admin` role.
 */
export function summarizePolicy(policy: Policy, revision: number): PolicySummary {
  const { users, roles, tokens, providers, rates } = policy;
  const revocations = revokedKeysOf(policy);
  return {
    revision,
    users: users.map(({ password, ...user }) => ({ ...user, hasPassword: password !== null })),
    roles: [ADMIN_ROLE, ...roles],
    tokens: tokens.map(({ hash: _, ...token }) => token),
    providers,
    rates,
    ...(revocations.length > 0 && { revocations }),
  };
}
