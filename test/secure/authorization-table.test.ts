/** Every call of the schema and every page, by every kind of caller, with a gRPC client that is not ours. The calls are not taken from the table. */
import { Client, credentials, Metadata, type MethodDefinition, status as Status } from '@grpc/grpc-js';
import { ReflectionService } from '@grpc/reflection';
import { HealthImplementation } from 'grpc-health-check';
import { expect, it, onTestFinished } from 'vitest';
import { POLICY_REQUEST_NAMES, type PolicyRequestName, type Right } from '../../src/access/policy/index.ts';
import { CALLS, type CallRule, SELF_SERVICE_COMMANDS } from '../../src/wire/auth/rules.ts';
import { CLIENT } from '../support/in-process-cluster.ts';
import { packageDefinition } from '../support/package-definition.ts';
import { httpGet, outcomeOf, pemsOf, SecureCluster } from '../support/secure-cluster.ts';

type Method = MethodDefinition<
  unknown,
  { failure?: { code: string } | null; replies?: { failure?: { code: string } }[] }
>;
type Verdict = 'allowed' | 'UNAUTHENTICATED' | 'PERMISSION_DENIED' | 'absent';

interface Who {
  readonly kind: 'stranger' | 'user' | 'node' | 'router';
  readonly rights?: readonly Right[];
  /** Else of the cluster. */
  readonly ofKeyspace?: boolean;
  readonly token?: string;
  readonly pems?: { cert: string; key: string };
}

const KEYSPACE = 'shop';
const key = Buffer.from('k');
const put = { value: Buffer.from('1'), codec: 5 };
/** The bodies for the calls that carry a request, and the rights that each needs. */
const REQUESTS: Record<string, [object, Right[]]> = {
  Session: [{ requests: [{ id: 1, keyspace: KEYSPACE, watch: { now: true } }] }, ['watch']],
  Get: [{ request: { keyspace: KEYSPACE, key } }, ['read']],
  Put: [{ request: { keyspace: KEYSPACE, key, put } }, ['write']],
  Delete: [{ request: { keyspace: KEYSPACE, key } }, ['write']],
  Increment: [{ request: { keyspace: KEYSPACE, key, increment: { delta: 1 } } }, ['write', 'read']],
  Batch: [{ request: { keyspace: KEYSPACE, key, batch: { items: [{ key, put }] } } }, ['write']],
  Transact: [{ request: { transact: { items: [{ keyspace: KEYSPACE, key, put }] } } }, ['write']],
};

function allMethods(): Method[] {
  const services = Object.values(packageDefinition()).filter((item) => !('format' in item));
  const collector = { addService: (service: object) => void services.push(service as never) };
  new HealthImplementation().addToServer(collector);
  new ReflectionService(packageDefinition()).addToServer(collector);
  return services.flatMap((service) => Object.values(service) as Method[]);
}

const nameOf = ({ path }: Method): string => path.slice(path.lastIndexOf('.') + 1);

function expected(call: string, who: Who): Verdict {
  const rule: CallRule | undefined = CALLS[call];
  if (rule === undefined) throw new Error(`${call} is not in the table`);
  if (rule.user === 'none') return 'allowed';
  // There nothing but the certificate is looked at.
  if (call === 'Control/Attach' && who.kind !== 'node') return 'UNAUTHENTICATED';
  if (who.kind === 'stranger') return 'UNAUTHENTICATED';
  const has = (right: Right) => who.rights?.includes(right) === true;
  const ofUser = {
    authenticated: true,
    'per command': true,
    'per request': REQUESTS[call.split('/')[1]!]?.[1].every(has),
    'administer keyspace': has('administer'),
    administer: has('administer') && !who.ofKeyspace,
    never: false,
  }[rule.user];
  return (who.kind === 'user' ? ofUser : rule.members.includes(who.kind)) ? 'allowed' : 'PERMISSION_DENIED';
}

function verdictOf(call: string, code: string | undefined): Verdict {
  if (code === 'UNIMPLEMENTED') return 'absent';
  // No answer is no permission either.
  if (code === 'UNAVAILABLE' || code === 'DEADLINE_EXCEEDED' || code === 'INTERNAL')
    throw new Error(`${call} ended with ${code}`);
  return code === 'UNAUTHENTICATED' || code === 'PERMISSION_DENIED' ? code : 'allowed';
}

/** Gives each call a client id of its own, so that no write is mistaken for a retry of another. */
let calls = 0;

/** Every kind of call is a stream both ways on the wire. */
function callBy(client: Client, method: Method, { token }: Who): Promise<Verdict> {
  const metadata = new Metadata();
  if (token !== undefined) metadata.set('authorization', `Bearer ${token}`);
  const [service, name] = nameOf(method).split('/') as [string, string];
  calls += 1;
  const hello = { ...CLIENT, clientId: Buffer.from(`${calls}`.padStart(16, '0')) };
  const fields = service === 'KeyValue' ? REQUESTS[name]![0] : { keyspace: KEYSPACE, listServices: '*' };
  const call = client.makeBidiStreamRequest(
    method.path,
    method.requestSerialize,
    method.responseDeserialize,
    metadata,
    {
      deadline: Date.now() + 15_000,
    },
  );
  // Some requests are a hello themselves. In that of Links, `role` is the cluster's role instead of the caller's.
  const inline = name === 'Links' ? {} : hello;
  call.write({ ...inline, hello: name === 'Session' || service !== 'KeyValue' ? hello : null, ...fields });
  if (!method.requestStream) call.end();
  return new Promise<string | undefined>((resolve) => {
    call.on('data', ({ failure, replies }) => {
      if (failure || name !== 'Session' || replies.length > 0)
        resolve((failure ?? replies?.[0]?.failure)?.code);
    });
    call.on('error', ({ code }: Error & { code: Status }) => resolve(Status[code]));
  })
    .finally(() => call.cancel())
    .then((code) => verdictOf(nameOf(method), code));
}

async function everybody(site: SecureCluster): Promise<Record<string, Who>> {
  const user = async (name: string, rights: Right[], keyspace: string | null = null): Promise<Who> => ({
    kind: 'user',
    rights,
    ofKeyspace: keyspace !== null,
    ...(await site.user(name, ...(rights.length > 0 ? [{ rights, keyspace, prefix: '' }] : []))),
  });
  return {
    nobody: { kind: 'stranger' },
    'wrong token': { kind: 'stranger', token: 'rk_0000000000000000_x' },
    'no role': await user('none', []),
    reader: await user('reader', ['read']),
    writer: await user('writer', ['write']),
    watcher: await user('watcher', ['watch']),
    operator: await user('operator', ['administer']),
    owner: await user('owner', ['read', 'write', 'watch', 'administer'], KEYSPACE),
    admin: {
      kind: 'user',
      rights: ['read', 'write', 'watch', 'administer'],
      pems: pemsOf(site.certs, 'user', 'admin'),
    },
    node: { kind: 'node', pems: pemsOf(site.certs, 'node', 'n3') },
    router: { kind: 'router', pems: pemsOf(site.certs, 'router', 'r2') },
  };
}

it('answers every call and page, at routers and at nodes, as the table says for each caller', async () => {
  const site = await SecureCluster.start();
  const [found, wanted, served] = [
    {} as Record<string, Verdict>,
    {} as Record<string, Verdict>,
    new Set<string>(),
  ];
  for (const [name, who] of Object.entries(await everybody(site))) {
    for (const at of ['r1', 'n1']) {
      const note = (call: string, verdict: Verdict): void => {
        if (verdict === 'absent') return;
        served.add(call);
        found[`${name} at ${at}: ${call}`] = verdict;
        wanted[`${name} at ${at}: ${call}`] = expected(call, who);
      };
      const [key, cert] = [who.pems?.key, who.pems?.cert].map((pem) => (pem ? Buffer.from(pem) : null));
      const client = new Client(site.address(at), credentials.createSsl(Buffer.from(site.ca), key, cert), {
        'grpc.ssl_target_name_override': 'localhost',
        'grpc.enable_http_proxy': 0,
      });
      onTestFinished(() => client.close());
      for (const method of allMethods()) note(nameOf(method), await callBy(client, method, who));
      const { httpAddress } = site.routers.get(at) ?? site.nodes.get(at)!;
      const get = (path: string) =>
        httpGet(httpAddress!, path, { ca: site.ca, ...who.pems }, who.token && `Bearer ${who.token}`);
      for (const path of (await get('/')).text.match(/\/\w+/g)!) {
        const reply = await get(path);
        // A node that is catching up gives its verdict with the status 503.
        const status = reply.text === '{"ready":false}\n' ? 200 : reply.status;
        expect([200, 401, 403]).toContain(status);
        note(
          `GET ${path}`,
          status === 200 ? 'allowed' : status === 401 ? 'UNAUTHENTICATED' : 'PERMISSION_DENIED',
        );
      }
    }
  }
  expect(found).toEqual(wanted);
  expect([...served].sort()).toEqual(Object.keys(CALLS).sort());
});

it('accepts from a user who is not an administrator only the commands of the table, and only about that user', async () => {
  const site = await SecureCluster.start();
  const byToken = await site.user('ada', { rights: ['administer'], keyspace: KEYSPACE, prefix: '' });
  const byPassword = { username: 'ada', password: 'correct horse' };
  await site.accessCommand({ order: 'setPassword', name: 'ada', password: byPassword.password });
  const grant = { role: 'ada', rights: ['read'], keyspace: null, prefix: '' };
  const about = (user: string): Record<PolicyRequestName, object> => ({
    show: {},
    whoami: {},
    can: { user, operation: 'get', keyspace: '', key: 'k' },
    login: { ttlMs: 1_000 },
    addUser: { name: user, password: null, roles: [] },
    removeUser: { name: user },
    grantRole: { name: user, role: 'admin' },
    revokeRole: { name: user, role: 'ada' },
    addRole: { name: user },
    removeRole: { name: user },
    allow: grant,
    disallow: grant,
    createToken: { user, ttlMs: null, note: '' },
    revokeToken: { id: byToken.token.slice(3, 19) },
    setProvider: {
      name: user,
      issuer: 'i',
      audience: 'a',
      jwksUrl: 'http://127.0.0.1:1/',
      algorithms: ['ES256'],
      clockSkewSeconds: 0,
      userClaim: 'sub',
      groupsClaim: 'groups',
      groups: [],
    },
    removeProvider: { name: user },
    setRate: { of: 'user', name: user, requests: 0, bytes: 0 },
    setPassword: { name: user, password: byPassword.password },
    logout: {},
    revokeCertificate: { fingerprint: '0'.repeat(32), holder: '', note: '', force: false },
    unrevokeCertificate: { fingerprint: '0'.repeat(32) },
    revision: {},
    exportPolicy: {},
    replacePolicy: { policy: { users: [], roles: [], tokens: [], providers: [], rates: [] }, basedOn: 0 },
  });
  const taken = async (
    user: string,
    access: object,
    orders: readonly PolicyRequestName[],
  ): Promise<string[]> => {
    const names = [];
    for (const order of orders) {
      const outcome = await outcomeOf(site.accessCommand({ order, ...about(user)[order] } as never, access));
      if (outcome === 'allowed') names.push(order);
      else expect(outcome, order).toMatch(/^PERMISSION_DENIED/);
    }
    return names.sort();
  };
  const others = POLICY_REQUEST_NAMES.filter((order) => order !== 'logout');
  expect(await taken('admin', byPassword, others)).toEqual(['login', 'whoami']);
  expect(await taken('ada', byPassword, others)).toEqual(
    Object.keys(SELF_SERVICE_COMMANDS)
      .filter((order) => order !== 'logout')
      .sort(),
  );
  expect(await taken('ada', byToken, [...others, 'logout'])).toEqual(['can', 'logout', 'whoami']);
  expect(await outcomeOf(site.accessCommand({ order: 'whoami' }, byToken))).toMatch(
    /^UNAUTHENTICATED: .*revoked/,
  );
});
