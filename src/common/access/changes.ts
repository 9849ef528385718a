/**
 * What an order makes of a policy. Secrets come in as their hashes.
 * INVARIANT: nothing names a role, a user or a provider that is not there, so a name that is used again inherits nothing.
 * INVARIANT: one user at least, beside those of providers, administers the cluster.
 */
import { RingkeepError } from '../errors.ts';
import { KEYSPACE_BYTES_MAX, LOGINS_MAX, POLICY_BYTES_MAX } from '../limits.ts';
import type { Order, OrderName, ShownPolicy } from './orders.ts';
import {
  ADMIN,
  ADMIN_ROLE,
  EVERY_USER,
  type Grant,
  type Policy,
  RIGHTS,
  type Role,
  rolesNamed,
  type Token,
  type User,
} from './policy.ts';
import { Rights } from './rights.ts';

/** An order whose `password` is a hash by now; those about tokens have become one of two. */
export type Change =
  | Order<Exclude<OrderName, 'show' | 'whoami' | 'can' | 'login' | 'logout' | 'createToken'>>
  | { readonly order: 'addToken'; readonly token: Token };

function refuse(why: string): never {
  throw new RingkeepError('INVALID_ARGUMENT', why);
}

/** Returns the item of that name. @throws RingkeepError INVALID_ARGUMENT */
export function named<T extends { readonly name: string }>(
  items: readonly T[],
  what: string,
  name: string,
): T {
  return items.find((item) => item.name === name) ?? refuse(`there is no ${what} ${name}`);
}

const without = <T>(items: readonly T[], item: T | undefined): T[] => items.filter((other) => other !== item);
const providerOf = (user: string): string | undefined => /^([^:]*):/.exec(user)?.[1];

function withUser(policy: Policy, name: string, change: (user: User) => Partial<User>): Policy {
  const user = named(policy.users, 'user', name);
  return { ...policy, users: policy.users.map((one) => (one === user ? { ...user, ...change(user) } : one)) };
}

function withoutUsers(policy: Policy, goes: (name: string) => boolean): Policy {
  return {
    ...policy,
    users: policy.users.filter(({ name }) => !goes(name)),
    tokens: policy.tokens.filter(({ user }) => !goes(user)),
    rates: policy.rates.filter(({ of, name }) => of !== 'user' || !goes(name)),
  };
}

function ownRole(policy: Policy, name: string): Role {
  return name === ADMIN ? refuse(`the role ${ADMIN} is built in`) : named(policy.roles, 'role', name);
}

function withGrant(policy: Policy, { order, role: name, ...grant }: Order<'allow' | 'disallow'>): Policy {
  const role = ownRole(policy, name);
  const old = role.grants.find(
    ({ keyspace, prefix }) => keyspace === grant.keyspace && prefix === grant.prefix,
  );
  const had = old?.rights ?? [];
  // To say nothing would leave a wider grant in force behind the back of who meant to end it.
  if (order === 'disallow' && !grant.rights.some((right) => had.includes(right)))
    refuse(`role ${name} has no such grant: name the keyspace and the prefix as they were allowed`);
  const rights = RIGHTS.filter((right) =>
    grant.rights.includes(right) ? order === 'allow' : had.includes(right),
  );
  const grants: Grant[] = [
    ...without(role.grants, old),
    ...(rights.length > 0 ? [{ ...grant, rights }] : []),
  ];
  return { ...policy, roles: policy.roles.map((one) => (one === role ? { name, grants } : one)) };
}

function withoutRole(policy: Policy, name: string): Policy {
  return {
    ...policy,
    roles: without(policy.roles, ownRole(policy, name)),
    users: policy.users.map((user) => ({ ...user, roles: without(user.roles, name) })),
    providers: policy.providers.map((one) => ({
      ...one,
      groups: one.groups.filter(({ role }) => role !== name),
    })),
  };
}

function withToken(policy: Policy, token: Token): Policy {
  const logins = policy.tokens.filter(({ user, isLogin }) => isLogin && user === token.user);
  const oldest = token.isLogin && logins.length >= LOGINS_MAX ? logins[0] : undefined;
  return { ...policy, tokens: [...without(policy.tokens, oldest), token] };
}

function withRate(policy: Policy, { order: _, ...rate }: Order<'setRate'>): Policy {
  const { of, name } = rate;
  if (of === 'keyspace' && Buffer.byteLength(name) > KEYSPACE_BYTES_MAX)
    refuse(`a keyspace name has at most ${KEYSPACE_BYTES_MAX} bytes`);
  if (of === 'user' && name !== EVERY_USER) {
    const provider = providerOf(name);
    if (provider === undefined) named(policy.users, 'user', name);
    else named(policy.providers, 'provider', provider);
  }
  const others = policy.rates.filter((other) => other.of !== of || other.name !== name);
  return { ...policy, rates: rate.requests + rate.bytes === 0 ? others : [...others, rate] };
}

function withProvider(policy: Policy, { order: _, ...provider }: Order<'setProvider'>): Policy {
  const others = policy.providers.filter(({ name }) => name !== provider.name);
  const twin = others.find(({ issuer }) => issuer === provider.issuer);
  if (twin !== undefined) refuse(`provider ${twin.name} has that issuer`);
  return { ...policy, providers: [...others, provider] };
}

function apply(policy: Policy, change: Change): Policy {
  switch (change.order) {
    case 'addUser': {
      const { name, password, roles } = change;
      if (policy.users.some((user) => user.name === name)) refuse(`there is a user ${name} already`);
      if (password !== null && providerOf(name) !== undefined)
        refuse('users of a provider have no password here');
      return { ...policy, users: [...policy.users, { name, password, roles: [...new Set(roles)] }] };
    }
    case 'removeUser':
      named(policy.users, 'user', change.name);
      return withoutUsers(policy, (name) => name === change.name);
    case 'setPassword': {
      const tokens = policy.tokens.filter(({ user, isLogin }) => !isLogin || user !== change.name);
      return withUser({ ...policy, tokens }, change.name, () => ({ password: change.password }));
    }
    case 'grantRole':
      return withUser(policy, change.name, ({ roles }) => ({ roles: [...new Set([...roles, change.role])] }));
    case 'revokeRole':
      return withUser(policy, change.name, ({ roles }) =>
        roles.includes(change.role)
          ? { roles: without(roles, change.role) }
          : refuse(`user ${change.name} does not have the role ${change.role}`),
      );
    case 'addRole':
      if (rolesNamed(policy, [change.name]).length > 0) refuse(`there is a role ${change.name} already`);
      return { ...policy, roles: [...policy.roles, { name: change.name, grants: [] }] };
    case 'removeRole':
      return withoutRole(policy, change.name);
    case 'allow':
    case 'disallow':
      return withGrant(policy, change);
    case 'addToken':
      return withToken(policy, change.token);
    case 'revokeToken': {
      const token =
        policy.tokens.find(({ id }) => id === change.id) ?? refuse(`there is no token ${change.id}`);
      return { ...policy, tokens: without(policy.tokens, token) };
    }
    case 'setProvider':
      return withProvider(policy, change);
    case 'removeProvider': {
      const providers = without(policy.providers, named(policy.providers, 'provider', change.name));
      return withoutUsers({ ...policy, providers }, (name) => providerOf(name) === change.name);
    }
    case 'setRate':
      return withRate(policy, change);
  }
}

function checkWhole(policy: Policy): void {
  const { users, providers, tokens } = policy;
  const roles = [ADMIN_ROLE, ...policy.roles];
  const given = [
    ...users.flatMap((user) => user.roles),
    ...providers.flatMap(({ groups }) => groups.map(({ role }) => role)),
  ];
  for (const role of new Set(given)) named(roles, 'role', role);
  for (const user of new Set(tokens.map((token) => token.user))) named(users, 'user', user);
  for (const provider of new Set(users.flatMap(({ name }) => providerOf(name) ?? [])))
    named(providers, 'provider', provider);
  const administers = (user: User): boolean =>
    providerOf(user.name) === undefined && new Rights(rolesNamed(policy, user.roles)).administers;
  if (!users.some(administers)) refuse('nobody would be left to administer the cluster');
}

/** Returns the changed policy, without the tokens that have run out by `now`. @throws RingkeepError INVALID_ARGUMENT */
export function changed(policy: Policy, change: Change, now: number): Policy {
  const applied = apply(policy, change);
  const next = { ...applied, tokens: applied.tokens.filter(({ expiresAt }) => (expiresAt ?? now) >= now) };
  checkWhole(next);
  const [before, after] = [policy, next].map((one) => Buffer.byteLength(JSON.stringify(one)));
  if (after! > POLICY_BYTES_MAX && after! > before!)
    refuse(
      `users, roles and tokens may take ${POLICY_BYTES_MAX} bytes together: remove some, or use a provider`,
    );
  return next;
}

/** Returns what an administrator is shown. */
export function shownPolicy(
  { users, roles, tokens, providers, rates }: Policy,
  revision: number,
): ShownPolicy {
  return {
    revision,
    users: users.map(({ password, ...user }) => ({ ...user, hasPassword: password !== null })),
    roles: [ADMIN_ROLE, ...roles],
    tokens: tokens.map(({ hash: _, ...token }) => token),
    providers,
    rates,
  };
}
