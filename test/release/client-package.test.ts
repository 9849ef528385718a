/** Tests the packed `ringkeep-client`: by itself, and in one program with `ringkeep`. */
import { lstatSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, inject, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { INSTALL_MS, makeProject, ROOT, runIn } from '../support/user-project.ts';
import { programOf } from './quick-start.ts';

let project: string;

/** Installs packages for the tests of one `describe`. */
function useProject(packages: () => string[]): void {
  beforeAll(async () => {
    project = await makeProject(...packages());
  }, INSTALL_MS);
  afterAll(() => rmSync(project, { recursive: true, force: true }), INSTALL_MS);
}

function runSource(file: string, source: string, ...args: string[]): Promise<string> {
  writeFileSync(join(project, file), source);
  return runIn(project, process.execPath, [file, ...args]);
}

/** Compiles a source as an ES module and as CommonJS, with the checks of libraries on. */
async function compile(source: string): Promise<void> {
  const files = ['typed.ts', 'typed.cts'];
  for (const file of files) writeFileSync(join(project, file), source);
  const flags = ['--noEmit', '--declaration', '--strict', '--module', 'nodenext', '--target', 'es2023'];
  await runIn(project, join(ROOT, 'node_modules/.bin/tsc'), [...flags, ...files]);
}

describe('by itself, ringkeep-client', () => {
  useProject(() => [inject('packedClient')]);

  it('installs at most 7 packages and 6 MiB, without native code or an install script', () => {
    const modules = join(project, 'node_modules');
    const { packages } = JSON.parse(readFileSync(join(modules, '.package-lock.json'), 'utf8'));
    expect(Object.keys(packages)).toContain('node_modules/ringkeep-client');
    expect(Object.keys(packages).length).toBeLessThanOrEqual(7);
    expect(JSON.stringify(packages)).not.toContain('hasInstallScript');
    const files = readdirSync(modules, { recursive: true, encoding: 'utf8' });
    expect(files.filter((file) => /\.(node|gyp|wasm)$/.test(file))).toEqual([]);
    const diskBytes = files.reduce((sum, file) => sum + 512 * lstatSync(join(modules, file)).blocks, 0);
    expect(diskBytes).toBeLessThanOrEqual(6 * 1024 * 1024);
  });

  it.each([
    ['README.md', '{ tea: 2 }\n'],
    ['scripts/package/client-readme.md', "{ name: 'Ada' }\n"],
  ])('runs the program of %s', async (page, printed) => {
    const { url } = await openCluster();
    const program = programOf(page, url).replace("from 'ringkeep'", "from 'ringkeep-client'");
    expect(await runSource('code.mjs', program)).toBe(printed);
  });

  it.each(['routed', 'direct'])(
    'loads grpc-js only for a call that needs it, in the mode %s',
    async (mode) => {
      const source = `const db = require('ringkeep-client').connect(process.argv[2], { mode: '${mode}' });
      const hasGrpc = () => Object.keys(require.cache).some((file) => file.endsWith('grpc.js'));
      db.get('a').then(async () => {
        console.log(hasGrpc(), (await db.admin.status()).nodes.length, hasGrpc());
        await db.close();
      });`;
      expect(await runSource('lazy.cjs', source, (await openCluster()).url)).toBe('false 3 true\n');
    },
  );

  it('has types that need no other package', () =>
    compile(`import { connect, type Receipt } from 'ringkeep-client';
      import { KeyvRingkeep } from 'ringkeep-client/keyv';
      export const db = connect('ringkeep://127.0.0.1:7400');
      export const receipt: Promise<Receipt> = db.put('a', 1, { ack: 'all' });
      export const people = db.collection<{ name: string }>('people', { indexes: { name: { on: 'name' } } });
      export const store = new KeyvRingkeep(db);
      // @ts-expect-error there is no such level
      void db.put('a', 1, { ack: 'some' });`));
});

describe('beside ringkeep, ringkeep-client', () => {
  useProject(() => [inject('packed').file, inject('packedClient')]);

  it('has the same exports', async () => {
    const source = `for (const entry of ['', '/keyv', '/level', '/opentelemetry'])
      console.log(Object.keys(await import(process.argv[2] + entry)).join());`;
    const exported = await runSource('names.mjs', source, 'ringkeep');
    expect(exported).toContain('connect');
    expect(await runSource('names.mjs', source, 'ringkeep-client')).toBe(exported);
  });

  it('has types that are interchangeable with those of ringkeep', () =>
    compile(`import * as whole from 'ringkeep';
      import * as light from 'ringkeep-client';
      import { KeyvRingkeep } from 'ringkeep-client/keyv';
      import { RingkeepLevel } from 'ringkeep-client/level';
      import { instrument } from 'ringkeep-client/opentelemetry';
      import type { TestCluster } from 'ringkeep/testing';
      declare const cluster: TestCluster;
      export const db: light.RingkeepClient = cluster.connect();
      export const back: whole.RingkeepClient = light.connect(cluster.url);
      export const queue: light.Queue<string> = cluster.connect().queue<string>('jobs');
      export const session: whole.Session = db.session();
      const write = (tx: light.Transaction): void => void tx.put('a', 1);
      export const committed = cluster.connect().transaction(write);
      export const stores = [new KeyvRingkeep(cluster.connect()), new RingkeepLevel(cluster.connect(), { name: 'a' })];
      export const stop: () => void = instrument();`));

  it.each([
    ['ringkeep', 'ringkeep-client'],
    ['ringkeep-client', 'ringkeep'],
  ])('shares test clusters and objects, with a client of %s and helpers of %s', async (owner, other) => {
    const source = `import assert from 'node:assert/strict';
      import { connect } from '${owner}';
      import { PermanentError, RingkeepError, Session } from '${other}';
      import { KeyvRingkeep } from '${other}/keyv';
      import { RingkeepLevel } from '${other}/level';
      import { startCluster } from 'ringkeep/testing';
      const cluster = await startCluster();
      const db = connect(cluster.url);
      await assert.rejects(db.put('', 1), RingkeepError);
      const session = new Session();
      await db.put('a', 1, { session, ttlMs: 60_000 });
      assert.equal(await db.get('a', { session }), 1);
      const lock = await db.lock('lock', { ttlMs: 10_000 });
      await cluster.advance(61_000);
      assert.equal(await db.get('a'), undefined);
      assert.equal((await db.put('lock', 2, { ifFence: lock.fence })).fenced, true);
      assert.equal(lock.signal.aborted, true);
      const keyv = new KeyvRingkeep(db);
      await keyv.set('b', 'cached');
      assert.equal(await keyv.get('b'), 'cached');
      const level = new RingkeepLevel(db, { name: 'level' });
      await level.batch([{ type: 'put', key: 'c', value: 'stored' }]);
      assert.deepEqual([await level.iterator().all(), await level.getMany(['c'])], [[['c', 'stored']], ['stored']]);
      await level.clear();
      await level.close();
      const queue = db.queue('jobs');
      await queue.send(1);
      let attempts = 0;
      const worker = queue.consume(() => { attempts++; throw new PermanentError('never'); });
      while ((await queue.stats()).dead === 0);
      await worker.close();
      await db.close();
      await cluster.close();
      console.log(attempts);`;
    expect(await runSource('both.mjs', source)).toBe('1\n');
  });
});
