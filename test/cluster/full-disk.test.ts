/** Every way of removing data works on full disks, and nothing that stores a value does. */
import { randomBytes } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { soon } from '../support/wait.ts';

const REFUSED = { code: 'DISK_FULL', outcome: 'not_applied' };
const keysOf = (prefix: string): string[] => Array.from({ length: 40 }, (_, at) => `${prefix}:${at}`);

describe('on full disks', () => {
  it.each([3, 2])('deletes and expiry go on if %i of 3 nodes are full', async (full) => {
    const cluster = await openCluster({ nodes: 3, partitions: 6 });
    const db = cluster.connect();
    for (const prefix of ['one', 'many', 'clear', 'tx', 'mixed'])
      await db.putMany(keysOf(prefix).map((key) => [key, 1]));
    await db.putMany(['{b}1', '{b}2', 'once'].map((key) => [key, 1]));
    const { version } = await db.put('conditional', 1);
    await db.put('cart', 1, { ttlMs: 3_600_000 });
    for (const node of cluster.nodes.slice(0, full)) await node.fillDisk();

    for (const key of keysOf('new').slice(0, 12)) await expect(db.put(key, 1)).rejects.toMatchObject(REFUSED);
    await expect(db.increment('n')).rejects.toThrow('delete keys, which still works');
    await Promise.all(keysOf('one').map((key) => db.delete(key)));
    await db.deleteMany(keysOf('many'));
    expect(await db.clear('clear:')).toBe(40);
    expect(await db.delete('conditional', { ifVersion: version })).toMatchObject({ applied: true });
    await db.delete('once', { idempotencyKey: 'k' });
    const deletion = { type: 'delete', key: '{b}1' } as const;
    await expect(db.batch([deletion, { type: 'put', key: '{b}2', value: 2 }])).rejects.toMatchObject(REFUSED);
    await db.batch([deletion, { type: 'delete', key: '{b}2' }]);
    const deleteAll = (alsoPut: boolean) =>
      db.transaction(async (tx) => {
        await tx.get('cart');
        for (const key of keysOf('tx')) tx.delete(key);
        if (alsoPut) tx.put('new', 1);
      });
    await expect(deleteAll(true)).rejects.toMatchObject(REFUSED);
    await deleteAll(false);
    // The client coalesces these calls, and splits them again.
    await Promise.all(
      keysOf('mixed').flatMap((key) => [
        db.delete(key),
        expect(db.put(`${key}+`, 1)).rejects.toMatchObject(REFUSED),
      ]),
    );
    expect(await db.count('')).toBe(1);
    await cluster.advance(3_600_000);
    await soon(async () => expect(await db.get('cart')).toBeUndefined());
  });

  it('documents and messages can be removed, also by a new client after a restart', async () => {
    const cluster = await openCluster({ nodes: 1, partitions: 3 });
    const db = cluster.connect();
    const indexes = { email: { on: 'email', unique: true } };
    await db.collection('users', { indexes }).put('ada', { email: 'a@example.com' });
    const queue = db.queue('jobs');
    await queue.send('fails');
    const failing = queue.consume(() => Promise.reject(new Error('no')), {
      attemptsMax: 1,
      onError: () => {},
    });
    await soon(async () => expect(await queue.stats()).toMatchObject({ dead: 1 }));
    await failing.close();
    await queue.send('x'.repeat(2_000));
    const [node] = cluster.nodes;
    const worker = queue.consume(() => node!.fillDisk());
    await soon(async () => expect(await db.keyspace('@queue:jobs').count('schedule:')).toBe(0));
    await worker.close();

    await node!.kill();
    await node!.restart();
    await node!.fillDisk();
    const other = cluster.connect();
    await other.collection('users', { indexes }).delete('ada');
    expect(await other.collection('users', { indexes }).get('ada')).toBeUndefined();
    expect(await other.queue('jobs').deadLetters.deleteAll()).toBe(1);
    await expect(other.put('a', 1)).rejects.toMatchObject(REFUSED);
  });

  it('a salted counter can be unsalted and deleted', async () => {
    const cluster = await openCluster({ nodes: 3, partitions: 6 });
    const db = cluster.connect();
    await db.increment('hits');
    await db.admin.saltCounter('hits', { copies: 1 });
    for (const node of cluster.nodes) await node.fillDisk();
    await db.admin.unsalt('hits');
    await db.delete('hits');
    expect(await db.get('hits')).toBeUndefined();
  });

  it('deleted rows give their space back, even if the disk was full only for a moment', async () => {
    const cluster = await openCluster({ nodes: 1, partitions: 1, storage: 'disk' });
    const node = cluster.node('n1');
    const folder = join(node.directory!, 'store');
    const storeBytes = (): number =>
      readdirSync(folder).reduce(
        (sum, name) => sum + (statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0),
        0,
      );
    const db = cluster.connect();
    const keys = Array.from({ length: 4_000 }, (_, at) => `row:${at}`);
    await db.putMany(keys.map((key) => [key, randomBytes(500)]));
    await soon(() => expect(storeBytes()).toBeGreaterThan(2e6));
    await db.deleteMany(keys);
    await node.fillDisk();
    await node.freeDisk();
    await soon(() => expect(storeBytes()).toBeLessThan(1e6));
  });

  it('deletes fail too once the reserve is used up', async () => {
    const cluster = await openCluster({ nodes: 1 });
    const db = cluster.connect();
    await db.put('a', 1);
    await cluster.node('n1').fillDisk({ includingReserve: true });
    const message = expect.stringContaining('not even for deletes');
    await expect(db.delete('a')).rejects.toMatchObject({ ...REFUSED, message });
    expect(await db.get('a')).toBe(1);
  });
});
