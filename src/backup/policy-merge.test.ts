import { expect, it } from 'vitest';
import {
  applyChange,
  type Grant,
  INITIAL_POLICY,
  type Policy,
  type Provider,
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

function merge(
  current: Policy,
  saved: Policy,
  overwrite = false,
  caller: Partial<MergeOptions['caller']> = {},
) {
  const merged = mergePolicy(current, saved, {
    overwrite,
    caller: { user: 'admin', by: 'password', roles: ['admin'], ...caller },
    now: 10,
  });
  applyChange(current, { order: 'replacePolicy', policy: merged.policy, basedOn: 0 }, 10);
  return merged;
}

it('adds everything to a new cluster, and nothing the second time', () => {
  expect(merge(INITIAL_POLICY, SAVED)).toMatchObject({ policy: SAVED, changes: 5 });
  expect(merge(SAVED, SAVED, true)).toEqual({ policy: SAVED, changes: 0, lines: [] });
});

it('withholds a role that has other rights in the cluster from users and groups, unless it overwrites it', () => {
  const current = policyOf({ roles: [{ name: 'app', grants: [ALL] }] });
  const { policy, lines } = merge(current, SAVED);
  expect(policy).toMatchObject({ roles: current.roles, providers: [{ groups: [] }] });
  expect(policy.users.slice(1)).toEqual([user('ada'), user('sso:bob')]);
  expect(lines).toContain(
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
