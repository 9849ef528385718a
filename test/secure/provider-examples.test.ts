/**
 * Runs the shell examples of docs/operate/identity-providers.md, and logs in with tokens that have the claims which
 * each provider documents.
 * INVARIANT: no real provider is contacted. Every --jwks-url is rewritten to a stand-in on loopback.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runProgram } from '../support/command.ts';
import { KEY_SET, servePages, signToken } from '../support/identity-provider.ts';
import { outcomeOf, SecureCluster } from '../support/secure-cluster.ts';
import { ShellUser } from '../support/shell-user.ts';
import { ROOT } from '../support/user-project.ts';

interface Example {
  /** The host and path at which the provider publishes its keys. Absent if they are not public. */
  readonly keysAt?: string;
  readonly header?: object;
  /** The claims of a token that the example must accept as `user`. */
  readonly claims: object;
  readonly user: string;
  /** Changes to `claims`, each with the user that the token then names, or with the error that it gets. */
  readonly variations: readonly (readonly [claims: object, outcome: string | RegExp])[];
}

const TENANT = 'aaaabbbb-0000-cccc-1111-dddd2222eeee';
const POOL = 'cognito-idp.eu-west-1.amazonaws.com/eu-west-1_Example';
const UUID = '5d1c8a0e-7b3f-4c52-9e61-0a2b4c6d8e0f';
const NO_ROLE = /^PERMISSION_DENIED: no role of user \S+ allows a login/;
const WRONG_AUDIENCE = /^UNAUTHENTICATED: the token's audience/;

const googleServiceAccount = (email: string) => ({ email, hd: undefined, azp: '1047', sub: '1047' });
const kubernetesServiceAccount = (namespace: string, name: string) => ({
  sub: `system:serviceaccount:${namespace}:${name}`,
  'kubernetes.io': { namespace, pod: { name: 'pod-0', uid: UUID }, serviceaccount: { name, uid: UUID } },
});

/** The examples by their headings in the manual. */
const EXAMPLES: Record<string, Example> = {
  'Any provider': {
    keysAt: 'login.example.com/keys',
    claims: { iss: 'https://login.example.com', aud: 'ringkeep', sub: 'ada', groups: ['developers'] },
    user: 'sso:ada',
    variations: [[{ groups: ['sales'] }, NO_ROLE]],
  },
  Keycloak: {
    keysAt: 'sso.example.com/realms/acme/protocol/openid-connect/certs',
    header: { typ: 'JWT' },
    claims: {
      iss: 'https://sso.example.com/realms/acme',
      aud: ['ringkeep', 'account'],
      sub: UUID,
      typ: 'Bearer',
      azp: 'cart',
      scope: 'profile email',
      preferred_username: 'ada',
      email: 'ada@example.com',
      email_verified: false,
      realm_access: { roles: ['offline_access'] },
      resource_access: { ringkeep: { roles: ['writer'] }, account: { roles: ['view-profile'] } },
    },
    user: `keycloak:${UUID}`,
    variations: [
      [{ typ: 'ID' }, /^UNAUTHENTICATED: the token's claim typ/],
      [{ resource_access: { wiki: { roles: ['writer'] } } }, NO_ROLE],
    ],
  },
  Auth0: {
    keysAt: 'acme.eu.auth0.com/.well-known/jwks.json',
    header: { typ: 'JWT' },
    claims: {
      iss: 'https://acme.eu.auth0.com/',
      sub: 'auth0|64f1',
      azp: 'Xy12',
      scope: 'openid profile',
      aud: ['https://ringkeep.example.com', 'https://acme.eu.auth0.com/userinfo'],
      permissions: ['read:reports', 'write:shop'],
    },
    user: 'auth0:auth0|64f1',
    variations: [
      [{ sub: 'Xy12@clients', gty: 'client-credentials' }, 'auth0:Xy12@clients'],
      [{ permissions: [] }, NO_ROLE],
      [{ aud: 'Xy12' }, WRONG_AUDIENCE],
    ],
  },
  'Microsoft Entra ID': {
    keysAt: `login.microsoftonline.com/${TENANT}/discovery/v2.0/keys`,
    header: { typ: 'JWT' },
    claims: {
      iss: `https://login.microsoftonline.com/${TENANT}/v2.0`,
      aud: '00001111-aaaa-2222-bbbb-3333cccc4444',
      sub: 'HKZpfaHyWade',
      oid: UUID,
      tid: TENANT,
      ver: '2.0',
      preferred_username: 'ada@example.com',
      roles: ['Shop.Write'],
      scp: 'access_as_user User.Read',
    },
    user: `entra:${UUID}`,
    variations: [
      [{ roles: undefined }, NO_ROLE],
      [{ iss: `https://sts.windows.net/${TENANT}/`, ver: '1.0' }, /^UNAUTHENTICATED: the token's issuer/],
    ],
  },
  Google: {
    keysAt: 'www.googleapis.com/oauth2/v3/certs',
    header: { typ: 'JWT' },
    claims: {
      iss: 'https://accounts.google.com',
      aud: '1234567890-abc.apps.googleusercontent.com',
      sub: '110169484474386276334',
      hd: 'example.com',
      email: 'ada@example.com',
      email_verified: true,
    },
    user: 'google:ada@example.com',
    variations: [
      [{ iss: 'accounts.google.com' }, 'google:ada@example.com'],
      [
        googleServiceAccount('cart@acme-prod.iam.gserviceaccount.com'),
        'google:cart@acme-prod.iam.gserviceaccount.com',
      ],
      [googleServiceAccount('cart@stranger.iam.gserviceaccount.com'), NO_ROLE],
      [{ email_verified: false }, /^UNAUTHENTICATED: .* has not marked as verified/],
    ],
  },
  'Amazon Cognito': {
    keysAt: `${POOL}/.well-known/jwks.json`,
    claims: {
      iss: `https://${POOL}`,
      client_id: '1example23456789',
      sub: UUID,
      username: 'ada',
      token_use: 'access',
      scope: 'openid email',
      'cognito:groups': ['developers'],
    },
    user: `cognito:${UUID}`,
    variations: [
      [{ client_id: 'another' }, WRONG_AUDIENCE],
      [{ client_id: undefined, aud: '1example23456789', token_use: 'id' }, WRONG_AUDIENCE],
    ],
  },
  Kubernetes: {
    claims: {
      iss: 'https://kubernetes.default.svc.cluster.local',
      aud: ['ringkeep'],
      ...kubernetesServiceAccount('shop', 'cart'),
    },
    user: 'k8s:system:serviceaccount:shop:cart',
    variations: [
      [kubernetesServiceAccount('billing', 'invoices'), 'k8s:system:serviceaccount:billing:invoices'],
      [kubernetesServiceAccount('billing', 'default'), NO_ROLE],
      [{ aud: ['https://kubernetes.default.svc.cluster.local'] }, WRONG_AUDIENCE],
    ],
  },
};

/** Shell functions that take the place of the programs in the examples. */
const PROGRAMS = `set -eu
ringkeep() {
  local args=() previous='' arg
  for arg; do
    if [[ $previous == --jwks-url* ]]; then args+=("$STAND_IN/\${arg#https://}"); else args+=("$arg"); fi
    previous=$arg
  done
  "$NODE" "$PROGRAM" "\${args[@]}"
}
kubectl() { [ "$*" = 'get --raw /openid/v1/jwks' ] && echo "$KEY_SET"; }
`;

/** The `sh` blocks of the manual, by the heading of their section. */
const BLOCKS = new Map(
  readFileSync(join(ROOT, 'docs/operate/identity-providers.md'), 'utf8')
    .split(/^## /m)
    .map((section): [string, string[]] => [
      section.split('\n', 1)[0]!,
      [...section.matchAll(/^```sh\n(.*?)^```/gms)].map(([, script]) => script!),
    ])
    .filter(([, blocks]) => blocks.length > 0),
);

it('covers every section of the manual that has a shell example', () => {
  expect([...BLOCKS.keys()]).toEqual(Object.keys(EXAMPLES));
});

it.each(Object.entries(EXAMPLES))('logs users in as in the example "%s"', async (heading, example) => {
  const { keysAt, header, claims, user, variations } = example;
  const [site, admin] = [await SecureCluster.start(), new ShellUser()];
  const { origin } = await servePages(keysAt === undefined ? {} : { [`/${keysAt}`]: KEY_SET });
  await admin.ok(`context set own --url ${site.url('r1')} --certs ${site.certs}`);
  await admin.ok('context use own');
  const validToken = await signToken(claims, header);
  admin.write('token', `${validToken}\n`);
  const env = {
    ...admin.env,
    NODE: process.execPath,
    PROGRAM: join(ROOT, 'bin/ringkeep.js'),
    STAND_IN: origin,
    KEY_SET: KEY_SET.body,
  };
  const [createRole, , whoami] = BLOCKS.get('Any provider')!;
  const script = [PROGRAMS, ...new Set([createRole, ...BLOCKS.get(heading)!, whoami])].join('\n');
  expect(script).not.toContain('--jwks-url=');
  const { status, stdout, stderr } = await runProgram('bash', ['-c', script], { cwd: admin.home, env });
  expect(status, stderr).toBe(0);
  expect(stdout).toContain(user);
  expect(stderr.includes('warning: a value of the claim email')).toBe(heading === 'Google');

  await site.client('r1', { token: validToken }).keyspace('shop').put('cart', 1);
  const direct = site.client('n1', { mode: 'direct', token: validToken });
  expect(await direct.keyspace('shop').get('cart')).toBe(1);
  expect(await outcomeOf(direct.get('cart'))).toMatch(/^PERMISSION_DENIED/);
  for (const [changes, outcome] of variations) {
    const token = await signToken({ ...claims, ...changes }, header);
    if (typeof outcome === 'string') {
      const identity = await site.accessCommand({ order: 'whoami' }, { token });
      expect(identity).toMatchObject({ user: outcome, roles: ['shop'] });
    } else
      expect(await outcomeOf(site.client('r1', { token }).keyspace('shop').get('cart'))).toMatch(outcome);
  }
});
