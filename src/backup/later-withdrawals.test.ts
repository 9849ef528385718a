import { expect, it } from 'vitest';
import { applyChange, INITIAL_POLICY, type Policy, type PolicyChange } from '../access/policy/index.ts';
import { withoutWithdrawn } from './later-withdrawals.ts';

const after = (policy: Policy, ...changes: PolicyChange[]): Policy =>
  changes.reduce((last, change) => applyChange(last, change, 1), policy);
const GRANT = { role: 'app', keyspace: 'shop', prefix: '' };
const ADA: PolicyChange = { order: 'addUser', name: 'ada', password: 'first', roles: ['app'] };
const PROVIDER = {
  order: 'setProvider',
  name: 'sso',
  issuer: 'i',
  audience: 'a',
  jwksUrl: 'https://sso.example/keys',
  algorithms: ['ES256'],
  clockSkewSeconds: 0,
  userClaim: 'sub',
  groupsClaim: 'groups',
  groups: [{ group: 'staff', role: 'app' }],
} as const;
const SAVED = after(
  INITIAL_POLICY,
  { order: 'addRole', name: 'app' },
  { order: 'allow', ...GRANT, rights: ['read', 'write'] },
  ADA,
  PROVIDER,
  {
    order: 'addToken',
    token: { id: 't', user: 'ada', hash: '', createdAt: 0, expiresAt: null, isLogin: false, note: '' },
  },
);

it.each<PolicyChange>([
  { order: 'revokeToken', id: 't' },
  { order: 'removeUser', name: 'ada' },
  { order: 'setPassword', name: 'ada', password: 'second' },
  { order: 'revokeRole', name: 'ada', role: 'app' },
  { order: 'removeRole', name: 'app' },
  { order: 'disallow', ...GRANT, rights: ['write'] },
  { order: 'removeProvider', name: 'sso' },
  { ...PROVIDER, groups: [], requiredClaims: [{ claim: 'tenant', value: 'acme' }] },
])('applies a later $order', (change) => {
  const later = after(SAVED, change);
  const { revocations: _, ...expected } = later;
  expect(withoutWithdrawn(SAVED, later)).toEqual(expected);
});

it('takes no later addition, and does not mistake a namesake for the removed user', () => {
  const granted = after(
    SAVED,
    { order: 'grantRole', name: 'ada', role: 'admin' },
    { order: 'addRole', name: 'new' },
  );
  expect(withoutWithdrawn(SAVED, granted)).toEqual(SAVED);
  const replaced = after(SAVED, { order: 'removeUser', name: 'ada' }, ADA);
  expect(withoutWithdrawn(SAVED, replaced)).toMatchObject({ users: INITIAL_POLICY.users, tokens: [] });
});
