/**
 * Records a target with half a day of a real cluster's history, and the keys that the cluster had at known moments. It has
 * full and incremental backups, two services on one chain, lost history, and transactions that span segments.
 */
import { onTestFinished, vi } from 'vitest';
import { Archiver } from '../../src/backup/capture/index.ts';
import { ClusterReader, createBackup, openForWriting } from '../../src/backup/index.ts';
import type { RingkeepClient } from '../../src/client/index.ts';
import type { Random } from '../../src/common/random.ts';
import { MemoryTarget } from './doubles/memory-target.ts';
import { InProcessCluster } from './in-process-cluster.ts';
import { keyIn, stallCommit } from './unfinished-transactions.ts';
import { eventually } from './wait.ts';

export const HOUR_MS = 3_600_000;
const HOURS = 12;
/** The hours in which a second service runs, and the hour in which the archive begins a new chain. */
const SECOND_SERVICE = [5, 6, 7];
const NEW_CHAIN = 3;
const REQUESTS = { signal: new AbortController().signal, timeoutMs: 60_000, readSettings: async () => null };

/** The values of the default keyspace. */
export type Values = Record<string, unknown>;

/** The keys of the cluster from the end of one write to the start of the next. */
export interface KnownState {
  readonly from: number;
  until: number;
  readonly values: Values;
}

/** A target, and the history that it was made from. */
export interface RecordedTarget {
  readonly db: RingkeepClient;
  readonly states: readonly KnownState[];
  /** The files of the target after each hour. */
  readonly copies: readonly ReadonlyMap<string, Buffer>[];
}

async function nextMillisecond(): Promise<number> {
  const time = Date.now() + 1;
  await eventually('the clock to advance', () => Date.now() > time);
  return time;
}

/** Records a target that ends an hour ago. This process's wall clock stays behind until the test ends. */
export async function recordTarget(random: Random): Promise<RecordedTarget> {
  const realNow = Date.now;
  let aheadMs = -(HOURS + 1) * HOUR_MS;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => realNow() + aheadMs);
  onTestFinished(() => clock.mockRestore());
  const cluster = new InProcessCluster();
  await cluster.router('r1', { initialNodes: 1, replicationFactor: 1 });
  await cluster.startNodes(['r1'], ['n1']);
  const db = cluster.client('r1');
  await db.get('ready', { timeoutMs: 60_000 });
  const reader = new ClusterReader(db.context);
  const target = new MemoryTarget();
  const { repository } = await openForWriting(target, null, reader.clusterId);
  const startArchiver = async (): Promise<Archiver> => {
    const options = { ...REQUESTS, targetId: '', intervalMs: 0, onHistoryLost: () => {} };
    const archiver = new Archiver(reader, repository, options);
    await archiver.step();
    return archiver;
  };
  const states: KnownState[] = [{ from: 0, until: Number.POSITIVE_INFINITY, values: {} }];
  const record = async <T>(changes: Values, write: () => Promise<T>): Promise<T> => {
    const last = states.at(-1)!;
    last.until = await nextMillisecond();
    const result = await write();
    const entries = Object.entries({ ...last.values, ...changes }).filter(([, value]) => value !== undefined);
    states.push({
      from: await nextMillisecond(),
      until: Number.POSITIVE_INFINITY,
      values: Object.fromEntries(entries),
    });
    return result;
  };
  let archivers = [await startArchiver()];
  const archive = async (): Promise<void> => {
    for (const archiver of archivers) await nextMillisecond().then(() => archiver.step());
  };
  const copies: Map<string, Buffer>[] = [];
  for (let hour = 0; hour < HOURS; hour++) {
    if (hour === NEW_CHAIN) {
      // A service that finds the newest segment damaged begins a new chain.
      const { name } = archivers[0]!.last!;
      const intact = target.files.get(name)!;
      target.files.set(name, Buffer.alloc(0));
      archivers = [await startArchiver()];
      target.files.set(name, intact);
    }
    archivers = SECOND_SERVICE.includes(hour)
      ? [archivers[0]!, archivers[1] ?? (await startArchiver())]
      : [archivers[0]!];
    for (let round = 0; round < 3; round++) {
      const [key, value] = [
        `key${random.integer(12)}`,
        random.integer(4) > 0 ? `${hour}.${round}` : undefined,
      ];
      await record<unknown>({ [key]: value }, () =>
        value === undefined ? db.delete(key) : db.put(key, value),
      );
      if (round === 1 && hour % 4 !== 2) {
        const fullBefore = random.integer(2) === 0 ? Number.POSITIVE_INFINITY : 0;
        await createBackup(reader, repository, { ...REQUESTS, fullBefore });
      }
      await archive();
      aheadMs += HOUR_MS / 3;
      await archive();
    }
    if (hour % 3 === 1) {
      const keys = [keyIn(0, 'x'), keyIn(1, 'y')];
      const changes = Object.fromEntries(keys.map((key) => [key, hour]));
      const resume = await record(changes, () => stallCommit(db, keys, hour));
      await archive();
      resume();
      await db.get(keys[1]!, { timeoutMs: 60_000 });
      await archive();
    }
    copies.push(new Map(target.files));
  }
  return { db, states, copies };
}
