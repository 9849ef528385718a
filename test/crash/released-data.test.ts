/** The data directories of a killed cluster of 151c5b3 and an export from it (test/golden/151c5b3-plain), opened by the present build. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { PROTOCOL_MAX } from '../../src/common/limits.ts';
import { openCluster } from '../support/cluster.ts';
import { runCommand } from '../support/command.ts';
import { expectGolden, goldenDirectory, unpackGolden } from '../support/golden.ts';
import { soon } from '../support/in-process-cluster.ts';
import { prepareCluster } from '../support/processes.ts';

const GOLDEN = goldenDirectory<{ lockToken: number }>('151c5b3-plain');
const EXPORT = join(GOLDEN.folder, '../exports/151c5b3.jsonl');
const EXPORT_COMMAND = ['export', '--with-keys', '--keyspace', 'exported'];

function expiryOf(row: string): number | undefined {
  return JSON.parse(row).$ringkeep.expiresAt;
}

/** Returns the rows of an export that have not expired, sorted, without what an import does not restore. Parsing would round numbers. */
function rowsOf(text: string): string[] {
  return text
    .trim()
    .split('\n')
    .filter((row) => (expiryOf(row) ?? Number.POSITIVE_INFINITY) > Date.now())
    .map((row) => row.replaceAll(/,"(?:version|crc|rows)":\d+/g, ''))
    .sort();
}

it('opens every kind of data, and goes on from there', async () => {
  const cluster = await prepareCluster({ nodes: GOLDEN.nodes.length, partitions: GOLDEN.partitions });
  await unpackGolden(GOLDEN, cluster.directory);
  await cluster.start();
  const { acks } = await cluster.whenHealthy();
  expect(acks?.keyspaces).toEqual([{ keyspace: 'orders', ack: 'ACK_ALL' }]);
  const db = connect(cluster.url, { requestTimeoutMs: 60_000 });
  onTestFinished(() => db.destroy());
  await expectGolden(db, GOLDEN, 'linearizable');
  await expectGolden(db, GOLDEN, 'quorum');
  const exported = await runCommand([...EXPORT_COMMAND, '--url', cluster.url]);
  expect(rowsOf(exported.stdout)).toEqual(rowsOf(readFileSync(EXPORT, 'utf8')));
  const { salts } = await db.admin.hot();
  expect(salts.map(({ key }) => Buffer.from(key).toString()).sort()).toEqual(['salted', 'salted counter']);

  await soon(async () => expect((await cluster.topology()).protocolGate).toBe(PROTOCOL_MAX));
  await db.put('salted', 'new');
  await db.add('salted counter');
  await db.admin.unsalt('salted counter');
  expect(await db.getMany(['salted', 'salted counter'])).toEqual(['new', 61]);
  expect(await db.put('expired', 'again', { ifAbsent: true })).toMatchObject({ applied: true });
  const lock = await db.lock('report', { ttlMs: 60_000 });
  expect(lock.fence.token).toBeGreaterThan(GOLDEN.lockToken);
  await lock.release();

  const scrub = await runCommand(['scrub', '--json', '--url', cluster.url]);
  expect(JSON.parse(scrub.stdout)).toMatchObject({ counts: { agreed: GOLDEN.partitions }, bad: 0 });
  for (const node of cluster.nodes)
    for (const event of ['scrub_differs', 'replica_damaged', 'node_rolled_back', 'wal_problem'])
      expect(await node.logged(event), `${node.name} ${event}`).toEqual([]);
  expect(await cluster.router.logged('record_rebuilt')).toEqual([]);
});

it('restores the export with its codecs, bytes and expiry times', async () => {
  const cluster = await openCluster({ nodes: 1 });
  const rows = rowsOf(readFileSync(EXPORT, 'utf8'));
  const began = Date.now();
  const { stdout } = await cluster.run(['import', EXPORT, '--keyspace', 'exported', '--no-resume', '--json']);
  const importMs = Date.now() - began;
  expect(JSON.parse(stdout)).toMatchObject({ imported: rows.length, bad: 0 });
  const restored = rowsOf((await cluster.run(EXPORT_COMMAND)).stdout);
  const withoutTime = (row: string) => row.replace(/(?<="expiresAt":)\d+/, '0');
  expect(restored.map(withoutTime)).toEqual(rows.map(withoutTime));
  // An import sends the time that is left, so a key expires later by as long as its request took.
  for (const [at, row] of rows.entries()) {
    const delayMs = (expiryOf(restored[at]!) ?? 0) - (expiryOf(row) ?? 0);
    expect(delayMs, row).toBeGreaterThanOrEqual(0);
    expect(delayMs, row).toBeLessThanOrEqual(importMs);
  }
});
