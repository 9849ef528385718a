/**
 * Checks with real processes that schedules fire exactly once per occurrence, while workers and the leader of the
 * schedules' partition are killed. libfaketime takes the nodes through both changes of daylight saving time: it jumps to
 * shortly before the moments that matter, which then pass in real time.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { FakeClock } from '../../lab/chaos/faults/clocks.ts';
import { connect } from '../../src/client/index.ts';
import { partitionOfShard } from '../../src/client/messages/index.ts';
import { SCHEDULE_SHARD } from '../../src/client/schedules/index.ts';
import { createRandom } from '../../src/common/random.ts';
import { collect, numbers, statsReach } from '../support/consumers.ts';
import { type ProcessCluster, partitionsLedBy, startCluster } from '../support/processes.ts';
import { requirePackages } from '../support/programs.ts';
import { sample } from '../support/scale.ts';
import { clockChange, HOUR_MS } from '../support/schedules.ts';
import { SEED } from '../support/seed.ts';
import { eventually, soon } from '../support/wait.ts';
import { WorkerProcess } from '../support/worker-process.ts';

const WORKER = fileURLToPath(new URL('consumers/schedule-worker.mjs', import.meta.url));
const PARTITIONS = 3;
const PATIENCE_MS = 120_000;
/** `seconds` fires in every second around the moments of the kills. */
const CRONS = { daily: '30 2 * * *', hourly: '0 * * * *', seconds: '* 0,29,30,59 1-3 * * SUN' };
/** In hours from the change: the start, the moments that pass during kills, and the end. */
const [START, MOMENTS, END] = [-0.75, [-0.5, 0, 0.5], 24.75];

async function killLeader(cluster: ProcessCluster): Promise<void> {
  const topology = await cluster.topology();
  const partition = partitionOfShard(SCHEDULE_SHARD, { basePartitions: PARTITIONS, partitions: PARTITIONS });
  const node = cluster.nodes.find(({ name }) => partitionsLedBy(topology, name).includes(partition))!;
  await node.kill();
  await cluster.waitForFailover(node);
  await node.start();
  await cluster.whenHealthy();
}

/** Returns the keys that the workers must write, without the cron library. `offsets` are Berlin's, in hours. */
function expectedKeys(change: number, offsets: readonly number[], daily: readonly number[]): string[] {
  const keys = daily.map((hours) => `ran:daily:${change + hours * HOUR_MS}`);
  for (let at = change + START * HOUR_MS; at < change + END * HOUR_MS; at += 1_000) {
    const local = new Date(at + offsets[Number(at >= change)]! * HOUR_MS).toUTCString();
    if (at % HOUR_MS === 0) keys.push(`ran:hourly:${at}`);
    if (/^Sun.* 0[1-3]:(00|29|30|59):/.test(local)) keys.push(`ran:seconds:${at}`);
  }
  return keys.sort();
}

it.for(
  sample(
    [
      { month: 'March', offsets: [1, 2], daily: [0, 23.5] },
      { month: 'October', offsets: [2, 1], daily: [-0.5, 24.5] },
    ] as const,
    2,
  ),
)(
  'each occurrence takes effect once through kills and the change of the clocks in $month',
  { timeout: 600_000 },
  async ({ month, offsets, daily }) => {
    requirePackages('faketime');
    const random = createRandom(SEED);
    const change = clockChange(month, Date.now());
    const cluster = await startCluster({ partitions: PARTITIONS, seed: SEED });
    const clocks = cluster.nodes.map((node) => new FakeClock(node));
    const secondsUntil = (hours: number): number =>
      Math.round((change + hours * HOUR_MS - Date.now()) / 1_000);
    const setClocks = (seconds: number) => Promise.all(clocks.map((clock) => clock.set(`+${seconds}`)));
    const firstOffset = `+${secondsUntil(START)}`;
    await Promise.all(clocks.map((clock) => clock.install(firstOffset)));
    await cluster.whenHealthy();
    const db = connect(cluster.url, { requestTimeoutMs: 60_000 });
    onTestFinished(() => db.destroy());
    const queue = db.queue('jobs');
    for (const [name, cron] of Object.entries(CRONS))
      await queue.schedules.set(name, null, { cron, timeZone: 'Europe/Berlin' });
    const starts = [0, 0, 0];
    const workers = numbers(starts.length).map(
      (at) => new WorkerProcess(cluster, [WORKER, JSON.stringify(CRONS)], () => starts[at]!++),
    );
    const killWorker = async (at: number): Promise<void> => {
      await workers[at]!.kill();
      const before = starts[at]!;
      await eventually('a worker to start again', () => starts[at]! > before || null, PATIENCE_MS);
    };
    const isSentUntil = async (time: number): Promise<boolean> =>
      (await collect(queue.schedules.list())).every(({ nextAt }) => nextAt > time);

    for (const hours of [...MOMENTS, END]) {
      await setClocks(secondsUntil(hours) - 6);
      const killWorkers = async (at: number): Promise<void> => {
        do {
          await killWorker(at);
          // The transactions that send occurrences run just after each full second.
          await delay(1_000 * (1 + random.integer(3)) - (Date.now() % 1_000) + random.integer(80));
        } while (!(await isSentUntil(change + hours * HOUR_MS + 4_000)));
      };
      await Promise.all([
        ...numbers(workers.length).map(killWorkers),
        delay(5_000 + random.integer(1_500)).then(() => killLeader(cluster)),
      ]);
    }

    await soon(() => statsReach(queue), { timeout: PATIENCE_MS });
    const runs = await collect(db.scan('ran:'));
    expect(runs.map(({ key }) => key)).toEqual(expectedKeys(change, offsets, daily));
    expect(runs.filter(({ value }) => value !== 1)).toEqual([]);
    expect(workers.flatMap(({ failures }) => failures)).toEqual([]);
    console.log(
      `seed ${SEED}: ${runs.length} occurrences; kills of each worker: ${workers.map(({ kills }) => kills)}`,
    );
  },
);
