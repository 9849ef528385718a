import { describe, expect, it } from 'vitest';
import { LOGINS_MAX } from '../../common/limits.ts';
import {
  applyChange,
  INITIAL_POLICY,
  type Policy,
  type PolicyChange,
  parsePolicyRequest,
  type Token,
} from './index.ts';

const NOW = 1_000_000;
const policyAfter = (...changes: PolicyChange[]): Policy =>
  changes.reduce((policy, change) => applyChange(policy, change, NOW), INITIAL_POLICY);
const user = (name: string, ...roles: string[]): PolicyChange => ({
  order: 'addUser',
  name,
  password: null,
  roles,
});
const token = (id: string, more: Partial<Token> = {}): PolicyChange => ({
  order: 'addToken',
  token: { id, user: 'admin', hash: '', createdAt: 0, expiresAt: null, isLogin: false, note: '', ...more },
});
const ROLE: PolicyChange = { order: 'addRole', name: 'r' };
const SCOPE = { role: 'r', keyspace: 'shop', prefix: 'a' };
const PROVIDER = {
  order: 'setProvider' as const,
  name: 'sso',
  issuer: 'i',
  audience: 'a',
  jwksUrl: 'https://sso.example/keys',
  algorithms: ['ES256'],
  clockSkewSeconds: 0,
  userClaim: 'sub',
  groupsClaim: 'groups',
  groups: [{ group: 'g', role: 'r' }],
};

describe('a change', () => {
  it('adds rights to an existing grant on the same keys, and removes them from it', () => {
    const allowed: PolicyChange[] = [
      ROLE,
      { order: 'allow', ...SCOPE, rights: ['write'] },
      { order: 'allow', ...SCOPE, rights: ['read'] },
    ];
    expect(policyAfter(...allowed).roles[0]!.grants).toEqual([
      { keyspace: 'shop', prefix: 'a', rights: ['read', 'write'] },
    ]);
    expect(
      policyAfter(...allowed, { order: 'disallow', ...SCOPE, rights: ['read', 'watch'] }).roles[0]!.grants[0]!
        .rights,
    ).toEqual(['write']);
    expect(
      policyAfter(...allowed, { order: 'disallow', ...SCOPE, rights: ['read', 'write'] }).roles[0]!.grants,
    ).toEqual([]);
    expect(() =>
      policyAfter(...allowed, { order: 'disallow', ...SCOPE, prefix: 'ab', rights: ['read'] }),
    ).toThrow(/no such grant/);
  });

  it('leaves nothing behind that a later user or role of the same name would inherit', () => {
    const all: PolicyChange[] = [
      ROLE,
      PROVIDER,
      user('ada', 'r'),
      user('sso:bob', 'r'),
      token('1', { user: 'ada' }),
    ];
    for (const name of ['ada', 'sso:eve'])
      all.push({ order: 'setRate', of: 'user', name, requests: 1, bytes: 0 });
    const removed = policyAfter(...all, { order: 'removeRole', name: 'r' });
    expect([removed.users.flatMap(({ roles }) => roles), removed.providers[0]!.groups]).toEqual([
      ['admin'],
      [],
    ]);
    const last: PolicyChange[] = [
      { order: 'removeUser', name: 'ada' },
      { order: 'removeProvider', name: 'sso' },
      { order: 'removeRole', name: 'r' },
    ];
    const { revocations, ...rest } = policyAfter(...all, ...last);
    expect(rest).toEqual(INITIAL_POLICY);
    expect(revocations!.map(({ holder }) => holder)).toEqual([
      'provider sso',
      'role r',
      'user ada',
      'user sso:bob',
    ]);
  });

  it.each<[RegExp, ...PolicyChange[]]>([
    [/nobody would be left/, { order: 'removeUser', name: 'admin' }],
    [
      /nobody would be left/,
      ROLE,
      PROVIDER,
      user('sso:a', 'admin'),
      { order: 'revokeRole', name: 'admin', role: 'admin' },
    ],
    [/built in/, { order: 'removeRole', name: 'admin' }],
    [/role admin already exists/, { order: 'addRole', name: 'admin' }],
    [/user admin already exists/, user('admin')],
    [/no role r/, user('ada', 'r')],
    [/no role r/, PROVIDER],
    [/no provider sso/, user('sso:ada')],
    [/already uses that issuer/, ROLE, PROVIDER, { ...PROVIDER, name: 'twin' }],
    [/no user ada/, token('1', { user: 'ada' })],
    [/no user ada/, { order: 'setRate', of: 'user', name: 'ada', requests: 1, bytes: 0 }],
    [/limited to 262144 bytes/, token('1', { note: 'x'.repeat(300_000) })],
  ])('is refused: %s', (cause, ...changes) => {
    expect(() => policyAfter(...changes)).toThrow(cause);
  });

  it('drops expired tokens, and the oldest login if there are too many', () => {
    const logins = Array.from({ length: LOGINS_MAX + 1 }, (_, n) => token(`login${n}`, { isLogin: true }));
    const ids = policyAfter(token('kept'), token('gone', { expiresAt: NOW - 1 }), ...logins).tokens.map(
      ({ id }) => id,
    );
    expect([ids.length, ...ids.slice(0, 2)]).toEqual([LOGINS_MAX + 1, 'kept', 'login1']);
  });
});

describe('an access command', () => {
  it.each<[RegExp, unknown]>([
    [/order must be one of/, null],
    [/order must be one of/, { order: 'addToken' }],
    [/order must be one of/, { order: 'constructor' }],
    [/password must be a string of 8/, { order: 'setPassword', name: 'ada', password: 'short' }],
    [/name must be/, { order: 'addRole', name: 'router r1' }],
    [/accepts only the fields order, name/, { order: 'addRole', name: 'r', grants: [] }],
    [/keyspace must be/, { order: 'allow', role: 'r', rights: ['read'], prefix: '' }],
    [/prefix must be/, { order: 'allow', ...SCOPE, rights: ['read'], prefix: '\ud800' }],
    [/rights must be/, { order: 'allow', ...SCOPE, rights: [] }],
    ...['none', 'HS256'].map((alg): [RegExp, unknown] => [
      /algorithms must be/,
      { ...PROVIDER, algorithms: [alg] },
    ]),
    ...['http://sso.example/', 'http://127.0.0.1.example/', 'http://localhost@example/', 'file:///keys'].map(
      (jwksUrl): [RegExp, unknown] => [/jwksUrl must be/, { ...PROVIDER, jwksUrl }],
    ),
    [/either a jwksUrl or keys/, { ...PROVIDER, jwksUrl: '' }],
    [/either a jwksUrl or keys/, { ...PROVIDER, keys: [{ kty: 'EC' }] }],
    [/keys must be/, { ...PROVIDER, jwksUrl: '', keys: [{ kty: 'EC', d: 'private' }] }],
    [/requiredClaims must be/, { ...PROVIDER, requiredClaims: [{ claim: 'hd' }] }],
    [/allowUnknownUsers must be/, { ...PROVIDER, allowUnknownUsers: 'false' }],
    [/accepts only the fields/, { ...PROVIDER, requiredClaim: [] }],
  ])('is refused: %s %j', (cause, order) => {
    expect(() => parsePolicyRequest(JSON.stringify(order))).toThrow(cause);
  });

  it('is accepted as written', () => {
    expect(parsePolicyRequest(JSON.stringify(PROVIDER))).toEqual(PROVIDER);
  });
});
