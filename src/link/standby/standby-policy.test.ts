import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import {
  applyChange,
  findPolicyDefect,
  INITIAL_POLICY,
  type Policy,
  type PolicyChange,
  type Provider,
} from '../../access/policy/index.ts';
import { LOGINS_MAX } from '../../common/limits.ts';
import { type Login, standbyPolicy } from './standby-policy.ts';

const CERTIFICATE: Login = { user: 'admin', by: 'certificate' };

const idOf = (id: number): string => `${id}`.padStart(16, '0');
const hashOf = (text: string): string => `scrypt$32768$8$3$${'s'.repeat(22)}$${text.padEnd(43, '_')}`;
const tokensOf = ({ tokens }: Policy): number[] => tokens.map(({ id }) => Number(id));
const namesOf = ({ users }: Policy): string[] => users.map(({ name }) => name);
const changed = (policy: Policy, ...changes: PolicyChange[]): Policy =>
  changes.reduce((last, change) => applyChange(last, change, 0), policy);
const policyOf = (...changes: PolicyChange[]): Policy => changed(INITIAL_POLICY, ...changes);
const user = (name: string, ...roles: string[]): PolicyChange => ({
  order: 'addUser',
  name,
  password: null,
  roles,
});
const password = (name: string, text: string): PolicyChange => ({
  order: 'setPassword',
  name,
  password: hashOf(text),
});
const revoke = (id: number): PolicyChange => ({ order: 'revokeToken', id: idOf(id) });
const token = (id: number, name: string, isLogin = false): PolicyChange => ({
  order: 'addToken',
  token: { id: idOf(id), user: name, hash: 'h'.repeat(43), createdAt: 0, expiresAt: null, isLogin, note: '' },
});
const provider = (settings: Partial<Provider> = {}): PolicyChange => ({
  order: 'setProvider',
  name: 'sso',
  issuer: 'issuer',
  audience: 'eu',
  jwksUrl: 'https://sso.example/keys',
  algorithms: ['ES256'],
  clockSkewSeconds: 0,
  userClaim: 'sub',
  groupsClaim: 'groups',
  groups: [{ group: 'ops', role: 'admin' }],
  ...settings,
});

/** Returns the standby's next policy. It checks that a server accepts it, and that a second copy changes nothing. */
function copy(primary: Policy, standby: Policy, login = CERTIFICATE): Policy {
  const once = (current: Policy): Policy => {
    const policy = standbyPolicy(primary, current, login, { source: 'primary', revision: 1 });
    expect(findPolicyDefect(policy)).toBeNull();
    return changed(current, { order: 'replacePolicy', policy, basedOn: 0 });
  };
  const next = once(standby);
  expect(once(next)).toEqual(next);
  return next;
}

it("tells revoked tokens from a cluster's own, also if they were revoked before the first copy back", () => {
  const eu = policyOf(token(1, 'admin'), token(2, 'admin', true));
  const us = copy(eu, policyOf(token(3, 'admin')));
  expect(tokensOf(copy(changed(eu, revoke(1), revoke(2)), us))).toEqual([3]);
  const rejoined = copy(changed(us, revoke(1)), changed(eu, token(4, 'admin', true)));
  expect(tokensOf(rejoined)).toEqual([2, 3, 4]);
  expect(tokensOf(copy(changed(rejoined, revoke(3)), us))).toEqual([2, 4]);
});

it("keeps the standby's own administrators, whoever copies", () => {
  const eu = policyOf(password('admin', 'eu'));
  const own = policyOf(password('admin', 'us'), user('link', 'admin'), token(1, 'link'), provider());
  const us = copy(eu, own);
  expect(us).toMatchObject(own);
  const logins: Login[] = [
    { user: 'admin', by: 'password' },
    { user: 'link', by: 'token', tokenId: idOf(1) },
    { user: 'sso:ada', by: 'provider' },
  ];
  for (const login of logins) expect(copy(eu, own, login)).toEqual(us);
  expect(copy(us, eu).users[0]).toEqual(eu.users[0]);
});

it('overwrites the ordinary users, passwords and tokens that were made on the standby', () => {
  const eu = policyOf(user('app'), password('app', 'eu'));
  const us = copy(eu, INITIAL_POLICY);
  expect(
    copy(
      eu,
      changed(us, user('bob'), password('app', 'us'), token(1, 'app'), {
        order: 'grantRole',
        name: 'app',
        role: 'admin',
      }),
    ),
  ).toEqual(us);
});

it("ends logins with their user, and an ordinary user's also with the password", () => {
  const eu = policyOf(user('app'), user('ops', 'admin'), password('app', 'a'), password('ops', 'b'));
  const us = changed(copy(eu, INITIAL_POLICY), token(1, 'app', true), token(2, 'ops', true));
  expect(copy(eu, us)).toEqual(us);
  const rotated = changed(eu, password('app', 'c'), password('ops', 'd'));
  expect(copy(rotated, us)).toMatchObject({ users: rotated.users, tokens: [{ user: 'ops' }] });
  expect(tokensOf(copy(changed(eu, { order: 'removeUser', name: 'ops' }), us))).toEqual([1]);
});

it('bounds the logins of a user', () => {
  const eu = policyOf(user('app'), token(0, 'app', true));
  let us = copy(eu, INITIAL_POLICY);
  for (let id = 1; id < 2 * LOGINS_MAX; id++) us = copy(eu, changed(us, token(id, 'app', true)));
  expect(us.tokens).toHaveLength(LOGINS_MAX + 1);
});

it.each<[Login, string | null, number[]]>([
  [{ user: 'link', by: 'certificate' }, null, []],
  [{ user: 'link', by: 'password' }, hashOf('link'), []],
  [{ user: 'link', by: 'token', tokenId: idOf(1) }, null, [1]],
  [{ user: 'sso:ada', by: 'provider' }, null, []],
])('keeps the withdrawn login %j only while it is in use', (login, hash, tokens) => {
  const eu = policyOf(
    user('link', 'admin'),
    password('link', 'link'),
    token(1, 'link'),
    token(2, 'link'),
    provider(),
  );
  const us = copy(INITIAL_POLICY, copy(eu, INITIAL_POLICY), login);
  expect(us.users.slice(1)).toEqual([{ name: login.user, roles: ['admin'], password: hash }]);
  expect(tokensOf(us)).toEqual(tokens);
  expect(us.providers.map(({ groups }) => groups)).toEqual(login.by === 'provider' ? [[]] : []);
  expect(copy(INITIAL_POLICY, us)).toMatchObject(INITIAL_POLICY);
});

it("does not let an ordinary user's credentials administer the standby under the same name", () => {
  const own = policyOf(user('ops', 'admin'), token(2, 'ops'));
  expect(copy(policyOf(user('ops'), password('ops', 'eu'), token(1, 'ops')), own)).toMatchObject(own);
});

it("keeps the standby's own settings of a provider, follows its groups, and refuses a conflict", () => {
  const us = copy(policyOf(provider()), policyOf(provider({ audience: 'us' })));
  const groups = [{ group: 'others', role: 'admin' }];
  expect(copy(policyOf(provider({ groups })), us).providers).toMatchObject([{ audience: 'us', groups }]);
  for (const conflict of [{ name: 'other' }, { issuer: 'other' }])
    expect(() => copy(policyOf(provider(conflict)), us)).toThrow('conflicts with');
});

it('keeps the record when a backup is restored', () => {
  const eu = policyOf(user('ops', 'admin'));
  const us = changed(copy(eu, INITIAL_POLICY), { order: 'replacePolicy', policy: eu, basedOn: 0 });
  expect(namesOf(copy(INITIAL_POLICY, us))).toEqual(['admin']);
});

it('reads and writes the golden record', () => {
  const eu = policyOf(password('admin', 'eu'), user('ops', 'admin'), token(1, 'admin'), provider());
  const golden: Policy = JSON.parse(
    readFileSync(new URL('../../../test/golden/standby-policy.json', import.meta.url), 'utf8'),
  );
  expect(copy(eu, INITIAL_POLICY)).toEqual(golden);
  expect(copy(INITIAL_POLICY, golden)).toMatchObject(INITIAL_POLICY);
});
