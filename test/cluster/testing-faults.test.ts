/**
 * Tests the faults of `ringkeep/testing`. Each is in effect once its call has resolved, and over once the
 * call that undoes it has.
 */
import { describe, expect, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { eventually } from '../support/wait.ts';

const BRIEF = { timeoutMs: 300 };
const PATIENT = { requestTimeoutMs: 60_000 };

describe.each(['memory', 'disk'] as const)('in %s', (storage) => {
  it('a killed leader is replaced, and all nodes come back with the acknowledged writes', async () => {
    const cluster = await openCluster({ storage });
    const db = cluster.connect(PATIENT);
    const first = await db.put('a', 1);
    const leader = cluster.leaderOf('a');
    await leader.kill();
    expect((await db.put('a', 2)).epoch).toBeGreaterThan(first.epoch);
    expect(cluster.leaderOf('a')).not.toBe(leader);
    for (const node of cluster.nodes) await node.kill();
    await expect(db.get('a', BRIEF)).rejects.toThrow();
    for (const node of cluster.nodes) await node.restart();
    expect(await db.get('a')).toBe(2);
    expect(await db.put('a', 3, { ack: 'all' })).toMatchObject({ durability: 'all' });
  });

  it.each([1, 3])('full disks of %i nodes refuse writes and serve reads', async (nodes) => {
    const cluster = await openCluster({ storage, nodes });
    const db = cluster.connect();
    await db.put('a', 1);
    for (const node of cluster.nodes) await node.fillDisk();
    await expect(db.put('a', 2)).rejects.toMatchObject({ code: 'DISK_FULL', outcome: 'not_applied' });
    expect(await db.get('a')).toBe(1);
    for (const node of cluster.nodes) await node.freeDisk();
    expect(await db.put('a', 3)).toMatchObject({ applied: true });
  });

  it('a slow disk delays writes, and a hung one holds them until it is healed', async () => {
    const cluster = await openCluster({ storage, nodes: 1 });
    const db = cluster.connect(PATIENT);
    const node = cluster.node('n1');
    await expect(node.slowDisk(-1)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await node.slowDisk(50);
    const startedAt = performance.now();
    await db.put('a', 1);
    expect(performance.now() - startedAt).toBeGreaterThan(45);
    await node.hangDisk();
    const waiting = db.increment('n');
    await expect(db.put('b', 1, BRIEF)).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await node.healDisk();
    expect((await waiting).value).toBe(1);
  });

  it('a node with a hung disk can be restarted, cleared and closed', async () => {
    const cluster = await openCluster({ storage, nodes: 1 });
    const db = cluster.connect(PATIENT);
    const node = cluster.node('n1');
    await node.hangDisk();
    await expect(db.put('a', 1, BRIEF)).rejects.toThrow();
    await node.restart();
    await expect(db.put('a', 2, BRIEF)).rejects.toThrow();
    await cluster.clear();
    await db.put('a', 3);
    await node.hangDisk();
    await expect(db.put('a', 4, BRIEF)).rejects.toThrow();
    await cluster.close();
  });
});

describe.each(['routed', 'direct'] as const)('for a %s client', (mode) => {
  it('a paused node answers nothing, and processes the queued requests when it resumes', async () => {
    const cluster = await openCluster({ nodes: 1 });
    const db = cluster.connect({ mode });
    await db.increment('n');
    await cluster.node('n1').pause();
    const waiting = db.increment('n');
    await expect(db.get('n', BRIEF)).rejects.toThrow();
    await cluster.node('n1').resume();
    expect((await waiting).value).toBe(2);
  });

  it('the larger side of a split keeps working, and the other side catches up', async () => {
    const cluster = await openCluster();
    const db = cluster.connect({ ...PATIENT, mode });
    await db.put('a', 1);
    const leader = cluster.leaderOf('a');
    await cluster.split(
      [leader],
      cluster.nodes.filter((node) => node !== leader),
    );
    await db.put('a', 2);
    expect(cluster.leaderOf('a')).not.toBe(leader);
    await expect(db.put('a', 3, { ack: 'all', ...BRIEF })).rejects.toThrow();
    await cluster.heal();
    expect(await db.put('a', 4, { ack: 'all' })).toMatchObject({ durability: 'all' });
  });

  it('a lost reply leaves one write applied, with an unknown outcome', async () => {
    const cluster = await openCluster();
    const db = cluster.connect({ mode });
    await cluster.loseNextReply();
    expect(await db.get('n')).toBeUndefined();
    expect(await db.delete('n', { ifExists: true })).toMatchObject({ applied: false });
    const lost = { code: 'DEADLINE_EXCEEDED', outcome: 'unknown', retryAfterMs: undefined };
    await expect(db.increment('n', 1, { idempotencyKey: 'i' })).rejects.toMatchObject(lost);
    expect(await db.increment('n', 1, { idempotencyKey: 'i' })).toMatchObject({ value: 1, repeated: true });
    await cluster.loseNextReply({ key: 'n', retried: true });
    expect(await db.put('other', 1)).toMatchObject({ duplicate: false });
    expect(await db.increment('n')).toMatchObject({ value: 2, duplicate: true });
  });
});

it('a side without a quorum accepts no write, even if the router is on that side', async () => {
  const cluster = await openCluster();
  const db = cluster.connect();
  await cluster.split(['n1', 'router'], ['n2', 'n3']);
  await cluster.settle();
  await expect(db.put('a', 1, BRIEF)).rejects.toThrow();
  await cluster.heal();
  expect(await db.put('a', 2)).toMatchObject({ applied: true });
});

it('a slow node delays messages in both directions until it is healed', async () => {
  const cluster = await openCluster({ nodes: 1 });
  const db = cluster.connect();
  await cluster.slow('n1', 100);
  const began = performance.now();
  await db.get('a');
  expect(performance.now() - began).toBeGreaterThanOrEqual(200);
  await cluster.slow('n1', 200_000);
  const waiting = db.put('a', 1);
  await cluster.heal();
  expect(await waiting).toMatchObject({ applied: true });
});

it('added nodes take over all replicas of drained nodes, during writes', async () => {
  const cluster = await openCluster({ nodes: 1, replicationFactor: 1 });
  const db = cluster.connect({ requestTimeoutMs: 60_000 });
  // So much log for so few rows that these are sent instead.
  for (let round = 0; round < 12; round++) await db.put('{a}large', Buffer.alloc(1_000_000, round));
  const entries = Array.from({ length: 300 }, (_, at) => [`k${at}`, at] as const);
  await db.putMany(entries);
  await cluster.addNode();
  let isDrained = false;
  const draining = cluster.run(['drain', 'n1']).finally(() => {
    isDrained = true;
  });
  let count = 0;
  await eventually('the drain', async () => {
    expect((await db.increment('{a}count')).value).toBe(++count);
    return isDrained || null;
  });
  expect(await draining).toMatchObject({ status: 0 });
  await cluster.node('n1').kill();
  expect(await db.getMany(entries.map(([key]) => key))).toEqual(entries.map(([, value]) => value));
  expect((await db.get<Buffer>('{a}large'))!.equals(Buffer.alloc(1_000_000, 11))).toBe(true);
});

it('added nodes raise a default replication factor', async () => {
  const cluster = await openCluster({ nodes: 1 });
  const db = cluster.connect();
  await db.put('a', 1);
  await cluster.addNode();
  await cluster.addNode();
  expect(await cluster.run(['rebalance'])).toMatchObject({ status: 0 });
  await cluster.leaderOf('a').kill();
  expect(await db.get('a')).toBe(1);
});
