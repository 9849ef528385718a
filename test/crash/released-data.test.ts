/** The data directories of a killed cluster of each release and its exports (test/golden/COMMIT-plain), opened by the present build. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect, type IndexDefinition, type RingkeepClient } from '../../src/client/index.ts';
import { PROTOCOL_MAX } from '../../src/common/protocol-versions.ts';
import { openCluster } from '../support/cluster.ts';
import { runCommand } from '../support/command.ts';
import { collect, statsReach } from '../support/consumers.ts';
import { expectGolden, type Golden, goldenDirectory, unpackGolden } from '../support/golden.ts';
import { type ProcessCluster, prepareCluster } from '../support/processes.ts';
import { LAST_RELEASE, WITH_SAMPLES } from '../support/releases.ts';
import { soon } from '../support/wait.ts';

const EXPORTS = join(import.meta.dirname, '../golden/exports');
const EXPORT_COMMAND = ['export', '--with-keys', '--keyspace', 'exported'];

function expiryOf(row: string): number | undefined {
  return JSON.parse(row).$ringkeep.expiresAt;
}

/**
 * Returns the rows of an export that have not expired, sorted, without the fields that an import does not
 * restore. Parsing would round numbers.
 */
function rowsOf(text: string): string[] {
  return text
    .trim()
    .split('\n')
    .filter((row) => (expiryOf(row) ?? Number.POSITIVE_INFINITY) > Date.now())
    .map((row) => row.replaceAll(/,"(?:version|crc|rows)":\d+/g, ''))
    .sort();
}

async function startOn(golden: Golden): Promise<{ cluster: ProcessCluster; db: RingkeepClient }> {
  const cluster = await prepareCluster({ nodes: golden.nodes.length, partitions: golden.partitions });
  await unpackGolden(golden, cluster.directory);
  await cluster.start();
  const db = connect(cluster.url, { requestTimeoutMs: 60_000 });
  onTestFinished(() => db.destroy());
  return { cluster, db };
}

describe.each(WITH_SAMPLES)('the data of $commit', ({ commit }) => {
  const golden = goldenDirectory<{ lockToken: number }>(`${commit}-plain`);
  const exportFile = join(EXPORTS, `${commit}.jsonl`);

  it('opens with every kind of data, and keeps working', async () => {
    const { cluster, db } = await startOn(golden);
    const { acks } = await cluster.whenHealthy();
    expect(acks?.keyspaces).toEqual([{ keyspace: 'orders', ack: 'ACK_ALL' }]);
    await expectGolden(db, golden, 'linearizable');
    await expectGolden(db, golden, 'quorum');
    const exported = await runCommand([...EXPORT_COMMAND, '--url', cluster.url]);
    expect(rowsOf(exported.stdout)).toEqual(rowsOf(readFileSync(exportFile, 'utf8')));
    const { salts } = await db.admin.hot();
    expect(salts.map(({ key }) => Buffer.from(key).toString()).sort()).toEqual(['salted', 'salted counter']);

    await soon(async () => expect((await cluster.topology()).protocolGate).toBe(PROTOCOL_MAX));
    await db.put('salted', 'new');
    await db.add('salted counter');
    await db.admin.unsalt('salted counter');
    expect(await db.getMany(['salted', 'salted counter'])).toEqual(['new', 61]);
    expect(await db.put('expired', 'again', { ifAbsent: true })).toMatchObject({ applied: true });
    const lock = await db.lock('report', { ttlMs: 60_000 });
    expect(lock.fence.token).toBeGreaterThan(golden.lockToken);
    await lock.release();

    const scrub = await runCommand(['scrub', '--json', '--url', cluster.url]);
    expect(JSON.parse(scrub.stdout)).toMatchObject({ counts: { agreed: golden.partitions }, bad: 0 });
    for (const node of cluster.nodes)
      for (const event of ['scrub_differs', 'replica_damaged', 'node_rolled_back', 'wal_problem'])
        expect(await node.logged(event), `${node.name} ${event}`).toEqual([]);
    expect(await cluster.router.logged('record_rebuilt')).toEqual([]);
  });

  it('restores the export with its codecs, bytes and expiry times', async () => {
    const cluster = await openCluster({ nodes: 1 });
    const rows = rowsOf(readFileSync(exportFile, 'utf8'));
    const began = Date.now();
    const { stdout } = await cluster.run([
      'import',
      exportFile,
      '--keyspace',
      'exported',
      '--no-resume',
      '--json',
    ]);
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
});

describe(`the queue, group, collection and transactions of ${LAST_RELEASE.commit}`, () => {
  const golden = goldenDirectory<{ indexes: Record<string, IndexDefinition> }>(
    `${LAST_RELEASE.commit}-plain`,
  );

  /**
   * Expects the data that scripts/golden/managed.mjs has left in the queue and the collection, and that both
   * still work.
   */
  async function expectQueueAndCollection(db: RingkeepClient): Promise<void> {
    const queue = db.queue<string>('sample');
    const seen: string[] = [];
    const worker = queue.consume(({ value, attempt }) => void seen.push(`${value.trim()} ${attempt}`));
    await statsReach(queue, { dead: 1 });
    await worker.close();
    expect(seen.toSorted()).toEqual(['behind the claim 1', 'claimed 2', 'delayed 1', 'ready 1']);
    expect(seen.indexOf('claimed 2')).toBeLessThan(seen.indexOf('behind the claim 1'));
    expect(await collect(queue.deadLetters.list())).toMatchObject([
      { value: 'dead', error: 'Error: failed' },
    ]);

    const users = db.collection('sample', { indexes: golden.indexes });
    expect(await collect(users.find('byCity', 'London'))).toMatchObject([{ key: 'ada' }, { key: 'alan' }]);
    await expect(users.put('copy', { email: 'ada@example.com' })).rejects.toMatchObject({
      code: 'UNIQUE_VIOLATION',
    });
    await users.delete('alan');
    expect(await users.verify()).toMatchObject({ ok: true, documents: 1, entries: 3 });
  }

  it('continue where they were in its data directories', async () => {
    const { db } = await startOn(golden);
    const stalled = await db.keyspace('stalled').getMany(Object.keys(golden.stalled!));
    expect(stalled.map((value) => value ?? null)).toEqual(Object.values(golden.stalled!));
    await expectQueueAndCollection(db);

    const changes: string[] = [];
    const consumer = db.consume(
      'order:',
      { group: 'sample' },
      ({ key, late }) => void changes.push(`${key} ${late}`),
    );
    await db.group('sample').deadLetters.retryAll();
    await soon(async () => expect(await db.group('sample').stats()).toMatchObject({ lag: 0, dead: 0 }));
    await soon(() => expect(changes.toSorted()).toEqual(['order:1 true', 'order:2 false']));
    await consumer.close();
  });

  it('are restored from its export of all keyspaces', async () => {
    const cluster = await openCluster({ nodes: 1 });
    const file = join(EXPORTS, `${LAST_RELEASE.commit}-all.jsonl.gz`);
    expect(await cluster.run(['import', file, '--no-resume'])).toMatchObject({ status: 0, stderr: '' });
    const lasting = (text: string) => rowsOf(text).filter((row) => expiryOf(row) === undefined);
    const restored = await cluster.run(['export', '--all-keyspaces']);
    expect(lasting(restored.stdout)).toEqual(lasting(gunzipSync(readFileSync(file)).toString()));
    await expectQueueAndCollection(cluster.connect());
  });
});
