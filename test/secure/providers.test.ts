/** Tokens of an identity provider that the test runs on loopback. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { exportJWK, exportSPKI, generateKeyPair, type JWTPayload, SignJWT, UnsecuredJWT } from 'jose';
import { expect, it, onTestFinished } from 'vitest';
import { outcomeOf, SecureCluster } from '../support/secure-cluster.ts';
import { soon } from '../support/wait.ts';

const seconds = (fromNow: number): number => Math.floor(Date.now() / 1_000) + fromNow;

async function startBoth() {
  const site = await SecureCluster.start();
  const pairs = {
    rsa: await generateKeyPair('RS256'),
    ec: await generateKeyPair('ES256'),
    next: await generateKeyPair('RS256'),
  };
  const state = { published: ['rsa', 'ec'] as (keyof typeof pairs)[], fetches: 0 };
  const server = createServer(async (_, response) => {
    state.fetches += 1;
    const keys = await Promise.all(
      state.published.map(async (kid) => ({ ...(await exportJWK(pairs[kid].publicKey)), kid })),
    );
    response.end(JSON.stringify({ keys }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const stop = () => void server.close().closeAllConnections();
  onTestFinished(stop);
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await site.user('readers', { rights: ['read'], keyspace: null, prefix: '' });
  const provider = {
    order: 'setProvider' as const,
    name: 'sso',
    issuer,
    audience: 'ringkeep',
    jwksUrl: `${issuer}/keys`,
    algorithms: ['RS256'],
    clockSkewSeconds: 30,
    userClaim: 'sub',
    groupsClaim: 'groups',
    groups: [{ group: 'staff', role: 'readers' }],
  };
  await site.accessCommand(provider);
  const claims = (more: JWTPayload = {}) => ({
    iss: issuer,
    aud: 'ringkeep',
    sub: 'ada',
    groups: ['staff', 'admin'],
    exp: seconds(600),
    ...more,
  });
  const sign = (
    more?: object,
    kid: keyof typeof pairs = 'rsa',
    key: Parameters<SignJWT['sign']>[0] = pairs[kid].privateKey,
    alg = 'RS256',
  ) => new SignJWT(claims({ ...more })).setProtectedHeader({ alg, kid }).sign(key);
  const get = async (token: string | Promise<string>) =>
    outcomeOf(site.client('r1', { token: await token }).get('k'));
  return { site, pairs, state, stop, provider, claims, sign, get };
}

it('gives a user the roles of mapped groups and their own, at routers and nodes', async () => {
  const { site, sign, get, provider } = await startBoth();
  const token = await sign();
  expect(await site.accessCommand({ order: 'whoami' }, { token })).toMatchObject({
    user: 'sso:ada',
    by: 'provider',
    roles: ['readers'],
  });
  const direct = site.client('n1', { mode: 'direct', token });
  expect(await direct.get('k')).toBeUndefined();
  expect(await outcomeOf(direct.put('k', 1))).toMatch(/^PERMISSION_DENIED: no role of user sso:ada/);
  expect(await get(sign({ sub: 'admin', groups: [] }))).toMatch(
    /^PERMISSION_DENIED: no role of user sso:admin/,
  );
  await site.accessCommand({ ...provider, groups: [] });
  expect(await outcomeOf(direct.get('k'))).toMatch(/^PERMISSION_DENIED/);
  await site.accessCommand({ order: 'addUser', name: 'sso:ada', password: null, roles: ['admin'] });
  await direct.put('k', 1);
  await site.accessCommand({ order: 'removeProvider', name: 'sso' });
  expect(await outcomeOf(direct.get('k'))).toMatch(/^UNAUTHENTICATED: the token's issuer is not a provider/);
});

it('refuses tokens with a wrong signature, audience or validity period, and gives the cause', async () => {
  const { pairs, state, claims, sign, get } = await startBoth();
  const publicAsSecret = Buffer.from(await exportSPKI(pairs.rsa.publicKey));
  const [head, , signature] = (await sign()).split('.');
  const otherBody = (await sign({ sub: 'eve' })).split('.')[1];
  const cases: [string | Promise<string>, RegExp][] = [
    [new UnsecuredJWT(claims()).encode(), /algorithm is not allowed: provider sso signs with RS256/],
    [sign({}, 'rsa', publicAsSecret, 'HS256'), /algorithm is not allowed/],
    [sign({}, 'ec', undefined, 'ES256'), /algorithm is not allowed/],
    [sign({}, 'ec', pairs.rsa.privateKey), /has no key for the token's key id and algorithm/],
    [sign({}, 'rsa', pairs.next.privateKey), /signature is wrong/],
    [`${head}.${otherBody}.${signature}`, /signature is wrong/],
    [sign({ iss: 'https://elsewhere.example' }), /issuer is not a provider/],
    [sign({ aud: 'other' }), /audience is not ringkeep/],
    [sign({ exp: seconds(-60) }), /has expired/],
    [sign({ exp: undefined }), /claim exp is missing/],
    [sign({ nbf: seconds(600) }), /not valid yet/],
    [sign({ sub: undefined }), /claim sub is missing/],
    ['a.b.c', /not issued by this cluster and is not a JSON Web Token/],
    ['x'.repeat(20_000), /at most 16384 bytes/],
  ];
  for (const [token, cause] of cases)
    expect(await get(token)).toMatch(new RegExp(`^UNAUTHENTICATED: .*${cause.source}`));
  expect([await get(sign({ exp: seconds(-5) })), await get(sign({ nbf: seconds(20) }))]).toEqual([
    'allowed',
    'allowed',
  ]);
  expect(state.fetches).toBeLessThanOrEqual(2);
});

it('ends a stream when its token expires, picks up a new key, and survives an outage of the provider', async () => {
  const { site, state, stop, sign, get } = await startBoth();
  const short = site.client('r1', { token: await sign({ exp: seconds(-26) }) });
  await short.get('k');
  state.published.push('next');
  await soon(async () =>
    expect(await outcomeOf(short.get('k'))).toMatch(/^UNAUTHENTICATED: the token has expired/),
  );
  await soon(async () => expect(await get(sign({}, 'next'))).toBe('allowed'));
  stop();
  expect(await get(sign())).toBe('allowed');
  const atFreshNode = site.client('n1', { mode: 'direct', token: await sign() }).ready({ timeoutMs: 3_000 });
  expect(await outcomeOf(atFreshNode)).toMatch(/^UNAVAILABLE: .*the keys of provider sso cannot be fetched/);
});
