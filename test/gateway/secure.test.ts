/** The gateway of a secure cluster: it passes credentials on, and has none of its own. */
import { randomBytes } from 'node:crypto';
import { Socket } from 'node:net';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { issue } from '../../src/certs/index.ts';
import { credentialsOf } from '../../src/client/api/index.ts';
import { certificateFiles } from '../../src/disk/certificate-files.ts';
import type { GatewayOptions } from '../../src/gateway/index.ts';
import { createConnector } from '../../src/wire/dial/index.ts';
import { LARGE_BUFFER_BYTES } from '../../src/wire/dial/send-buffers.ts';

import { HttpClient, openGateway } from '../support/gateway.ts';
import { CLIENT } from '../support/in-process-cluster.ts';
import { LOOPBACK, outcomeOf, pemsOf, SecureCluster } from '../support/secure-cluster.ts';
import { soon } from '../support/wait.ts';

const CART = { rights: ['read', 'write', 'watch'], keyspace: '', prefix: 'cart:' } as const;
const PASSWORD = 'correct horse é';

const bearer = ({ token }: { token: string }) => ({ headers: { authorization: `Bearer ${token}` } });
const basic = (user: string, password: string) => ({
  headers: { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` },
});

async function start(options: Partial<GatewayOptions> = {}) {
  const cluster = await SecureCluster.start();
  await issue(cluster.certs, { role: 'gateway', name: 'gateway', hosts: [...LOOPBACK, 'db.example.com'] });
  const gateway = await openGateway(cluster.url('r1'), { certs: cluster.certs, ...options }, cluster.ca);
  const addUser = (name: string) =>
    cluster.accessCommand({ order: 'addUser', name, password: PASSWORD, roles: ['admin'] });
  return { cluster, gateway, http: gateway.http, addUser };
}

it("acts with its caller's rights, and never with credentials from its environment", async () => {
  const { cluster, http } = await start();
  const ada = await cluster.user('ada', CART);
  const token = (await cluster.accessCommand({ order: 'createToken', user: 'admin', ttlMs: null, note: '' }))
    .token!.secret;
  const admin = certificateFiles(cluster.certs, 'user', 'admin');
  for (const [name, value] of Object.entries({ TOKEN: token, CERT: admin.cert, KEY: admin.key }))
    vi.stubEnv(`RINGKEEP_${name}`, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  // A router's certificate has every right.
  const { ca, cert, key } = certificateFiles(cluster.certs, 'router', 'r1');
  const tempted = await openGateway(
    `${cluster.url('r1')}?token=${token}`,
    { tlsCa: ca, tlsCert: cert, tlsKey: key },
    cluster.ca,
  );
  for (const client of [http, tempted.http]) {
    for (const authorization of [undefined, '', 'Bearer', 'Bearer wrong', 'Digest a']) {
      const { json, headers } = await client.send(
        'GET',
        '/v1/keys/cart:1',
        authorization === undefined ? {} : { headers: { authorization } },
      );
      expect([json.status, json.code, headers['www-authenticate']]).toEqual([
        401,
        'UNAUTHENTICATED',
        'Bearer realm="ringkeep"',
      ]);
    }
    expect((await client.send('PUT', '/v1/keys/cart:1', { ...bearer(ada), json: 1 })).status).toBe(200);
    for (const path of ['/v1/keys/other', '/v1/keys?prefix=c', '/v1/count', '/v1/watch'])
      expect((await client.send('GET', path, bearer(ada))).json).toMatchObject({
        status: 403,
        code: 'PERMISSION_DENIED',
      });
  }
  expect(tempted.lines.map(({ event }) => event)).toEqual(
    expect.arrayContaining(['credentials_ignored', 'no_gateway_certificate']),
  );
  expect(JSON.stringify(tempted.lines)).not.toContain(token);
  expect((await http.send('GET', '/v1/whoami', bearer(ada))).json).toMatchObject({
    user: 'ada',
    by: 'token',
    grants: [CART],
  });
  const withGatewayCertificate = cluster.client('r1', { tls: pemsOf(cluster.certs, 'gateway', 'gateway') });
  expect(await outcomeOf(withGatewayCertificate.get('cart:1'))).toContain('UNAUTHENTICATED');
});

it('refuses a large value without rights unparsed, and has the cluster audit that', async () => {
  const { cluster, http } = await start();
  const { headers } = bearer(await cluster.user('ada', CART));
  const options = {
    headers: { ...headers, 'content-type': 'application/json' },
    body: `[${'1,'.repeat(20_000)}?]`,
  };
  for (const [method, path, keyspace] of [
    ['PUT', 'keys/other', ''],
    ['POST', 'queues/q/messages', '@queue:q'],
  ] as const) {
    expect((await http.send(method, `/v1/${path}`, options)).json.code).toBe('PERMISSION_DENIED');
    await cluster.waitForAuditLine(
      'r1',
      (line) =>
        line.user === 'ada' && line.code === 'PERMISSION_DENIED' && (line.keyspace ?? '') === keyspace,
    );
  }
});

it('logs in and out, and ends the watch of a revoked token', async () => {
  const { http, addUser } = await start();
  await addUser('ada');
  expect((await http.send('GET', '/v1/info')).json).toMatchObject({ secure: true });
  const logIn = (password: string) => http.send('POST', '/v1/login', { json: { username: 'ada', password } });
  expect((await logIn('wrong password')).status).toBe(401);
  const login = bearer((await logIn(PASSWORD)).json);
  const stream = await http.events('/v1/watch', login);
  expect((await stream.next())!.event).toBe('ready');
  expect((await http.send('GET', '/v1/keys/k', login)).status).toBe(404);
  expect((await http.send('POST', '/v1/logout', login)).status).toBe(204);
  expect((await http.send('GET', '/v1/keys/k', login)).status).toBe(401);
  const last = (await stream.next())!;
  expect([last.event, JSON.parse(last.data).code, await stream.next()]).toEqual([
    'problem',
    'UNAUTHENTICATED',
    null,
  ]);
});

it('refuses a pooled password as soon as it is changed', async () => {
  const { cluster, http, addUser } = await start();
  await addUser('ada');
  expect((await http.send('PUT', '/v1/keys/k', { ...basic('ada', PASSWORD), json: 1 })).status).toBe(200);
  await cluster.accessCommand({ order: 'setPassword', name: 'ada', password: 'another password' });
  expect((await http.send('GET', '/v1/keys/k', basic('ada', PASSWORD))).status).toBe(401);
  expect((await http.send('GET', '/v1/keys/k', basic('ada', 'another password'))).json).toBe(1);
});

describe('wrong passwords', () => {
  it('lock out only their sender', async () => {
    const { http, addUser } = await start();
    await Promise.all(['ada', 'bob'].map(addUser));
    const attempt = (user: string, password: string) => http.send('GET', '/v1/keys/k', basic(user, password));
    // Together, these are more than the ten that the cluster allows one host.
    for (let name = 0; name < 8; name++)
      expect((await attempt(`guess${name}`, 'wrong password')).status).toBe(401);
    const guesses = await Promise.all(
      Array.from({ length: 20 }, (_, guess) => attempt('ada', `wrong ${guess}`)),
    );
    expect(guesses.map(({ status }) => status).sort()).toEqual([
      ...Array(5).fill(401),
      ...Array(15).fill(429),
    ]);
    expect((await attempt('bob', PASSWORD)).status).toBe(404);
  });

  // Only Linux has further loopback addresses by default.
  it.runIf(process.platform === 'linux')("count against the HTTP client's address", async () => {
    const { cluster, http, addUser } = await start();
    await addUser('ada');
    const attempt = (password: string, from: string) =>
      http.send('GET', '/v1/keys/k', { ...basic('ada', password), from });
    await Promise.all(Array.from({ length: 6 }, (_, guess) => attempt(`wrong ${guess}`, '127.0.0.3')));
    expect((await attempt(PASSWORD, '127.0.0.2')).status).toBe(404);
    await cluster.waitForAuditLine('r1', ({ host, user }) => host === '127.0.0.3' && user === 'ada');
  });

  it("cannot be spread over made-up addresses without a gateway's certificate", async () => {
    const cluster = await SecureCluster.start();
    const guess = (at: number) => {
      const credentials = credentialsOf(undefined, {
        tls: { ca: cluster.ca },
        username: 'admin',
        password: `wrong password ${at}`,
      })!;
      return createConnector({ ...credentials, forwardedFor: `192.0.2.${at}` }).adminStatus(
        cluster.address('r1'),
        CLIENT,
        30_000,
      );
    };
    expect(await outcomeOf(guess(1))).toContain('UNAUTHENTICATED');
    expect((await cluster.waitForAuditLine('r1', ({ code }) => code === 'UNAUTHENTICATED')).host).toBe(
      '127.0.0.1',
    );
  });
});

it('passes a rate limit on at once, with its headers, but lets a scan wait', async () => {
  const { cluster, http } = await start();
  const ada = bearer(await cluster.user('ada', CART));
  await cluster.accessCommand({ order: 'setRate', of: 'user', name: 'ada', requests: 2, bytes: 0 });
  const refused = await soon(async () => {
    const responses = await Promise.all(
      Array.from({ length: 6 }, () => http.send('GET', '/v1/keys/cart:1?timeoutMs=300000', ada)),
    );
    return responses.find(({ status }) => status === 429) ?? Promise.reject(new Error('nothing was refused'));
  });
  const seconds = `${Math.ceil(refused.json.retryAfterMs / 1_000)}`;
  expect(refused.json).toMatchObject({ code: 'RATE_LIMITED', outcome: 'not_applied' });
  expect(refused.headers).toMatchObject({
    'retry-after': seconds,
    ratelimit: `"requests";r=0;t=${seconds}`,
    'ratelimit-policy': '"requests";q=2;w=1',
    'ratelimit-limit': '2',
  });
  expect((await http.send('GET', '/v1/keys?prefix=cart:&timeoutMs=60000', ada)).status).toBe(200);
});

it('keeps a bounded pool, and shares streams among users', async () => {
  const { cluster, http } = await start({ clientsMax: 2, streamsMax: 2 });
  const [ada, bob, eve] = [
    bearer(await cluster.user('ada', CART)),
    bearer(await cluster.user('bob', CART)),
    bearer(await cluster.user('eve', CART)),
  ];
  const read = async (as: typeof ada) => (await http.send('GET', '/v1/keys/cart:1', as)).json;
  for (const user of [ada, bob, eve, ada]) expect((await read(user)).status).toBe(404);
  const first = await http.events('/v1/watch?prefix=cart:', ada);
  await expect(http.events('/v1/watch?prefix=cart:', ada)).rejects.toThrow('half of the gateway');
  await http.events('/v1/watch?prefix=cart:', bob);
  expect(await read(eve)).toMatchObject({
    status: 503,
    code: 'OVERLOADED',
    detail: expect.stringContaining('--clients-max'),
  });
  first.close();
  await soon(async () => expect((await read(eve)).status).toBe(404));
});

it('gives one user half of the pool, however the credentials are spelled', async () => {
  const { cluster, http } = await start({ clientsMax: 2 });
  const [ada, bob] = [await cluster.user('ada', CART), await cluster.user('bob', CART)];
  for (const scheme of ['Bearer', 'bearer', 'BEARER  '])
    await http.events('/v1/watch?prefix=cart:', { headers: { authorization: `${scheme} ${ada.token}` } });
  const { token } = await cluster.accessCommand({ order: 'createToken', user: 'ada', ttlMs: null, note: '' });
  const statusAs = async (login: typeof ada) =>
    (await http.send('GET', '/v1/keys/cart:1', bearer(login))).status;
  expect([await statusAs({ token: token!.secret }), await statusAs(bob)]).toEqual([503, 404]);
});

it('reports a write as not applied if its credential cannot be verified', async () => {
  const { cluster, http } = await start();
  await cluster.routers.get('r1')!.kill();
  const { json, headers } = await http.send('PUT', '/v1/keys/k', { ...bearer({ token: 'new' }), json: 1 });
  expect([json.status, json.outcome, headers['retry-after']]).toEqual([503, 'not_applied', '1']);
});

it('accepts the names in its certificate, follows a renewal, and explains plain HTTP', async () => {
  const { cluster, gateway, http } = await start();
  const statusAs = async (host: string) => (await http.send('GET', '/v1/info', { headers: { host } })).status;
  expect([await statusAs('db.example.com'), await statusAs('new.example.com')]).toEqual([200, 403]);
  await issue(cluster.certs, { role: 'gateway', name: 'gateway', hosts: [...LOOPBACK, 'new.example.com'] });
  await soon(async () => expect(await statusAs('new.example.com')).toBe(200));
  const { json } = await new HttpClient(`http://${gateway.address}`).send('GET', '/v1/info');
  expect(json).toMatchObject({
    status: 400,
    code: 'TLS_FAILED',
    detail: expect.stringContaining('https://'),
  });
});

it('checks the right to a large value before it parses it, and sees a new grant at once', async () => {
  const { cluster, http } = await start();
  const { headers } = bearer(await cluster.user('ada', CART));
  const invalidJson = `[${'1,'.repeat(10_000)}?]`;
  const statusOf = async (method: string, path: string, body: string): Promise<number> =>
    (
      await http.send(method, `/v1/${path}`, {
        body,
        headers: { ...headers, 'content-type': 'application/json' },
      })
    ).status;
  const transaction = (fields: string): Promise<number> =>
    statusOf('POST', 'transaction', `{"operations":[{"type":"put",${fields},"value":${invalidJson}}]}`);
  expect([
    await statusOf('PUT', 'keys/other', invalidJson),
    await statusOf('PUT', 'shared/carts/keys/cart:1', invalidJson),
    await statusOf('POST', 'queues/jobs/messages', invalidJson),
    await statusOf('PUT', 'queues/jobs/schedules/daily', `{"cron":"0 6 * * *","value":${invalidJson}}`),
    await transaction('"key":"cart:1","keyspace":"other"'),
    await transaction('"key":"cart:1"'),
  ]).toEqual([403, 403, 403, 403, 403, 400]);
  await cluster.accessCommand({ order: 'grantRole', name: 'ada', role: 'admin' });
  expect(await statusOf('PUT', 'keys/other', invalidJson.replace('?', '1'))).toBe(200);
});

it("serves one credential's watches with one client, and ends them all when it is revoked", async () => {
  const { cluster, http } = await start();
  const [ada, bob] = [bearer(await cluster.user('ada', CART)), bearer(await cluster.user('bob', CART))];
  const streams = await Promise.all(
    Array.from({ length: 150 }, () => http.events('/v1/watch?prefix=cart:', ada)),
  );
  const nextEvents = async () =>
    new Set(await Promise.all(streams.map(async ({ next }) => (await next())?.event)));
  expect(await nextEvents()).toEqual(new Set(['ready']));
  await http.send('PUT', '/v1/keys/cart:1', { ...bob, json: 1 });
  expect(await nextEvents()).toEqual(new Set(['message']));
  await cluster.accessCommand({ order: 'removeUser', name: 'ada' });
  await http.send('PUT', '/v1/keys/cart:2', { ...bob, json: 1 });
  expect(await nextEvents()).toEqual(new Set(['problem']));
});

it('sends a large response in pieces, so that an idle connection keeps no buffer of its size', async () => {
  const { cluster, gateway, http } = await start();
  const value = randomBytes(4 * LARGE_BUFFER_BYTES - 100_000);
  await cluster.client('r1', { ...cluster.admin, codec: 'bytes' }).put('large', value);
  const { token } = await cluster.accessCommand({
    order: 'createToken',
    user: 'admin',
    ttlMs: null,
    note: '',
  });
  const writev = vi.spyOn(Socket.prototype, '_writev');
  onTestFinished(() => writev.mockRestore());
  const headers = { authorization: `Bearer ${token!.secret}` };
  expect((await http.send('GET', '/v1/keys/large', { headers })).bytes.equals(value)).toBe(true);
  const port = Number(new URL(gateway.url).port);
  const pieces = writev.mock.calls
    .filter((_, at) => (writev.mock.contexts[at] as Socket).localPort === port)
    .map(([writes]) => writes.reduce((sum, { chunk }) => sum + chunk.length, 0));
  expect(pieces.length).toBeGreaterThanOrEqual(4);
  expect(Math.max(...pieces)).toBeLessThanOrEqual(LARGE_BUFFER_BYTES);
});
