/**
 * One process has 10,000 watches while the cluster takes 300 writes a second. After each event that wakes them all, their
 * changes must arrive once, and at most 2 s after those of a watch that is alone on its client.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { createRandom } from '../../src/common/random.ts';
import { maxOf } from '../../src/common/structures/arrays.ts';
import { startGatewayProcess } from '../support/gateway-process.ts';
import { type ProcessCluster, startCluster } from '../support/processes.ts';
import { SEED } from '../support/scale.ts';
import { eventually } from '../support/wait.ts';
import type { CrowdMessage } from './watch-crowd.ts';

const WATCHES = 10_000;
const WRITES_PER_SECOND = 300;
const LATE_MS_MAX = 2_000;
const PARTITIONS = 12;

/** Starts the crowd, the lone watch and the writes. */
async function startStorm(cluster: ProcessCluster, url: string, kind: string) {
  const [alone, inCrowd] = [new Map<string, number>(), new Map<string, number[]>()];
  const children = (kind === 'gateway' ? [WATCHES, 0] : [WATCHES]).map((count) => {
    const child = fork(`${import.meta.dirname}/watch-crowd.ts`, [url, `${count}`, kind], {
      execArgv: ['--conditions=ringkeep-source'],
    });
    return child.on('message', (message: CrowdMessage) => {
      if (message === 'ready') child.emit('ready');
      else for (const [key, at] of message.arrivals) inCrowd.getOrInsert(key, []).push(at);
    });
  });
  const whenReady = (): Promise<unknown> => Promise.all(children.map((child) => once(child, 'ready')));
  const db = connect(cluster.url, {
    mode: kind === 'direct' ? 'direct' : 'routed',
    requestTimeoutMs: 60_000,
  });
  let timer: NodeJS.Timeout | undefined;
  onTestFinished(() => {
    clearInterval(timer);
    for (const child of children) child.kill();
    db.destroy();
  });
  await whenReady();
  const lone = db.watch('');
  await lone.ready();
  void (async () => {
    for await (const { key } of lone) alone.set(key, Date.now());
  })();
  const random = createRandom(SEED);
  const written: string[] = [];
  const startedAt = performance.now();
  timer = setInterval(() => {
    while (written.length < ((performance.now() - startedAt) * WRITES_PER_SECOND) / 1_000) {
      const key = `${written.length % 6 ? `user:${random.integer(WATCHES)}:` : 'live:'}${written.length}`;
      written.push(key);
      db.put(key, 1).catch(() => {});
    }
  }, 10);
  const lateMs: Record<string, number> = {};
  return {
    db,
    lateMs,
    restartCrowd(): Promise<unknown> {
      children[0]!.send(5_000);
      return whenReady();
    },
    /** Records the greatest delay of the keys with `prefix` that are written during an event, and until the crowd has caught up. */
    async measure(name: string, event: () => Promise<unknown>, prefix = ''): Promise<void> {
      const first = written.length;
      const waitForArrivals = async (): Promise<string[]> => {
        const keys = written.slice(first);
        const hasArrived = (): boolean => keys.every((key) => alone.has(key) && inCrowd.has(key));
        await eventually(`the changes of ${name}`, hasArrived, 120_000);
        return keys;
      };
      await event();
      await waitForArrivals().then(() => delay(2_000));
      const keys = await waitForArrivals();
      expect(keys.filter((key) => inCrowd.get(key)!.length > 1)).toEqual([]);
      const delayOf = (some: string[]): number =>
        maxOf(some.map((key) => inCrowd.get(key)![0]! - alone.get(key)!));
      lateMs[name] = delayOf(keys.filter((key) => key.startsWith(prefix)));
      console.log(
        `${kind}, ${name}: ${lateMs[name]} ms late, and ${delayOf(keys)} ms with the resumed watches`,
      );
    },
  };
}

function expectInTime(lateMs: Record<string, number>): void {
  expect(Object.entries(lateMs).filter(([, ms]) => ms > LATE_MS_MAX)).toEqual([]);
}

it.each(['routed', 'direct'])(
  'keeps the watches of a %s client in time',
  { timeout: 600_000 },
  async (mode) => {
    const cluster = await startCluster({ partitions: PARTITIONS });
    const { db, lateMs, measure, restartCrowd } = await startStorm(cluster, cluster.url, mode);
    const [first, second] = cluster.nodes;
    await measure('a restart of the client', restartCrowd, 'live:');
    await measure('a restart of the router', () =>
      cluster.router.restart().then(() => cluster.whenHealthy()),
    );
    await measure('a failover', () => first!.kill().then(() => cluster.waitForFailover(first!)));
    await measure('the return of a node', () => first!.start().then(() => cluster.whenHealthy()));
    await measure('a restart of a node', async () => {
      await second!.kill('SIGTERM');
      await second!.start();
      await cluster.whenHealthy();
    });
    await measure('a split', () => db.admin.splitPartitions({ partitions: 2 * PARTITIONS }));
    expectInTime(lateMs);
  },
);

it('keeps a watch in time while the others return to a restarted gateway', { timeout: 600_000 }, async () => {
  const cluster = await startCluster({ partitions: PARTITIONS });
  const gateway = await startGatewayProcess('gateway', cluster.directory, ['--url', cluster.url]);
  const { lateMs, measure } = await startStorm(cluster, `http://${gateway.address}`, 'gateway');
  await delay(2_000);
  await gateway.restart();
  await measure('a restart of the gateway', () => delay(5_000), 'live:');
  expectInTime(lateMs);
});
