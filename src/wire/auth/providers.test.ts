import { describe, expect, it } from 'vitest';
import { KEY_SET, SIGNING_KEY, servePages, signToken } from '../../../test/support/identity-provider.ts';
import {
  applyChange,
  INITIAL_POLICY,
  type Policy,
  type Provider,
  type PublicKey,
} from '../../access/policy/index.ts';
import { Authenticator } from './authenticator.ts';

const PROVIDER: Provider = {
  name: 'sso',
  issuer: 'https://sso.example',
  audience: 'ringkeep',
  jwksUrl: '',
  keys: [SIGNING_KEY as unknown as PublicKey],
  algorithms: ['RS256'],
  clockSkewSeconds: 0,
  userClaim: 'sub',
  groupsClaim: 'groups',
  groups: [{ group: 'staff', role: 'shop' }],
};
const CLAIMS = { iss: PROVIDER.issuer, aud: 'ringkeep', sub: 'ada', groups: ['staff'] };
const CONNECTION = { host: '127.0.0.1', isSecure: true, certificate: null, certificateError: '' };
const ADA = 'sso:ada has shop';

const policyWith = (settings: object): Policy => ({
  ...INITIAL_POLICY,
  users: [{ name: 'sso:added', password: null, roles: [] }],
  providers: [{ ...PROVIDER, ...settings }],
});

async function authenticate(policy: Policy, claims: object, header?: object) {
  const token = await signToken({ ...CLAIMS, ...claims }, header);
  return new Authenticator().authenticate(policy, CONNECTION, `Bearer ${token}`);
}

/** Resolves with the user and roles of a token, or with the message of its refusal. */
function login(settings: object, claims: object = {}, header?: object): Promise<string> {
  const policy = policyWith(settings);
  return authenticate(policy, claims, header).then(
    (user) => `${user.name} has ${user.rolesIn(policy)!.join() || 'no role'}`,
    (error: Error) => error.message,
  );
}

it("gives a token from before a user's removal none of the roles of a namesake", async () => {
  const before = { ...policyWith({}), roles: [{ name: 'shop', grants: [] }] };
  const users = [...INITIAL_POLICY.users, ...before.users];
  const removed = applyChange({ ...before, users }, { order: 'removeUser', name: 'sso:added' }, 50_500);
  const policy = applyChange(
    removed,
    { order: 'addUser', name: 'sso:added', password: null, roles: ['admin'] },
    60_000,
  );
  const rolesOf = async (iat: number, ...groups: string[]) =>
    (await authenticate(policy, { sub: 'added', iat, groups })).rolesIn(policy);
  await expect(rolesOf(49)).rejects.toThrow('before the removal of user sso:added');
  expect(await rolesOf(49, 'staff')).toEqual(['shop']);
  expect(await rolesOf(50)).toEqual(['admin']);
});

describe('the groups claim', () => {
  it.each<[string, object]>([
    ['groups', { groups: 'staff' }],
    ['realm_access.roles', { realm_access: { roles: ['other', 'staff'] } }],
    ['resource_access.my.app.roles', { resource_access: { 'my.app': { roles: ['staff'] } } }],
    ['kubernetes.io.namespace', { kubernetes: { io: 1 }, 'kubernetes.io': { namespace: 'staff' } }],
    ['https://shop.example/roles', { 'https://shop.example/roles': ['staff'] }],
    ['a.b', { 'a.b': 'staff', a: { b: 'other' } }],
    ['scope', { scope: 'openid staff' }],
    ['scp', { scp: 'staff User.Read' }],
    ['scp', { scp: ['openid', 'staff'] }],
  ])('%s gives roles from %j', async (groupsClaim, claims) => {
    expect(await login({ groupsClaim }, claims)).toBe(ADA);
  });

  it.each<[string, object, string]>([
    ['groups', { groups: 'former staff' }, "no group in the token's claim groups is mapped"],
    ['a.b', { 'a.b': 'other', a: { b: 'staff' } }, "no group in the token's claim a.b is mapped"],
    ['realm_access', { realm_access: { roles: ['staff'] } }, 'is an object, not a list of groups'],
    ['realm_access.roles', { realm_access: null }, 'has no claim realm_access.roles'],
    ['constructor.name', {}, 'has no claim constructor.name'],
    ['groups', { groups: undefined, _claim_names: { groups: 'src1' } }, 'has too many groups'],
  ])('%s gives no roles from %j, and the error says why', async (groupsClaim, claims, reason) => {
    expect(await login({ groupsClaim }, claims)).toMatch(new RegExp(`^PERMISSION_DENIED: .*${reason}`));
  });
});

describe('an email address', () => {
  const email = 'bob@example.com';
  const BOB = `sso:${email} has shop`;
  const byEmail = { userClaim: 'email' };
  const custom = 'https://shop.example/email';

  it.each<[object, object]>([
    [byEmail, { email, email_verified: true }],
    [byEmail, { email, email_verified: 'true' }],
    [byEmail, { email, xms_edov: true }],
    [byEmail, { email, xms_edov: '1' }],
    [{ userClaim: custom }, { [custom]: email, [`${custom}_verified`]: true }],
    [{ userClaim: 'mail' }, { mail: email, email, email_verified: true }],
    [{ userClaim: 'preferred_username' }, { preferred_username: email }],
  ])('names the user with %j and %j', async (settings, claims) => {
    expect(await login(settings, claims)).toBe(BOB);
  });

  it.each<[object, object]>([
    [byEmail, { email }],
    [byEmail, { email, email_verified: false }],
    [byEmail, { email, email_verified: 'false' }],
    [byEmail, { email, email_verified: null }],
    [byEmail, { email, email_verified: false, xms_edov: true }],
    [{ userClaim: custom }, { [custom]: email, email: 'eve@example.com', email_verified: true }],
    [{ userClaim: 'user.emailAddress' }, { user: { emailAddress: email } }],
    [{ userClaim: 'username' }, { username: email, email: 'Bob@example.com', email_verified: false }],
    [
      { groupsClaim: 'email', groups: [{ group: email, role: 'shop' }] },
      { sub: email, email },
    ],
    [{ requiredClaims: [{ claim: 'email', value: email }] }, { sub: email, email }],
  ])('is refused with %j and %j, unless unverified addresses are allowed', async (settings, claims) => {
    expect(await login(settings, claims)).toMatch(/^UNAUTHENTICATED: .* has not marked as verified/);
    expect(await login({ ...settings, allowUnverifiedEmail: true }, claims)).toBe(BOB);
  });

  it('need not be verified if the provider settings do not use it', async () => {
    expect(await login({}, { email, email_verified: false })).toBe(ADA);
  });
});

describe('a user without a role', () => {
  it('is refused, unless the user was added or unknown users are allowed', async () => {
    expect(await login({}, { groups: [] })).toMatch(/^PERMISSION_DENIED: no role of user sso:ada allows/);
    expect(await login({}, { groups: [], sub: 'added' })).toBe('sso:added has no role');
    expect(await login({ allowUnknownUsers: true }, { groups: [] })).toBe('sso:ada has no role');
  });

  it('loses an open connection when the last mapped group or the user is removed', async () => {
    const policy = policyWith({});
    expect((await authenticate(policy, {})).rolesIn(policyWith({ groups: [] }))).toBeNull();
    const added = await authenticate(policy, { groups: [], sub: 'added' });
    expect(added.rolesIn({ ...policy, users: [] })).toBeNull();
  });
});

describe('a token', () => {
  it('must have one of the required values of every required claim', async () => {
    const requiredClaims = [
      { claim: 'hd', value: 'a.example' },
      { claim: 'hd', value: 'b.example' },
      { claim: 'auth.mfa', value: 'true' },
    ];
    const loginWith = (claims: object) => login({ requiredClaims }, claims);
    expect(await loginWith({ hd: 'b.example', auth: { mfa: true } })).toBe(ADA);
    expect(await loginWith({ hd: 'c.example', auth: { mfa: true } })).toMatch(/claim hd does not have a/);
    expect(await loginWith({ hd: 'a.example' })).toMatch(/^UNAUTHENTICATED: the token's claim auth.mfa/);
  });

  it('must name the audience in the configured claim', async () => {
    const cognito = { aud: undefined, client_id: 'ringkeep' };
    expect(await login({}, { aud: ['account', 'ringkeep'] })).toBe(ADA);
    expect(await login({}, { aud: 'ringkeep other' })).toMatch(/audience is not ringkeep/);
    expect(await login({}, cognito)).toMatch(/has no claim aud; .*--audience-claim client_id/);
    expect(await login({ audienceClaim: 'client_id' }, cognito)).toBe(ADA);
    expect(await login({ audienceClaim: 'client_id' }, { client_id: 'other' })).toMatch(/audience is not/);
  });

  it.each<[string[] | undefined, string | undefined, boolean]>([
    [undefined, 'JWT', true],
    [undefined, 'application/AT+JWT', true],
    [undefined, 'secevent+jwt', false],
    [['secevent+jwt'], 'secevent+jwt', true],
    [['at+jwt'], 'application/at+jwt', true],
    [['at+jwt'], 'JWT', false],
    [['at+jwt'], undefined, false],
    [['at+jwt', 'JWT'], undefined, true],
  ])('with the permitted types %j and the type %s is accepted: %s', async (tokenTypes, typ, isAccepted) => {
    expect(await login({ tokenTypes }, {}, { typ })).toMatch(isAccepted ? ADA : /^UNAUTHENTICATED: .* typ /);
  });

  it('is refused if it announces a logout', async () => {
    const events = { 'http://schemas.openid.net/event/backchannel-logout': {} };
    expect(await login({}, { events })).toMatch(/^UNAUTHENTICATED: the token is a logout token/);
  });

  it.each([[['ada']], [7], ['']])('is refused if its user claim is %j', async (sub) => {
    expect(await login({}, { sub })).toMatch(/^UNAUTHENTICATED: the token's claim sub is missing or wrong/);
  });

  it("must name the issuer exactly, except for Google's short form", async () => {
    expect(await login({}, { iss: 'https://sso.example/' })).toMatch(/differs from it by a trailing slash/);
    expect(await login({}, { iss: 'sso.example' })).toMatch(/issuer is not a provider/);
    expect(await login({ issuer: 'https://accounts.google.com' }, { iss: 'accounts.google.com' })).toBe(ADA);
  });

  it('is refused if its provider has a setting of a later version', async () => {
    expect(await login({ maxAge: 60 })).toMatch(/^UNAUTHENTICATED: this server is too old to check maxAge/);
  });
});

describe('signing keys', () => {
  it('that are stored must be stored again after a rotation', async () => {
    expect(await login({}, {}, { kid: 'two' })).toMatch(/^UNAUTHENTICATED: .* store them again/);
  });

  it('that cannot be fetched give an error with the cause', async () => {
    const { origin, requests } = await servePages({
      '/keys': KEY_SET,
      '/private': { status: 403 },
      '/moved': { status: 302, headers: { location: '/keys' } },
      '/discovery': { body: '{"jwks_uri":"/keys"}' },
    });
    const loginAt = (jwksUrl: string) => login({ keys: undefined, jwksUrl });
    expect(await loginAt(`${origin}/private`)).toMatch(/^UNAVAILABLE: .*HTTP status 403; .*--jwks-file/);
    expect(await loginAt(`${origin}/moved`)).toMatch(/HTTP status 302; redirects are not followed/);
    expect(await loginAt(`${origin}/typo`)).toMatch(/HTTP status 404/);
    expect(await loginAt(`${origin}/discovery`)).toMatch(/must be the jwks_uri/);
    expect(requests).not.toContain('/keys');
    expect(await loginAt(`${origin}/keys`)).toBe(ADA);
    const stopped = await servePages({});
    stopped.stop();
    expect(await loginAt(stopped.origin)).toMatch(/^UNAVAILABLE: .*ECONNREFUSED/);
  });
});
