import { describe, expect, it } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { bad, DOWN, good, keyIn, nextState, PARTITIONS, QUICK } from '../support/circuits.ts';
import { openCluster } from '../support/cluster.ts';
import { errorOf } from '../support/fixtures/client-fixtures.ts';
import { SecureCluster } from '../support/secure-cluster.ts';
import { soon } from '../support/wait.ts';

/** Starts a cluster without replication. `node` holds the partition DOWN, and no other. */
async function unreplicated() {
  const cluster = await openCluster({ nodes: PARTITIONS, partitions: PARTITIONS, replicationFactor: 1 });
  const node = cluster.leaderOf(bad);
  expect([0, 1, 2].filter((partition) => cluster.leaderOf(keyIn(partition)) === node)).toEqual([DOWN]);
  return { cluster, node };
}

describe.each(['routed', 'direct'] as const)('a %s client with a circuit breaker', (mode) => {
  it('serves salted keys from the partitions whose circuits are closed', async () => {
    const { cluster, node } = await unreplicated();
    const db = cluster.connect({ mode, circuitBreaker: QUICK });
    await db.admin.saltCounter(good, { copies: 1 });
    await db.put(`${bad}hot`, 'copied');
    await db.admin.salt(`${bad}hot`, { copies: 1 });
    const add = async () => (await db.add(good, 1, { timeoutMs: 1_000 })).partition;
    // The client learns of copies and sub-counters from replies, once they are installed.
    await soon(async () => {
      const { copies } = (await db.admin.hot()).salts.find(({ partition }) => partition === DOWN)!;
      expect(copies.map(({ held }) => held)).toEqual([true]);
    });
    await soon(async () => expect(await add()).toBe(DOWN), { interval: 1, timeout: 10_000 });
    await db.get(`${bad}hot`);
    await node.kill();
    await Promise.all([nextState(db, 'open'), errorOf(db.get(bad, { timeoutMs: 200 }))]);
    expect(await Promise.all(Array.from({ length: 30 }, add))).not.toContain(DOWN);
    expect(await db.get(`${bad}hot`)).toBe('copied');
  });
});

it('probes a partition for a user who may only write', async () => {
  const site = await SecureCluster.start();
  const user = await site.user('ada', { rights: ['write'], keyspace: null, prefix: 'a:' });
  const db = site.client('r1', { ...user, circuitBreaker: QUICK });
  await db.put('a:1', 1);
  await Promise.all(['n1', 'n2', 'n3'].map((id) => site.kill(id)));
  const write = db.put('a:1', 2, { timeoutMs: 200 });
  await Promise.all([nextState(db, 'open'), errorOf(write)]);
  // A probe that lacked a right would close the circuit here.
  expect(await nextState(db, 'open')).toMatchObject({ previous: 'half-open' });
});

it.each([null, 'yes', { failures: 1 }, { probeFailures: 1.5 }, { probeTimeoutMs: 0 }])(
  'refuses the option circuitBreaker: %j',
  (option) => {
    const circuitBreaker = option as never;
    expect(() => connect('ringkeep://127.0.0.1:7400', { circuitBreaker })).toThrow(
      /INVALID_ARGUMENT.*circuitBreaker/,
    );
  },
);
