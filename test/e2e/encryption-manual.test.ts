/** Follows docs/operate/encryption.md on real processes, while a client writes: encrypts a plain cluster, and rotates its key. */
import { randomBytes } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { connect, type RingkeepClient } from '../../src/client/index.ts';
import { parseMasterKeys } from '../../src/disk/encryption/index.ts';
import { filesWith } from '../support/encryption.ts';
import { followPage, ManualReader, type StartedExample } from '../support/manual-examples.ts';
import { freePort, HEALTHY_TIMEOUT_MS } from '../support/processes.ts';
import { soon } from '../support/wait.ts';

/** Begins every value. It is random, so that compression does not hide it. */
const MARKER = randomBytes(12).toString('hex');
const WRITE_PAUSE_MS = 50;
const POLLING = { timeout: HEALTHY_TIMEOUT_MS };
const SUCCESSORS = { n1: 'n4', n2: 'n5', n3: 'n6' };

/** The reader's nodes and router, each under the name of its directory. */
class Servers {
  readonly #reader: ManualReader;
  readonly #started = new Map<string, { command: string; server: StartedExample }>();

  constructor(reader: ManualReader) {
    this.#reader = reader;
  }

  async start(name: string, command = this.#started.get(name)!.command): Promise<void> {
    const server = this.#reader.start(command);
    this.#started.set(name, { command, server });
    await soon(() => expect(server.output()).toMatch(/(node|router)_started/), POLLING);
  }

  stop(name: string): Promise<void> {
    return this.#started.get(name)!.server.end('SIGTERM');
  }
}

/** Writes new keys one after another, and remembers those that were acknowledged. */
function startWriter(db: RingkeepClient) {
  const acknowledged = new Map<string, string>();
  let isStopped = false;
  const writing = (async () => {
    for (let number = 0; !isStopped; number++) {
      const [key, value] = [`key:${number}`, `${MARKER}:${number}`];
      // A write may time out while the only router restarts.
      const [outcome] = await Promise.allSettled([db.put(key, value)]);
      if (outcome.status === 'fulfilled') acknowledged.set(key, value);
      await sleep(WRITE_PAUSE_MS);
    }
  })();
  return {
    acknowledged,
    async waitForMore(): Promise<void> {
      const wanted = acknowledged.size + 5;
      await soon(() => expect(acknowledged.size).toBeGreaterThanOrEqual(wanted), POLLING);
    },
    stop(): Promise<void> {
      isStopped = true;
      return writing;
    },
  };
}

/** Returns the page's examples. They run later, because the page rotates a key before it encrypts a cluster. */
async function readExamples() {
  const examples = { createKey: '', rotate: '', node: '', drain: '', forget: '', router: '' };
  const keep = (name: keyof typeof examples, begins: string) => ({
    begins,
    async run(code: string) {
      examples[name] = code.trim();
    },
  });
  await followPage('docs/operate/encryption.md', [
    keep('createKey', '(umask 077 && set -C && openssl rand -hex 32 >'),
    { begins: 'ringkeep up', runBy: 'test/e2e/up-encrypted.test.ts' },
    keep('rotate', '(umask 077 && openssl rand -hex 32 |'),
    keep('node', 'ringkeep node --id n4'),
    keep('drain', 'ringkeep drain n1'),
    keep('forget', 'ringkeep forget n1'),
    keep('router', 'rm -rf ./router/topology'),
  ]);
  return examples;
}

it('encrypts a running cluster and rotates its key without losing a write', {
  timeout: 600_000,
}, async () => {
  const examples = await readExamples();
  const address = `127.0.0.1:${await freePort()}`;
  const url = `ringkeep://${address}`;
  const reader = new ManualReader({
    'ringkeep://127.0.0.1:7400': url,
    'ringkeep router': `ringkeep router --listen ${address}`,
  });
  reader.env.RINGKEEP_URL = url;
  const pathOf = (name: string): string => join(reader.home, name);
  const servers = new Servers(reader);
  await Promise.all([
    servers.start('router', 'ringkeep router --data ./router --initial-nodes 3 --partitions 2'),
    ...Object.keys(SUCCESSORS).map((id) =>
      servers.start(id, `ringkeep node --id ${id} --data ./${id} --router ${address}`),
    ),
  ]);
  const db = connect(url);
  const writer = startWriter(db);
  onTestFinished(async () => void (await Promise.all([writer.stop(), db.close()])));
  const whenServing = async (): Promise<void> => {
    await writer.waitForMore();
    await soon(() => reader.ok('status --check'), POLLING);
  };
  await whenServing();

  await reader.shell(examples.createKey);
  for (const [old, successor] of Object.entries(SUCCESSORS)) {
    await servers.start(successor, examples.node.replaceAll('n4', successor));
    await soon(async () => {
      expect((await db.admin.status()).nodes.map(({ id }) => id)).toContain(successor);
    }, POLLING);
    await reader.shell(examples.drain, { n1: old });
    await servers.stop(old);
    expect(filesWith(pathOf(old), MARKER)).not.toEqual([]);
    await reader.shell(examples.forget, { n1: old });
    await whenServing();
    // In the first two rounds, each partition has both plain and encrypted replicas.
    await reader.ok('scrub');
  }

  await servers.stop('router');
  expect(filesWith(pathOf('router'), '127.0.0.1')).not.toEqual([]);
  const [deleteStore, startRouter] = examples.router.split(' && ');
  await reader.shell(deleteStore!);
  await servers.start('router', startRouter!);
  await whenServing();

  const names = [...Object.values(SUCCESSORS), 'router'];
  await reader.shell(examples.rotate);
  expect(statSync(pathOf('master.keys')).mode & 0o777).toBe(0o600);
  const [newKey] = readFileSync(pathOf('master.keys'), 'utf8').split('\n');
  for (const name of names) {
    await servers.stop(name);
    await servers.start(name);
    await whenServing();
  }
  const { fingerprint } = parseMasterKeys('the new key', newKey!)[0]!;
  await soon(async () => {
    const { nodes, routers } = await reader.json('status');
    expect([...nodes, ...routers]).toMatchObject(names.map((id) => ({ id, encryption: { fingerprint } })));
  }, POLLING);

  await writer.stop();
  await Promise.all(names.map((name) => servers.stop(name)));
  for (const name of names) expect(filesWith(pathOf(name), MARKER), name).toEqual([]);
  expect(filesWith(pathOf('router'), '127.0.0.1')).toEqual([]);

  reader.write('master.keys', newKey!);
  await Promise.all(names.map((name) => servers.start(name)));
  await soon(() => reader.ok('status --check'), POLLING);
  for (const [key, value] of writer.acknowledged) expect(await db.get(key), key).toBe(value);
  await reader.ok('scrub');
});

it('turns encryption off only with the flag or the variable', { timeout: 300_000 }, async () => {
  const address = `127.0.0.1:${await freePort()}`;
  const reader = new ManualReader({});
  reader.env.RINGKEEP_URL = `ringkeep://${address}`;
  reader.write('master.keys', randomBytes(32).toString('hex'));
  const servers = new Servers(reader);
  const startNode = (id: string, more = '') =>
    servers.start(id, `ringkeep node --id ${id} --data ./${id} --router ${address} ${more}`);
  const expectStates = (...states: string[]) =>
    soon(
      async () => expect((await db.admin.status()).nodes.map((node) => node.encryption)).toEqual(states),
      POLLING,
    );
  await servers.start(
    'router',
    `ringkeep router --data ./router --listen ${address} --initial-nodes 1 --replication-factor 1 --partitions 6`,
  );
  await startNode('n1', '--master-key-file master.keys');
  const db = connect(reader.env.RINGKEEP_URL, { requestTimeoutMs: HEALTHY_TIMEOUT_MS });
  onTestFinished(() => db.close());
  await db.put('key', MARKER);
  await Promise.all([startNode('n2'), startNode('n3', '--allow-unencrypted')]);
  await expectStates('encrypted', 'key_missing', 'plain');
  await reader.ok('drain n1');
  expect(filesWith(join(reader.home, 'n2'), MARKER)).toEqual([]);
  expect(filesWith(join(reader.home, 'n3'), MARKER)).not.toEqual([]);

  await servers.stop('n2');
  reader.env.RINGKEEP_ALLOW_UNENCRYPTED = '1';
  await servers.start('n2');
  await expectStates('encrypted', 'plain', 'plain');
  await soon(() => reader.ok('status --check'), POLLING);
  expect(await db.get('key')).toBe(MARKER);
});
