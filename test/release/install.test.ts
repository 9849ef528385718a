/**
 * Runs the quick start of the README unchanged, in an empty project that has installed Ringkeep from git or
 * from the tarball.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, expect, inject, it, onTestFinished } from 'vitest';
import { runProgram } from '../support/command.ts';
import { INSTALL_MS, installEnvironment, makeProject, ROOT, runIn } from '../support/user-project.ts';
import { expectQuickStartToRun } from './quick-start.ts';

/** A repository of the files as they are now, committed or not. */
let clone: string;

beforeAll(async () => {
  clone = mkdtempSync(join(tmpdir(), 'ringkeep-clone-'));
  const git = (...args: string[]) =>
    runIn(clone, 'git', ['-c', 'user.name=test', '-c', 'user.email=test@example.com', ...args]);
  await git('init');
  await git('--work-tree', ROOT, 'add', '--all');
  await git('commit', '--no-gpg-sign', '-m', 'All files');
  await git('checkout', '.');
}, INSTALL_MS);
afterAll(() => rmSync(clone, { recursive: true, force: true }), INSTALL_MS);

it.each(['git', 'the tarball'])(
  'the quick start runs from %s',
  { timeout: 2 * INSTALL_MS },
  async (source) => {
    const cwd = await makeProject(source === 'git' ? `git+file://${clone}` : inject('packed').file);
    const args = ['--no-install', 'ringkeep', 'up', '--json', '--port', '0', '--log-level', 'error'];
    const up = spawn('npx', args, {
      cwd,
      env: installEnvironment(),
      detached: true,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const closed = once(up, 'close');
    onTestFinished(async () => {
      // As Ctrl-C does: npx passes no signal on.
      if (up.exitCode === null) process.kill(-up.pid!, 'SIGINT');
      await closed;
      rmSync(cwd, { recursive: true });
    }, INSTALL_MS);
    const [line] = await Promise.race([once(createInterface({ input: up.stdout }), 'line'), closed]);
    const { url, http } = JSON.parse(line);
    expect(url).toMatch(/^ringkeep:/);
    await expectQuickStartToRun(cwd, { url, http });
  },
);

/** Returns a runner of shell commands for which npm's global prefix is a temporary directory, and `ringkeep` there. */
function withOwnPrefix() {
  const cwd = mkdtempSync(join(tmpdir(), 'ringkeep-global-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }), INSTALL_MS);
  const prefix = join(cwd, 'prefix');
  // `npm run --silent` passes its log level on, which would hide npm's error messages.
  const env = { ...installEnvironment(), npm_config_prefer_offline: 'true', npm_config_loglevel: 'notice' };
  return {
    install: (command: string) =>
      runProgram('sh', ['-c', `${command} --prefix '${prefix}'`], { cwd, env, timeoutMs: INSTALL_MS }),
    ringkeep: (...args: string[]) => runIn(cwd, join(prefix, 'bin/ringkeep'), args),
  };
}

it('`npm install --global` works from the tarball', { timeout: INSTALL_MS }, async () => {
  const { install, ringkeep } = withOwnPrefix();
  expect(await install(`npm install --global '${inject('packed').file}'`)).toMatchObject({ status: 0 });
  expect(await ringkeep('certs', 'init')).toContain('Created a CA');
});

it('`npm install --global` works from git, or names a command that does', {
  timeout: 2 * INSTALL_MS,
}, async () => {
  const { install, ringkeep } = withOwnPrefix();
  const { status, stderr } = await install(`npm install --global git+file://${clone}`);
  if (status !== 0) {
    const advice = /npm install --global ".*"$/m.exec(stderr)?.[0];
    expect(advice, stderr).toBeDefined();
    expect(await install(advice!)).toMatchObject({ status: 0 });
  }
  expect(await ringkeep('certs', 'init')).toContain('Created a CA');
});

it('`npm ci --omit=dev` passes without a build', { timeout: INSTALL_MS }, async () => {
  await runIn(clone, 'npm', ['ci', '--omit=dev', '--prefer-offline']);
  expect(existsSync(join(clone, 'dist'))).toBe(false);
});

it('`prepare` leaves a build alone', { timeout: INSTALL_MS }, async () => {
  const builtAt = () => statSync(join(ROOT, 'dist/package/client.js')).mtimeMs;
  const before = builtAt();
  await runIn(ROOT, 'npm', ['run', 'prepare']);
  expect(builtAt()).toBe(before);
});
