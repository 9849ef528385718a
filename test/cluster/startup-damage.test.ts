/** A node whose recovery meets damage in a file that its start has trusted repairs it, and gives up no replica for it. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { LEVEL_STORE_DEFAULTS } from '../../src/node/store/options.ts';
import { InProcessCluster } from '../support/in-process-cluster.ts';
import { soon } from '../support/wait.ts';

it('an only node starts again after a damaged index, and has all its keys', async () => {
  const { startTableBytes } = LEVEL_STORE_DEFAULTS;
  Object.assign(LEVEL_STORE_DEFAULTS, { startTableBytes: 0 });
  onTestFinished(() => void Object.assign(LEVEL_STORE_DEFAULTS, { startTableBytes }));
  const cluster = new InProcessCluster();
  await cluster.router('r1', { initialNodes: 1, replicationFactor: 1 });
  await cluster.startNodes(['r1'], ['n1']);
  const db = cluster.client('r1');
  const keys = Array.from({ length: 200 }, (_, at) => `key:${at}`);
  await Promise.all(keys.map((key) => db.put(key, key, { timeoutMs: 60_000 })));
  await cluster.nodes.get('n1')!.stop();

  // The first start has written no table, so the second one stores the index.
  await cluster.startNodes(['r1'], ['n1']);
  const store = join(cluster.directory, 'n1', 'store');
  const indexes = (): string[] => readdirSync(store).filter((name) => name.endsWith('.index'));
  await soon(() => expect(indexes()).not.toEqual([]));
  await cluster.nodes.get('n1')!.stop();
  for (const name of indexes())
    writeFileSync(join(store, name), readFileSync(join(store, name)).fill(0, 16, 32));

  await cluster.startNodes(['r1'], ['n1']);
  expect(await Promise.all(keys.map((key) => db.get(key, { timeoutMs: 60_000 })))).toEqual(keys);
  const events = cluster.lines.map(({ event }) => event);
  expect(events.filter((event) => event === 'node_reopening')).toHaveLength(1);
  expect(events).not.toContain('replica_damaged');
});
