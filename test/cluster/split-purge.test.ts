/** What the replicas of a real cluster hold while and after they purge. */
import { randomBytes } from 'node:crypto';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Purge } from '../../src/node/core/replication/index.ts';
import { CLIENT, InProcessCluster, valueFilesOf } from '../support/in-process-cluster.ts';
import { soon } from '../support/wait.ts';

const KEYS = Array.from({ length: 200 }, (_, at) => `key${at}`);

it('has the same hashes before and after a purge that a crash has delayed, and frees the space', async () => {
  const cluster = new InProcessCluster();
  await cluster.router('r', { partitions: 1, replicationFactor: 1 });
  await cluster.startNodes(['r'], ['n1']);
  await cluster.waitUntilSettled('r');
  const [db, connector] = [cluster.client('r'), cluster.connector()];
  for (const key of KEYS) await db.put(key, randomBytes(100_000), { ttlMs: 1e9 });
  const hashes = async (): Promise<[hash: string, rows: number][]> => {
    const replies = [0, 1].map((partition) =>
      connector.hashPartition(cluster.address('n1'), CLIENT, partition, 10_000),
    );
    return (await Promise.all(replies)).map(({ hash, rows }) => [hash, rows]);
  };
  const valueBytes = (): number =>
    valueFilesOf(cluster, 'n1').reduce(
      (sum, name) => sum + statSync(join(cluster.directory, 'n1/store', name)).size,
      0,
    );

  const held = vi.spyOn(Purge.prototype, 'tick').mockImplementation(() => {});
  onTestFinished(() => held.mockRestore());
  await db.admin.splitPartitions({ partitions: 2, wait: false });
  const before = await soon(async () => {
    const found = await hashes();
    expect(found[0]![1]).toBeLessThan(KEYS.length);
    expect(found[0]![1] + found[1]![1]).toBe(KEYS.length);
    return found;
  });
  expect(await db.count()).toBe(KEYS.length);
  const bytesBefore = valueBytes();

  await cluster.kill('n1');
  held.mockRestore();
  await cluster.startNodes(['r'], ['n1']);
  await db.admin.splitPartitions({ partitions: 2 });
  expect(await hashes()).toEqual(before);
  expect(await db.count()).toBe(KEYS.length);
  // A small value log may keep 8 MiB of garbage.
  expect(valueBytes() / bytesBefore).toBeLessThan(0.8);
});
