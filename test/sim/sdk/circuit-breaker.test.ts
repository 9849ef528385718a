/** The circuit breaker against clusters in which some partitions are unavailable. */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { CLIENT_IN_FLIGHT_MAX } from '../../../src/common/limits.ts';
import { resultsOf } from '../../support/bulk-results.ts';
import {
  bad,
  DOWN,
  eventsOf,
  good,
  keyIn,
  nextState,
  PARTITIONS,
  QUICK,
  REFUSED,
} from '../../support/circuits.ts';
import { errorOf, failureCodeOf } from '../../support/fixtures/client-fixtures.ts';
import { VirtualCluster, type VirtualNode } from './virtual-cluster.ts';

const cluster = new VirtualCluster({ nodes: PARTITIONS, partitions: PARTITIONS });

/** Returns the node that holds the partition DOWN, and no other, in a cluster without replication. */
function onlyHolder(): VirtualNode {
  const node = cluster.leaderOf(bad);
  expect([0, 1, 2].filter((partition) => cluster.leaderOf(keyIn(partition)) === node)).toEqual([DOWN]);
  return node;
}

describe.each(['routed', 'direct'] as const)('a %s client with a circuit breaker', (mode) => {
  it('refuses only the calls that need a dead partition, and recovers with its watches, locks and cache', () =>
    cluster.run(
      async () => {
        const node = onlyHolder();
        const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn() };
        const db = cluster.connect({ mode, circuitBreaker: QUICK, logger });
        const events = eventsOf(db);
        const published: unknown[] = [];
        const onMessage = (event: unknown) => published.push(event);
        subscribe('ringkeep:circuit', onMessage);
        onTestFinished(() => void unsubscribe('ringkeep:circuit', onMessage));
        const cached = db.keyspace('cached', { cache: { maxStalenessMs: 100 } });
        await cached.put(bad, 'old');
        await cached.get(bad);
        const watch = db.watch(`${bad}watched`);
        await watch.ready();
        const lock = await db.lock(bad, { ttlMs: 30_000 });
        const waiter = db.lock(bad, { timeoutMs: 30_000 });
        await db.put(bad, 'before');

        node.kill();
        // The commit waits at its healthy home partition for the dead participant.
        const commit = errorOf(
          db.transaction(
            (tx) => {
              tx.put(`${good}tx`, 1);
              tx.put(`${bad}tx`, 1);
            },
            { timeoutMs: 800 },
          ),
        );
        expect(await nextState(db, 'open')).toMatchObject({ partition: DOWN, previous: 'closed' });
        const refusal = await errorOf(db.put(bad, 'refused'));
        expect(refusal).toMatchObject({ code: 'CIRCUIT_OPEN', outcome: 'not_applied', partition: DOWN });
        expect(refusal.retryAfterMs).toBeGreaterThan(0);
        const calls = [
          db.get(bad),
          cached.get(bad),
          db.getMany([good, bad]),
          db.scan().next(),
          db.lock(`${bad}2`),
        ];
        expect(await Promise.all(calls.map(failureCodeOf))).toEqual(calls.map(() => REFUSED));
        const entries = Array.from({ length: 40 }, (_, n) => [`${n % 2 ? bad : good}${n}`, n] as const);
        const results = await resultsOf(db.putMany(entries));
        expect(results.map((result) => result.ok || result.error.code)).toEqual(
          entries.map(([, n]) => (n % 2 ? 'CIRCUIT_OPEN' : true)),
        );
        const refusedCommit = db.transaction((tx) => {
          tx.put(good, 1);
          tx.put(bad, 1);
        });
        await expect(refusedCommit).rejects.toMatchObject({ code: 'CIRCUIT_OPEN', partition: DOWN });
        expect((await commit).code).not.toBe('CIRCUIT_OPEN');

        const restarted = node.restart();
        // A loop without a pause must not starve the probes.
        let value: unknown;
        while (value === undefined) value = await db.get(bad).catch(() => undefined);
        await restarted;
        expect(value).toBe('before');
        await db.put(`${bad}watched`, 'after');
        expect((await watch[Symbol.asyncIterator]().next()).value).toMatchObject({ value: 'after' });
        expect(await cached.get(bad)).toBe('old');
        expect(await lock.release()).toBe(true);
        expect((await waiter).held).toBe(true);

        expect(new Set(events.map(({ partition }) => partition))).toEqual(new Set([DOWN]));
        expect(events.at(-1)).toEqual({
          partition: DOWN,
          state: 'closed',
          previous: 'half-open',
          error: null,
        });
        expect(published).toEqual(events);
        expect(logger.warn.mock.calls.filter(([, message]) => message === 'circuit opened')).toHaveLength(1);
        expect(logger.info).toHaveBeenCalledWith({ partition: DOWN }, 'circuit closed');
      },
      { replicationFactor: 1 },
    ));

  it('opens while calls hang, refuses the queued writes, and lets the sent ones finish', () =>
    cluster.run(
      async () => {
        const node = onlyHolder();
        const db = cluster.connect({ mode, circuitBreaker: QUICK });
        await db.put(bad, 0);
        node.pause();
        const opened = nextState(db, 'open');
        const writes = Array.from({ length: CLIENT_IN_FLIGHT_MAX + 500 }, (_, n) =>
          db.put(`${bad}:${n}`, n).then(
            () => 'ok',
            ({ code, outcome }) => `${code} ${outcome}`,
          ),
        );
        await opened;
        expect(await writes.at(-1)).toBe(REFUSED);
        expect(await db.put(good, 1)).toMatchObject({ applied: true });
        const closed = nextState(db, 'closed');
        await node.resume();
        await closed;
        const results = await Promise.all(writes);
        expect(new Set(results)).toEqual(new Set(['ok', REFUSED]));
        expect(await db.count(`${bad}:`)).toBe(results.filter((result) => result === 'ok').length);
      },
      { replicationFactor: 1 },
    ));

  it('serves stale reads without a quorum, which do not close the circuit, and stops probing on close', () =>
    cluster.run(async () => {
      const db = cluster.connect({ mode, circuitBreaker: QUICK });
      const events = eventsOf(db);
      await db.put(bad, 'kept', { ack: 'all' });
      const leader = cluster.leaderOf(bad);
      for (const node of cluster.nodes) if (node !== leader) node.kill();
      // The breaker samples the waiting calls, so a stall of the event loop can hide a short one.
      while (!events.some(({ state }) => state === 'open')) await errorOf(db.get(bad, { timeoutMs: 200 }));
      expect(await db.get(bad, { read: 'stale' })).toBe('kept');
      expect(await db.get(bad, { read: 'session' })).toBe('kept');
      expect(await failureCodeOf(db.put(bad, 'refused'))).toBe(REFUSED);
      await nextState(db, 'half-open');
      await db.close();
      expect(events.at(-1)?.state).toBe('half-open');
      expect(events.map(({ state }) => state)).not.toContain('closed');
    }));
});

it('stays closed with the default thresholds through a failover, short timeouts and a full disk', () =>
  cluster.run(async () => {
    const clients = (['routed', 'direct'] as const).map((mode) =>
      cluster.connect({ mode, circuitBreaker: true }),
    );
    const events = clients.map(eventsOf);
    for (const db of clients) await db.put(bad, 1);
    const leader = cluster.leaderOf(bad);
    leader.pause();
    const impatient = clients.flatMap((db) =>
      Array.from({ length: 50 }, () => db.get(bad, { timeoutMs: 1 })),
    );
    await Promise.all(impatient.map(errorOf));
    await Promise.all(clients.map((db) => db.put(bad, 2)));
    await leader.resume();
    await Promise.all(cluster.nodes.map((node) => node.fillDisk()));
    for (const db of clients) {
      expect(await failureCodeOf(db.put(bad, 3))).toBe('DISK_FULL not_applied');
      expect(await db.get(bad)).toBe(2);
    }
    expect(events.flat()).toEqual([]);
  }));
