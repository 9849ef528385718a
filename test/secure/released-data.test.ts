/**
 * The directories of secure clusters of earlier releases, opened by the present build. test/golden/COMMIT-secure has the data and the policy.
 * Certificates expire, so the packed release issues them for each run.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { certificateFiles } from '../../src/disk/certificate-files.ts';
import { runCommand } from '../support/command.ts';
import { expectGolden, goldenDirectory, unpackGolden } from '../support/golden.ts';
import { KEY_SET, servePages, signToken } from '../support/identity-provider.ts';
import { freePort } from '../support/processes.ts';
import { BEFORE_GATE, type Release, WITH_SAMPLES } from '../support/releases.ts';
import { outcomeOf, pemsOf, SecureCluster } from '../support/secure-cluster.ts';
import { allGone, cleanUpAfterEach, startUp } from '../support/up-cluster.ts';
import { INSTALL_MS, makeProject, runIn } from '../support/user-project.ts';
import { soon } from '../support/wait.ts';

interface SecureFacts {
  readonly testOnlyCredentials: {
    readonly password: string;
    readonly tokens: Record<'lasting' | 'expired' | 'revoked', string>;
  };
  /** The output of the release's `ringkeep NAME list --json`. */
  readonly lists: Record<string, unknown>;
}

let project: string;
let program: string;
cleanUpAfterEach();

/** Installs a release for the tests of the current suite. */
function useRelease({ packed }: Release): void {
  beforeAll(async () => {
    project = await makeProject(packed);
    program = join(project, 'node_modules/ringkeep/bin/ringkeep.js');
  }, INSTALL_MS);
  afterAll(() => rmSync(project, { recursive: true, force: true }));
}

function runReleased(...args: string[]): Promise<string> {
  return runIn(project, process.execPath, [program, ...args]);
}

async function runPresent(...args: string[]): Promise<string> {
  const { status, stdout, stderr } = await runCommand(args);
  expect(status, `${args.join(' ')}\n${stderr}`).toBe(0);
  return stdout;
}

function asAdmin(url: string, certs: string): string[] {
  const { ca, cert, key } = certificateFiles(certs, 'user', 'admin');
  return ['--url', url, '--tls-ca', ca, '--tls-cert', cert, '--tls-key', key];
}

/** Expects every stored credential to have the rights that it had, at a router or directly at a node. */
async function expectRights(
  site: SecureCluster,
  at: string,
  mode: 'routed' | 'direct',
  facts: SecureFacts,
): Promise<void> {
  const { password, tokens } = facts.testOnlyCredentials;
  const outcomes = async (access: object): Promise<string[]> => {
    const db = site.client(at, { mode, ...access });
    const calls = [db.get('user:1'), db.put('user:new', 1), db.keyspace('texts').get('plain')];
    return (await Promise.all(calls.map(outcomeOf))).map((outcome) => outcome.split(':')[0]!);
  };
  const shop = ['allowed', 'allowed', 'PERMISSION_DENIED'];
  expect(await outcomes({ username: 'ada', password })).toEqual(shop);
  expect(await outcomes({ tls: pemsOf(site.certs, 'user', 'carol') })).toEqual(shop);
  expect(await outcomes({ token: tokens.lasting })).toEqual(['allowed', 'PERMISSION_DENIED', 'allowed']);
  for (const access of [
    { token: tokens.expired },
    { token: tokens.revoked },
    { username: 'ada', password: 'not her password' },
  ])
    expect(await outcomes(access)).toEqual(Array(3).fill('UNAUTHENTICATED'));
}

describe.each(WITH_SAMPLES)('a cluster of $commit', (release) => {
  const golden = goldenDirectory<SecureFacts>(`${release.commit}-secure`);
  const { tokens } = golden.testOnlyCredentials;
  useRelease(release);

  it('keeps data, users, roles, tokens, providers, rates and the audit log', async () => {
    const site = new SecureCluster();
    await unpackGolden(golden, site.directory);
    const holders = [['router', 'router'], ['user', 'carol'], ...golden.nodes.map((name) => ['node', name])];
    for (const args of [['init'], ...holders]) await runReleased('certs', ...args, '--dir', site.certs);
    const audit = site.audit('router');
    expect(audit).toContain('createToken');

    const security = { certs: site.certs };
    await site.router('router', { security });
    await site.startNodes(['router'], [...golden.nodes], { security });
    await site.waitUntilSettled('router');
    await expectGolden(site.client('router'), golden, 'linearizable');
    const admin = asAdmin(site.url('router'), site.certs);
    for (const [name, listed] of Object.entries(golden.lists))
      expect(JSON.parse(await runPresent(name, 'list', '--json', ...admin)), name).toEqual(listed);
    await expectRights(site, 'router', 'routed', golden);
    await expectRights(site, 'n1', 'direct', golden);

    await site.accessCommand({ order: 'revokeRole', name: 'app', role: 'backup' }, site.admin, 'router');
    expect(await outcomeOf(site.client('router', { token: tokens.lasting }).get('user:1'))).toMatch(
      /^PERMISSION_DENIED/,
    );
    await site.waitForAuditLine(
      'router',
      ({ change }) => (change as { order?: string })?.order === 'revokeRole',
    );
    expect(site.audit('router').slice(0, audit.length)).toBe(audit);
    const scrub = JSON.parse(await runPresent('scrub', '--json', ...admin));
    expect(scrub).toMatchObject({ counts: { agreed: golden.partitions }, bad: 0 });
    for (const event of ['record_rebuilt', 'replica_damaged', 'node_rolled_back'])
      expect(site.logged(event), event).toEqual([]);
  });

  it('takes over the directory of `up --secure` with its CA, and renews its certificates', async () => {
    const data = join(project, 'up');
    const certs = join(data, 'certs');
    const old = await startUp(['--data', data, '--secure', '--nodes', '1', '--partitions', '2'], program);
    await runReleased('put', 'key', '"value"', ...asAdmin(old.ready.url, certs));
    expect(await old.end('SIGTERM')).toBe(0);
    const issued = pemsOf(certs, 'node', 'n1');

    const present = await startUp(['--data', data]);
    const { ready } = present;
    expect(ready.url).toMatch(/^ringkeeps:/);
    expect(ready.http).toMatch(/^https:/);
    expect(pemsOf(certs, 'node', 'n1')).toEqual(issued);
    const get = ['get', 'key', ...asAdmin(ready.url, certs)];
    expect(await runPresent(...get)).toContain('value');

    await runPresent('certs', 'renew', '--dir', certs);
    const renewed = pemsOf(certs, 'node', 'n1');
    expect(renewed.cert).not.toBe(issued.cert);
    expect(renewed.key).toBe(issued.key);
    expect(await runReleased(...get)).toContain('value');

    // After a kill, the console's link is left in the directory, beside the gateway's log and certificate.
    await present.end('SIGKILL');
    await allGone(present.pids);
    // The node's data format can only be lowered with preparation, so the released build gets an empty cluster.
    for (const name of ['n1', 'router']) rmSync(join(data, name), { recursive: true });
    const again = await startUp(['--data', data], program);
    expect(await runReleased('put', 'key', '1', ...asAdmin(again.ready.url, certs))).toContain('wrote');
  });
});

describe('a server that lacks the later options of providers', () => {
  useRelease(BEFORE_GATE);

  it('keeps a provider that the release has stored, and asks for an upgrade to use new options', async () => {
    const data = join(project, 'provider');
    const certs = join(data, 'certs');
    const { origin } = await servePages({ '/keys': KEY_SET });
    const keyFile = join(project, 'jwks.json');
    writeFileSync(keyFile, KEY_SET.body!);
    const set = 'provider set sso --issuer i --audience a --group staff=admin'.split(' ');
    const withUrl = [...set, '--jwks-url', `${origin}/keys`];
    const old = await startUp(['--data', data, '--secure', '--nodes', '1', '--partitions', '2'], program);
    await runPresent(...withUrl, ...asAdmin(old.ready.url, certs));
    for (const args of [
      [...withUrl, '--require', 'hd=example.com'],
      [...set, '--jwks-file', keyFile],
    ])
      expect((await runCommand([...args, ...asAdmin(old.ready.url, certs)])).stderr).toContain(
        'the router is too old for these options',
      );
    expect(await old.end('SIGTERM')).toBe(0);

    const { ready } = await startUp(['--data', data]);
    const whoami = ['whoami', '--url', ready.url, '--tls-ca', join(certs, 'ca.crt'), '--token-file', '-'];
    const asMemberOf = async (groups: string[]) =>
      runCommand(whoami, { input: await signToken({ iss: 'i', aud: 'a', sub: 'ada', groups }) });
    expect((await asMemberOf(['staff'])).stdout).toContain('sso:ada');
    expect((await asMemberOf([])).stderr).toContain('PERMISSION_DENIED');
  });

  it('makes a node of the release refuse tokens whose restrictions it cannot enforce', async () => {
    const site = await SecureCluster.prepare();
    const security = { certs: site.certs };
    await site.router('r1', { security, protocolMax: BEFORE_GATE.protocol });
    await site.startNodes(['r1'], ['n1', 'n2'], { security });
    const address = `127.0.0.1:${await freePort()}`;
    const place = ['--listen', address, '--router', site.address('r1'), '--data', join(site.directory, 'n3')];
    const node = spawn(process.execPath, [program, 'node', '--id', 'n3', '--certs', site.certs, ...place], {
      stdio: 'ignore',
    });
    const exited = once(node, 'exit');
    onTestFinished(async () => {
      node.kill('SIGKILL');
      await exited;
    });
    await site.waitUntilSettled('r1');

    const { origin } = await servePages({ '/keys': KEY_SET });
    const set = `provider set sso --issuer i --audience a --group staff=admin --jwks-url ${origin}/keys`;
    const admin = asAdmin(site.url('r1'), site.certs);
    const token = await signToken({ iss: 'i', aud: 'a', sub: 'ada', groups: ['staff'], hd: 'other.example' });
    const connectToOldNode = async (): Promise<string> => {
      const db = connect(`ringkeeps://${address}`, { mode: 'direct', token, tls: { ca: site.ca } });
      return outcomeOf(db.ready()).finally(() => db.destroy());
    };
    await runPresent(...set.split(' '), ...admin);
    await soon(async () => expect(await connectToOldNode()).toBe('allowed'));
    await runPresent(...set.split(' '), '--require', 'hd=example.com', ...admin);
    await soon(async () => expect(await connectToOldNode()).toMatch(/^UNAUTHENTICATED.*upgrade the server/));
  });
});
