/**
 * Runs the recipes of docs/develop/testing.md unchanged, on the packed package, under each common test
 * runner.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, inject, it } from 'vitest';
import { runProgram } from '../support/command.ts';
import { runnableExamples } from '../support/manual.ts';
import { INSTALL_MS, makeProject, runIn } from '../support/user-project.ts';
import { soon } from '../support/wait.ts';

const RECIPES = runnableExamples('docs/develop/testing.md').join('\n');
const MORE = `
import { connect, RingkeepError } from 'ringkeep';
test('the plain SDK, on disks', async () => {
  const other = await startCluster({ storage: 'disk' });
  const plain = connect(other.url);
  const now = new Date();
  await plain.put(Uint8Array.of(1), { now, bytes: Buffer.of(1) });
  await other.node('n1').restart();
  assert.equal((await plain.get(Buffer.of(1))).now.getTime(), now.getTime());
  await other.close();
  await assert.rejects(plain.get('a', { timeoutMs: 100 }), RingkeepError);
  await assert.rejects(other.clear(), RingkeepError);
  await plain.close();
});`;
/** Uses everything that depends on the globals that DOM environments replace or lack. */
const IN_DOM = `
import { RingkeepLevel } from 'ringkeep/level';
test('signals, text and bytes', async () => {
  assert.equal(typeof document, 'object');
  const controller = new AbortController();
  const changes = db.watch('', { signal: controller.signal });
  await changes.ready();
  await db.keyspace('texts', { codec: 'string' }).put('a', 'é');
  assert.equal(await db.keyspace('texts').get('a'), 'é');
  await db.put('a', Uint8Array.of(255), { idempotencyKey: 'once' });
  await assert.rejects(db.put('a', Uint8Array.of(254), { idempotencyKey: 'once' }), RingkeepError);
  for await (const { value } of changes) {
    assert.equal(value[0], 255);
    controller.abort();
  }
  await assert.rejects(db.get('a', { signal: controller.signal }), { code: 'CANCELLED' });
  const level = new RingkeepLevel(db, { name: 'level' });
  await level.put('a', 'é');
  assert.equal(await level.get('a'), 'é');
  await level.close();
});`;
const FORGETFUL = `import { after, before, beforeEach, test } from 'node:test';
import { startCluster } from 'ringkeep/testing';
test('forgets', async () => void (await startCluster()));`;

const HOOKS = 'afterAll as after, beforeAll as before, beforeEach, test';
const JEST = [
  'node_modules/jest/bin/jest.js',
  '--testTimeout=60000',
  '--testMatch=**/*.test.*',
  '--runTestsByPath',
];
const RUNNERS = [
  {
    name: 'node:test',
    args: ['--test', '--test-reporter=tap'],
    head: "import { after, before, beforeEach, mock, test } from 'node:test';",
    fake: 'mock.timers.enable();',
    passed: /# pass 8\n/,
  },
  {
    name: 'Vitest',
    args: ['node_modules/vitest/vitest.mjs', 'run', '--testTimeout=60000'],
    head: `import { ${HOOKS}, vi } from 'vitest';`,
    fake: 'vi.useFakeTimers();',
  },
  {
    name: 'Jest with ES modules',
    args: ['--experimental-vm-modules', ...JEST],
    head: `import { ${HOOKS}, jest } from '@jest/globals';`,
    fake: 'jest.useFakeTimers();',
  },
  {
    name: 'Jest with CommonJS',
    args: JEST,
    head: 'const [after, before] = [afterAll, beforeAll];',
    // Here even before the package is loaded.
    fake: 'jest.useFakeTimers();',
    extension: 'cjs',
  },
];
const DOM_RUNNERS = RUNNERS.slice(1).flatMap((runner) =>
  ['jsdom', 'happy-dom'].map((dom) => {
    const jestName = dom === 'jsdom' ? dom : '@happy-dom/jest-environment';
    const flag = runner.name === 'Vitest' ? `--environment=${dom}` : `--env=${jestName}`;
    return { ...runner, name: `${runner.name} in ${dom}`, args: [...runner.args, flag] };
  }),
);
const DOM_PACKAGES = [
  'jsdom@26',
  'jest-environment-jsdom@30',
  'happy-dom@20',
  '@happy-dom/jest-environment@20',
];

let cwd: string;
const env = { PATH: process.env.PATH, NO_COLOR: '1' };

beforeAll(async () => {
  cwd = await makeProject(inject('packed').file, 'jest@30', 'vitest@4.1', ...DOM_PACKAGES);
}, INSTALL_MS);
afterAll(() => rmSync(cwd, { recursive: true, force: true }), INSTALL_MS);

/** Writes a file of tests in the runner's words; returns the arguments that run it. */
function write(runner: (typeof RUNNERS)[number], name: string, source: string, first = ''): string[] {
  const { args, head, extension = 'mjs' } = runner;
  const code = source.replace(/^import .* from 'node:test';/m, head + first);
  const required = code.replace(/^import (.*) from (.*);/gm, 'const $1 = require($2);');
  const file = `${name}.test.${extension}`;
  writeFileSync(join(cwd, file), extension === 'cjs' ? required : code);
  return [...args, file];
}

it.each(DOM_RUNNERS)('the recipes pass under $name', { timeout: 120_000 }, async (runner) => {
  const args = write(runner, 'dom', RECIPES + MORE + IN_DOM);
  const { status, stdout, stderr } = await runProgram(process.execPath, args, { cwd, env });
  expect(stdout + stderr).toMatch(/Tests:? +9 passed/);
  expect(stdout + stderr).not.toMatch(/still open|did not exit|torn down/);
  expect(status, stdout + stderr).toBe(0);
});

describe.each(RUNNERS)('under $name', { timeout: 120_000 }, (runner) => {
  const { fake, passed = /Tests:? +8 passed/ } = runner;

  it.each([
    ['real', ''],
    ['fake', fake],
  ])('the recipes pass with %s timers, and the run ends by itself', async (name, first) => {
    const { status, stdout, stderr } = await runProgram(
      process.execPath,
      write(runner, name, RECIPES + MORE, first),
      { cwd, env },
    );
    expect(stdout + stderr).toMatch(passed);
    expect(stdout + stderr).not.toMatch(/still open|did not exit|torn down/);
    expect(status, stdout + stderr).toBe(0);
  });

  it('a cluster that was not closed is reported', async () => {
    const child = spawn(process.execPath, write(runner, 'forgetful', FORGETFUL), {
      cwd,
      env,
      detached: true,
    });
    const closed = once(child, 'close');
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        output += chunk;
      });
    try {
      await soon(() => expect(output).toMatch(/still open.*\n.*ringkeep:.*started\n.*forgetful\.test/));
    } finally {
      if (child.exitCode === null) process.kill(-child.pid!, 'SIGKILL');
      await closed;
    }
  });
});

it('`import` and `require` give the same exports', { timeout: 60_000 }, async () => {
  const source = `for (const name of ['', '/keyv', '/level', '/testing'])
    import('ringkeep' + name).then((all) => assert.deepStrictEqual({ ...all }, { ...require('ringkeep' + name) }));
    console.log(require('ringkeep').RingkeepError === require('ringkeep/testing').RingkeepError)`;
  expect(await runIn(cwd, process.execPath, ['-e', source])).toContain('true');
});
