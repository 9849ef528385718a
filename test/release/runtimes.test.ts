/** Runs programs with the packed `ringkeep-client` where applications run: on Bun and Deno, in a bundle, and in Next.js. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseEnv } from 'node:util';
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished, vi } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { type CommandResult, runProgram } from '../support/command.ts';
import { freePort } from '../support/processes.ts';
import { cleanUpAfterEach, startUp } from '../support/up-cluster.ts';
import { INSTALL_MS, makeProject, runIn } from '../support/user-project.ts';
import { eventually } from '../support/wait.ts';

/** No server listens on this port. */
const CLOSED_URL = 'ringkeep://127.0.0.1:1';
const QUIET = { NO_COLOR: '1', DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1', NEXT_TELEMETRY_DISABLED: '1' };
const FILES = {
  'main.mjs': `import { tour } from './tour.mjs';
console.log(await tour(process.env.RINGKEEP_URL, '${CLOSED_URL}'));`,
  'count.mjs': `import { connect } from 'ringkeep-client';
const db = connect(process.env.RINGKEEP_URL, { mode: 'direct' });
let count = 0;
while (!(await db.get('stop'))) if ((await db.increment('count')).value !== ++count) throw new Error('miscounted');
console.log('ok');
await db.close();`,
  'status.mjs': `import { connect } from 'ringkeep-client';
const db = connect(process.env.RINGKEEP_URL, { tls: { servername: 'other.example' }, requestTimeoutMs: 2000 });
console.log(await db.get('a').catch(({ code }) => code), await db.admin.status().catch(({ code }) => code));
await db.close();`,
  'web/package.json': '{ "type": "module" }',
  'web/next.config.mjs':
    "export default { output: 'standalone', outputFileTracingRoot: import.meta.dirname + '/..' };",
  'web/app/layout.js': 'export default ({ children }) => <html><body>{children}</body></html>;',
  'web/app/db.js': `import { connect } from 'ringkeep-client';
export const db = (globalThis.ringkeep ??= connect(process.env.RINGKEEP_URL));`,
  'web/app/page.js': `import { db } from './db.js';
export const dynamic = 'force-dynamic';
export default async function Page() { return <p>{'visit ' + (await db.increment('visits')).value}</p>; }`,
  'web/app/static/page.js': `import { db } from '../db.js';
export default async function Page() { return <p>{await db.get('title')}</p>; }`,
  'web/app/tour/route.js': `import { RingkeepError } from 'ringkeep-client';
import { tour } from '../../../tour.mjs';
import { db } from '../db.js';
export const dynamic = 'force-dynamic';
export async function GET() {
  const isRecognized = await db.put('', 1).catch((error) => error instanceof RingkeepError);
  return Response.json([await tour(process.env.RINGKEEP_URL, '${CLOSED_URL}'), isRecognized]);
}`,
};

let project: string;
const tool = (name: string): string => join(project, 'node_modules/.bin', name);

cleanUpAfterEach();

beforeAll(async () => {
  project = await makeProject(inject('packedClient'), 'bun', 'deno', 'esbuild', 'next', 'react', 'react-dom');
  copyFileSync(join(import.meta.dirname, 'tour.mjs'), join(project, 'tour.mjs'));
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(project, path)), { recursive: true });
    writeFileSync(join(project, path), text);
  }
  const programs = Object.keys(FILES).filter((path) => !path.includes('/'));
  const flags = ['--bundle', '--minify', '--platform=node', '--format=esm', '--out-extension:.js=.mjs'];
  await runIn(project, tool('esbuild'), [...programs, ...flags, '--outdir=bundle']);
}, INSTALL_MS);

afterAll(() => rmSync(project, { recursive: true, force: true }), INSTALL_MS);

describe.each<[string, (file: string) => string[]]>([
  ['Node.js', (file) => [process.execPath, file]],
  ['Bun', (file) => [tool('bun'), '--no-install', file]],
  [
    'Deno',
    (file) => [
      tool('deno'),
      'run',
      '--no-prompt',
      '--allow-net',
      '--allow-env',
      '--allow-read',
      '--allow-sys=hostname',
      file,
    ],
  ],
  ['an esbuild bundle', (file) => [process.execPath, join('bundle', file)]],
])('%s', (_, commandFor) => {
  function run(file: string, variables: NodeJS.ProcessEnv): Promise<CommandResult> {
    const [program = '', ...args] = commandFor(file);
    const env = { PATH: process.env.PATH, HOME: project, ...QUIET, ...variables };
    return runProgram(program, args, { cwd: project, env, timeoutMs: 120_000 });
  }
  const OK = { status: 0, stdout: 'ok\n', stderr: '' };

  it('runs all parts of the SDK, and exits by itself', async () => {
    const { url } = await openCluster();
    expect(await run('main.mjs', { RINGKEEP_URL: url.replace('127.0.0.1', 'localhost') })).toEqual(OK);
  });

  it('does the same over TLS, and refuses a certificate for another name', async () => {
    vi.stubEnv('RINGKEEP_CONFIG', join(project, 'config.json'));
    const up = await startUp(['--nodes', '1', '--ephemeral', '--secure', '--no-gateway']);
    const variables = parseEnv(readFileSync(up.ready.envFile!, 'utf8'));
    expect(await run('main.mjs', variables)).toEqual(OK);
    expect(await run('status.mjs', variables)).toEqual({ ...OK, stdout: 'TLS_FAILED TLS_FAILED\n' });
  });

  it.each(['kill', 'pause'] as const)('counts exactly through the %s of a leader', async (fault) => {
    const cluster = await openCluster();
    const db = cluster.connect();
    const reach = (count: number): Promise<boolean> =>
      eventually(
        `a count of ${count}`,
        async (missing) => Number(await db.get('count')) >= count || missing('a lower count'),
      );
    const ended = run('count.mjs', { RINGKEEP_URL: cluster.url });
    await reach(10);
    await cluster.leaderOf('count')[fault]();
    await reach(Number(await db.get('count')) + 10);
    await db.put('stop', true);
    expect(await ended).toEqual(OK);
  });
});

it.each(['--turbopack', '--webpack'])(
  'a standalone production build of Next.js with %s serves pages and routes',
  { timeout: INSTALL_MS },
  async (bundler) => {
    const cluster = await openCluster();
    await cluster.connect().put('title', 'read during the build');
    const env = { PATH: process.env.PATH, HOME: project, ...QUIET, RINGKEEP_URL: cluster.url };
    const built = await runProgram(tool('next'), ['build', 'web', bundler], {
      cwd: project,
      env,
      timeoutMs: INSTALL_MS,
    });
    expect(built).toMatchObject({ status: 0, stdout: expect.not.stringMatching(/warning/i), stderr: '' });
    // Outside the project, only what the build has traced can be loaded.
    const deployed = `${project}-deployed`;
    renameSync(join(project, 'web/.next/standalone'), deployed);
    const port = await freePort();
    const server = spawn(process.execPath, [join(deployed, 'web/server.js')], {
      env: { ...env, HOSTNAME: '127.0.0.1', PORT: `${port}` },
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    const exited = once(server, 'exit');
    onTestFinished(async () => {
      server.kill('SIGKILL');
      await exited;
      rmSync(deployed, { recursive: true });
    });
    const get = async (path: string): Promise<string> =>
      (await fetch(`http://127.0.0.1:${port}${path}`)).text();
    expect(
      await eventually('the server', (missing) => get('/static').catch((error) => missing(String(error)))),
    ).toContain('read during the build');
    expect(await get('/')).toContain('visit 1');
    expect(await get('/tour')).toBe('["ok",true]');
    expect(await get('/')).toContain('visit 2');
  },
);
