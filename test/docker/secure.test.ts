/**
 * deploy/compose-secure/compose.yaml, started by Docker Compose itself, and used from the host as docs/operate/containers.md says.
 */
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { getContainerRuntimeClient } from 'testcontainers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { type CommandResult, runCommand, runProgram } from '../support/command.ts';
import { buildImage, ensureEtcd } from '../support/docker-image.ts';
import { freePort } from '../support/processes.ts';
import { requirePackages } from '../support/programs.ts';
import './use-engine.ts';
import { eventually } from '../support/wait.ts';

const COMPOSE = fileURLToPath(new URL('../../deploy/compose-secure/compose.yaml', import.meta.url));
const IMAGE = 'ringkeep:test';
/** Only detects a hang. */
const COMPOSE_MS = 180_000;

const home = mkdtempSync(join(tmpdir(), 'ringkeep-compose-'));
const env: NodeJS.ProcessEnv = {
  ...process.env,
  RINGKEEP_CONFIG: join(home, 'config.json'),
  RINGKEEP_IMAGE: IMAGE,
  COMPOSE_PROJECT_NAME: `ringkeep-test-${process.pid}`,
};
let removeEtcd: (() => Promise<void>) | undefined;
let url: string;

const compose = (...args: string[]) =>
  runProgram('docker-compose', ['-f', COMPOSE, ...args], { cwd: home, env, timeoutMs: COMPOSE_MS });
const ringkeep = (...args: string[]) => runCommand(args, { cwd: home, env });

async function outputOf(command: Promise<CommandResult>): Promise<string> {
  const { status, stdout, stderr } = await command;
  expect(status, stdout + stderr).toBe(0);
  return stdout;
}

async function start(): Promise<void> {
  const { status, stderr } = await compose('up', '--no-build', '--wait');
  if (status !== 0) throw new Error(stderr + (await compose('logs', '--tail', '20')).stdout);
}

function whenHealthy(): Promise<unknown> {
  return eventually('a healthy cluster', async (missing) => {
    const { status, stdout, stderr } = await ringkeep('status', '--check');
    return status === 0 || missing(stdout + stderr);
  });
}

beforeAll(async () => {
  requirePackages('docker-compose', 'curl');
  const { dockerode } = (await getContainerRuntimeClient()).container;
  await buildImage(dockerode, IMAGE);
  const { services } = parse(readFileSync(COMPOSE, 'utf8'), { merge: true });
  removeEtcd = await ensureEtcd(dockerode, services.etcd1.image);
  for (const name of ['R1', 'R2', 'N1', 'N2', 'N3', 'HTTP'])
    env[`RINGKEEP_${name}_PORT`] = `${await freePort()}`;
  url = `ringkeeps://127.0.0.1:${env.RINGKEEP_R1_PORT},127.0.0.1:${env.RINGKEEP_R2_PORT}`;
  await start();
  await outputOf(compose('cp', 'certs:/holders/user-admin', 'ringkeep-admin'));
  await outputOf(ringkeep('context', 'set', 'compose', '--url', url, '--certs', 'ringkeep-admin'));
  await outputOf(ringkeep('context', 'use', 'compose'));
  await whenHealthy();
});

afterAll(async () => {
  await compose('down', '--volumes', '--timeout', '0');
  await removeEtcd?.();
  rmSync(home, { recursive: true });
});

it('serves the administrator on the host, and no caller without credentials', async () => {
  expect(statSync(join(home, 'ringkeep-admin/user-admin.key')).mode & 0o777).toBe(0o600);
  await outputOf(ringkeep('put', 'greeting', '7'));
  expect(await outputOf(ringkeep('get', 'greeting'))).toBe('7\n');
  const stranger = await runCommand(['get', 'greeting', '--url', url, '--tls-ca', 'ringkeep-admin/ca.crt'], {
    cwd: home,
  });
  expect(stranger.stderr).toContain('UNAUTHENTICATED');
});

it('serves HTTPS through the gateway, only with a token', async () => {
  await outputOf(ringkeep('put', 'over-http', '8'));
  const token = (await outputOf(ringkeep('token', 'create', 'admin', '--ttl', '12h'))).trim();
  const key = `https://127.0.0.1:${env.RINGKEEP_HTTP_PORT}/v1/keys/over-http`;
  const curl = (...args: string[]) =>
    outputOf(
      runProgram('curl', ['-sS', '--cacert', 'ringkeep-admin/ca.crt', '-w', ' %{http_code}', ...args, key], {
        cwd: home,
      }),
    );
  expect(await curl('-H', `Authorization: Bearer ${token}`)).toBe('8 200');
  expect(await curl()).toMatch(/ 401$/);
});

it("shows a node its own key, and no other container's", async () => {
  const script =
    "console.log(fs.readdirSync('/certs').join(), fs.existsSync('/ca'), fs.existsSync('/holders'))";
  expect(await outputOf(compose('exec', '-T', 'n1', 'node', '-e', script))).toBe(
    'ca.crt,node-n1.crt,node-n1.key false false\n',
  );
});

it('keeps the data and the login when its containers are replaced', async () => {
  await outputOf(ringkeep('put', 'kept', '9'));
  await outputOf(compose('down', '--timeout', '1'));
  await start();
  await whenHealthy();
  expect(await outputOf(ringkeep('get', 'kept'))).toBe('9\n');
});
