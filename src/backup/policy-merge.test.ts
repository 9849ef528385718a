import { expect, it } from 'vitest';
import {
  applyChange,
  type Grant,
  INITIAL_POLICY,
  type Policy,
  type PolicyChange,
  type Provider,
  removedAt,
  type Token,
} from '../access/policy/index.ts';
import { type MergeOptions, mergePolicy } from './policy-merge.ts';

const READ: Grant = { rights: ['read'], keyspace: 'shop', prefix: '' };
const ALL: Grant = { rights: ['read', 'write', 'watch', 'administer'], keyspace: null, prefix: '' };
const PROVIDER: Provider = {
  name: 'sso',
  issuer: 'i',
  audience: 'a',
  jwksUrl: 'https://sso.example/keys',
  algorithms: ['ES256'],
  clockSkewSeconds: 0,
  userClaim: 'sub',
  groupsClaim: 'groups',
  groups: [{ group: 'staff', role: 'app' }],
};
const user = (name: string, ...roles: string[]) => ({ name, roles, password: null });
const token = (id: string, owner: string): Token => ({
  id,
  user: owner,
  hash: id,
  createdAt: 0,
  expiresAt: null,
  isLogin: false,
  note: '',
});
const policyOf = (parts: Partial<Policy>): Policy => ({
  ...INITIAL_POLICY,
  ...parts,
  users: [...INITIAL_POLICY.users, ...(parts.users ?? [])],
});
const SAVED = policyOf({
  roles: [{ name: 'app', grants: [READ] }],
  users: [user('ada', 'app'), user('sso:bob', 'app')],
  tokens: [token('t1', 'ada')],
  providers: [PROVIDER],
});

const CALLER = { user: 'admin', by: 'password', roles: ['admin'] } as const;

function merge(
  current: Policy,
  saved: Policy,
  overwrite = false,
  caller: Partial<MergeOptions['caller']> = {},
) {
  const merged = mergePolicy(current, saved, {
    overwrite,
    isSameCluster: false,
    caller: { ...CALLER, ...caller },
    now: 10,
  });
  applyChange(current, { order: 'replacePolicy', policy: merged.policy, basedOn: 0 }, 10);
  return merged;
}

it('adds everything to a new cluster, and nothing the second time', () => {
  expect(merge(INITIAL_POLICY, SAVED)).toMatchObject({ policy: SAVED, changes: 5 });
  expect(merge(SAVED, SAVED, true)).toEqual({ policy: SAVED, changes: 0, lines: [], skipped: [] });
});

const after = (policy: Policy, now: number, ...changes: PolicyChange[]): Policy =>
  changes.reduce((last, change) => applyChange(last, change, now), policy);

it.each<PolicyChange>([
  { order: 'revokeToken', id: 't1' },
  { order: 'removeUser', name: 'ada' },
  { order: 'removeUser', name: 'sso:bob' },
  { order: 'removeRole', name: 'app' },
  { order: 'removeProvider', name: 'sso' },
])('never undoes $order, and does not count that as skipped', (change) => {
  const current = after(SAVED, 5, change);
  for (const overwrite of [false, true])
    expect(merge(current, SAVED, overwrite)).toMatchObject({ policy: current, changes: 0, skipped: [] });
});

it.each<PolicyChange>([
  { ...PROVIDER, order: 'setProvider', groups: [] },
  { order: 'revokeRole', name: 'ada', role: 'app' },
  { order: 'disallow', role: 'app', ...READ },
  { order: 'setPassword', name: 'ada', password: 'later' },
])('undoes $order only if it overwrites another cluster, which cannot know that it came later', (change) => {
  const current = after(SAVED, 5, change);
  expect(merge(current, SAVED)).toMatchObject({ policy: current, changes: 0, skipped: [] });
  expect(merge(current, SAVED, true).changes).toBeGreaterThan(0);
  const own = mergePolicy(current, SAVED, { overwrite: true, isSameCluster: true, caller: CALLER, now: 10 });
  expect(own).toMatchObject({ policy: current, changes: 0, skipped: [] });
});

it("takes later rights away if it overwrites the backup's own cluster", () => {
  const current = after(
    SAVED,
    5,
    { order: 'grantRole', name: 'ada', role: 'admin' },
    { order: 'allow', role: 'app', ...ALL },
  );
  const own = mergePolicy(current, SAVED, { overwrite: true, isSameCluster: true, caller: CALLER, now: 10 });
  expect(own.policy).toEqual(SAVED);
});

it("gives a namesake none of a removed user's credentials, and restores no login", () => {
  const current = after(
    SAVED,
    5,
    { order: 'removeUser', name: 'ada' },
    { order: 'addUser', ...user('ada', 'app'), password: 'of the namesake' },
  );
  for (const overwrite of [false, true]) expect(merge(current, SAVED, overwrite).policy).toEqual(current);
  const withLogin = { ...SAVED, tokens: [{ ...token('t2', 'ada'), isLogin: true }] };
  for (const overwrite of [false, true])
    expect(merge(INITIAL_POLICY, withLogin, overwrite).policy.tokens).toEqual([]);
});

it("adds nothing to the backup's own cluster or a former standby, even without a record of removals", () => {
  const caller = { user: 'admin', by: 'certificate', roles: ['admin'] } as const;
  const saved = { ...SAVED, users: SAVED.users.map((one) => ({ ...one, password: 'earlier' })) };
  const own = mergePolicy(INITIAL_POLICY, saved, { overwrite: false, isSameCluster: true, caller, now: 10 });
  expect(own).toMatchObject({ policy: INITIAL_POLICY, changes: 0 });
  expect(own.lines).toContain('Skip user ada: it may have been removed here.');
  expect(own.skipped).toEqual([]);
  const standby = merge({ ...INITIAL_POLICY, copied: { source: 'eu', revision: 1, items: [] } }, SAVED, true);
  expect(standby.changes).toBe(0);
  expect(standby.skipped).toContainEqual(expect.stringContaining('Skip user ada'));
});

it("brings the backup's removals to a new cluster, and users who were added again after them", () => {
  const removed = after(SAVED, 5, { order: 'removeUser', name: 'ada' });
  const first = merge(INITIAL_POLICY, removed).policy;
  expect(removedAt(first, 'user', 'ada')).toBe(5);
  expect(merge(first, SAVED).changes).toBe(0);
  const again = after(removed, 6, { order: 'addUser', ...user('ada') });
  expect(merge(first, again).lines).toEqual(['Add user ada.']);
  expect(removedAt(merge(policyOf({ users: [user('ada')] }), removed).policy, 'user', 'ada')).toBe(0);
});

it('withholds a role that has other rights in the cluster from users and groups, unless it overwrites it', () => {
  const current = policyOf({ roles: [{ name: 'app', grants: [ALL] }] });
  const { policy, skipped } = merge(current, SAVED);
  expect(policy).toMatchObject({ roles: current.roles, providers: [{ groups: [] }] });
  expect(policy.users.slice(1)).toEqual([user('ada'), user('sso:bob')]);
  expect(skipped).toContain(
    'Withhold role app from user ada: the role has other rights here than in the backup.',
  );
  expect(merge(current, SAVED, true).policy).toEqual(SAVED);
});

it('gives no token to a user who has more rights now, and no user to another provider of the same name', () => {
  const current = policyOf({
    users: [user('ada', 'admin')],
    providers: [{ ...PROVIDER, issuer: 'other', groups: [] }],
  });
  const { policy, lines } = merge(current, SAVED);
  expect(policy).toMatchObject({ users: current.users, tokens: [], providers: current.providers });
  expect(lines).toContain('Skip token t1 of user ada: the user has other rights here than in the backup.');
  expect(lines).toContain('Skip user sso:bob: its identity provider is not restored.');
});

it('never takes the rights or the password of the administrator who restores', () => {
  const ada = { ...user('ada', 'app'), password: 'current' };
  const current = policyOf({ roles: [{ name: 'app', grants: [ALL] }], users: [ada] });
  const { policy, lines } = merge(current, SAVED, true, { user: 'ada', roles: ['app'] });
  expect(policy.users).toContainEqual(ada);
  expect(policy.roles).toEqual(current.roles);
  expect(lines).toContain('Keep role app: overwriting it could lock out the administrators.');
});

it('keeps the password and the login of an administrator who restores after `ringkeep login`', () => {
  const login = { ...token('t2', 'ada'), isLogin: true };
  const current = policyOf({ users: [{ ...user('ada', 'admin'), password: 'current' }], tokens: [login] });
  const saved = policyOf({ users: [{ ...user('ada', 'admin'), password: 'forgotten' }] });
  expect(merge(current, saved, true, { user: 'ada', by: 'token' }).policy).toEqual(current);
  expect(merge(current, saved, true).policy).toEqual(saved);
});

it.each(['admin', 'app'])(
  'keeps the provider and the group role %s of an administrator who restores',
  (role) => {
    const current = policyOf({
      roles: [{ name: 'app', grants: [ALL] }],
      providers: [{ ...PROVIDER, groups: [{ group: 'operators', role }] }],
    });
    const { policy, lines } = merge(current, SAVED, true, { user: 'sso:eve', by: 'provider', roles: [role] });
    expect(policy.providers).toEqual(current.providers);
    expect(policy.roles).toEqual(role === 'app' ? current.roles : SAVED.roles);
    expect(lines).toContain('Keep identity provider sso: overwriting it could lock out the administrators.');
  },
);
