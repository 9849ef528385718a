/**
 * One bit of a stopped node's files is flipped: in its WAL, and in the tables of its store. The damage is found and never
 * served, the replica is replaced from the others under a new id, and nothing acknowledged is lost.
 */
import { existsSync } from 'node:fs';
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect, type RingkeepClient } from '../../src/client/index.ts';
import { startNode } from '../../src/node/node.ts';
import { runCommand } from '../support/command.ts';
import { flipBits, keysOfPartitions, makeValues, votersOn } from '../support/damage.ts';
import { expectEqualReplicas } from '../support/fixtures/replicas.ts';
import {
  type ClusterProcess,
  INHERITED_KEYS,
  type ProcessCluster,
  startCluster,
} from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const PARTITIONS = 6;

async function putAll(client: RingkeepClient, values: ReadonlyMap<string, string>): Promise<void> {
  await client.putMany(values, { ack: 'all', timeoutMs: 60_000 });
}

/** Expects every read to succeed and to return the written value. */
async function expectAll(client: RingkeepClient, values: ReadonlyMap<string, string>): Promise<void> {
  const found = await client.getMany<string>(values.keys(), { timeoutMs: 60_000 });
  const wrong = [...values.keys()].filter((key, index) => found[index] !== values.get(key));
  expect(wrong).toEqual([]);
}

/** Waits until exactly the damaged replicas were replaced and all is well; every value is read all the time. */
async function expectReplaced(
  cluster: ProcessCluster,
  client: RingkeepClient,
  values: ReadonlyMap<string, string>,
  victim: ClusterProcess,
  before: ReadonlyMap<number, string>,
  damaged: readonly number[],
): Promise<void> {
  await eventually('the damaged replicas are replaced', async (missing) => {
    await expectAll(client, values);
    const after = await votersOn(cluster, victim);
    const rest = damaged.filter((partition) => after.get(partition) === before.get(partition));
    return rest.length === 0 ? true : missing(`not yet: ${rest.join(', ')}`);
  });
  await cluster.whenHealthy();
  await expectAll(client, values);
  const after = await votersOn(cluster, victim);
  const replaced = [...before].filter(([partition, id]) => after.get(partition) !== id);
  expect(replaced.map(([partition]) => partition)).toEqual(damaged);
  const found = new Set((await victim.logged('replica_damaged')).map(({ partition }) => partition));
  expect([...found].sort()).toEqual(damaged);
  await expectEqualReplicas(cluster, PARTITIONS);
}

/** Values that push those before them below every checkpoint. */
function makeOthers(): [string, string][] {
  return Array.from({ length: 300 }, (_, at) => [`other-${at}`, 'x'.repeat(2_000)]);
}

async function setUp(nodeFlags: readonly string[] = []) {
  const cluster = await startCluster({ partitions: PARTITIONS, nodeFlags });
  const client = connect(cluster.url);
  onTestFinished(() => client.destroy());
  const values = makeValues();
  await putAll(client, values);
  return { cluster, client, values, victim: cluster.node('n2') };
}

it('replaces a replica whose WAL has a flipped bit', { timeout: 200_000 }, async () => {
  const { cluster, client, values, victim } = await setUp();
  // Damage in the last group before a crash cannot be told from a torn tail (docs/internals/log.md); a group follows here.
  await client.put('a later group', 'of every voter', { ack: 'all' });
  await victim.kill('SIGKILL');
  const damaged = [1];
  const keys = keysOfPartitions(PARTITIONS, values, damaged);
  expect(await flipBits(join(victim.data, 'wal'), '.wal', values, keys)).toEqual(keys);
  const before = await votersOn(cluster, victim);
  await victim.start();
  await expectReplaced(cluster, client, values, victim, before, damaged);
});

it('finds a flipped bit in a segment that its start has not read, and replaces the replica', {
  timeout: 200_000,
}, async () => {
  const { cluster, client, values, victim } = await setUp([
    '--wal-segment-bytes',
    '65536',
    '--checkpoint-bytes',
    '65536',
  ]);
  await client.putMany(makeOthers(), { ack: 'all' });
  await expectEqualReplicas(cluster, PARTITIONS);
  await victim.kill('SIGTERM');
  const damaged = [1];
  const keys = keysOfPartitions(PARTITIONS, values, damaged);
  expect(await flipBits(join(victim.data, 'wal'), '.wal', values, keys)).toEqual(keys);
  const before = await votersOn(cluster, victim);
  await victim.start();
  await expectReplaced(cluster, client, values, victim, before, damaged);
  expect(await victim.logged('node_reopening')).toMatchObject([
    { reason: expect.stringMatching(/\.wal does not match its summary/) },
  ]);
});

it('replaces replicas whose stored values have flipped bits', { timeout: 300_000 }, async () => {
  const { cluster, client, values, victim } = await setUp(['--scrub-interval-ms', '1000']);
  // The store writes its log into a table when it is opened again.
  await victim.kill('SIGTERM');
  await victim.start();
  await cluster.whenHealthy();
  // Entries that a follower has not applied yet are only in its WAL.
  await expectEqualReplicas(cluster, PARTITIONS);
  await victim.kill('SIGTERM');
  const damaged = [0, 2, 5];
  const keys = keysOfPartitions(PARTITIONS, values, damaged);
  expect(await flipBits(join(victim.data, 'store'), '.ldb', values, keys)).toEqual(keys);
  const before = await votersOn(cluster, victim);
  await victim.start();
  await expectReplaced(cluster, client, values, victim, before, damaged);
});

it('finds a flipped bit in unread data while it runs, repairs it without a restart, and reports it', async () => {
  const { cluster, client, values, victim } = await setUp([
    '--table-check-interval-ms',
    '1000',
    '--http-listen',
    '127.0.0.1:0',
  ]);
  await expectEqualReplicas(cluster, PARTITIONS);
  await victim.kill('SIGTERM');
  await victim.start();
  await cluster.whenHealthy();
  const [{ pid }, before] = [victim, await votersOn(cluster, victim)];
  const keys = keysOfPartitions(PARTITIONS, values, [3]);
  expect(await flipBits(join(victim.data, 'store'), '.ldb', values, keys)).toEqual(keys);
  await eventually(
    'a finding',
    async (missing) => (await victim.logged('damage_found'))[0] ?? missing('none'),
  );
  await expectReplaced(cluster, client, values, victim, before, [3]);
  expect([victim.pid, victim.running]).toEqual([pid, true]);
  expect(await victim.logged('damage_found')).toMatchObject([{ kind: 'table', partitions: '3' }]);
  const { stdout } = await runCommand(['status', '--url', cluster.url]);
  expect(stdout).toMatch(/store\/\d+\.ldb.*fails its checksum.*rebuilt from the other replicas/s);
  const { http } = (await victim.logged('node_started')).at(-1)!;
  expect(await (await fetch(`http://${http}/metrics`)).text()).toMatch(
    /damage_found_total\{kind="table".*\} 1/,
  );
});

it('quarantines a store that cannot be opened, rejoins, and removes the store when space is needed', async () => {
  const { cluster, client, values, victim } = await setUp();
  await victim.kill('SIGTERM');
  const folder = join(victim.data, 'store');
  for (const name of await readdir(folder))
    if (/MANIFEST|CHECKED/.test(name)) await writeFile(join(folder, name), 'nonsense');
  const before = await votersOn(cluster, victim);
  await victim.start();
  await expectReplaced(cluster, client, values, victim, before, [0, 1, 2, 3, 4, 5]);
  const aside = `${folder}.damaged-2`;
  expect((await runCommand(['status', '--url', cluster.url])).stdout).toContain(aside);
  expect(await readdir(aside)).toContain('CHECKED');
  await victim.kill('SIGTERM');
  const places = { dataDirectory: victim.data, listen: victim.address, routers: [cluster.router.address] };
  const cramped = await startNode({
    ...places,
    id: 'n2',
    masterKeys: INHERITED_KEYS,
    diskReserveBytes: 2 ** 50,
    logLevel: 'silent',
  });
  await eventually('its removal', (missing) => (existsSync(aside) ? missing('it is there') : true)).finally(
    () => cramped.stop(0),
  );
});
