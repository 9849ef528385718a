/**
 * Tests locks in a cluster. A holder that is paused beyond its lease cannot write through its fence when it
 * resumes. Contending holders never interleave their writes, even when the leader of their partition is
 * killed.
 */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { checkHistory } from '../../lab/check/check.ts';
import {
  connect,
  type Fence,
  type HistoryEvent,
  type RingkeepClient,
  RingkeepError,
} from '../../src/client/index.ts';
import { type OperatedCluster, openCluster } from '../support/cluster.ts';
import { eventually } from '../support/wait.ts';

const HOLDER = fileURLToPath(new URL('../support/lock-holder.mjs', import.meta.url));
const PARTITIONS = 4;
/** For locks that may be lost at any time. */
const TTL_MS = 2_000;
/** For locks that must last on a busy machine, until the test advances the clock. */
const KEPT_MS = 20_000;
const WORKERS = 5;

interface Said {
  readonly event: 'held' | 'lost' | 'written' | 'released';
  readonly line?: string;
  readonly fenced?: boolean;
}

/** Another process that holds a lock. */
class Holder {
  private readonly said: Said[] = [];
  private readonly child;

  constructor(cluster: OperatedCluster, name: string) {
    this.child = spawn(process.execPath, [HOLDER, cluster.url, name, `${KEPT_MS}`], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    createInterface({ input: this.child.stdout }).on('line', (line) => this.said.push(JSON.parse(line)));
    // Also one that is stopped.
    onTestFinished(() => void this.child.kill('SIGKILL'));
  }

  signal(name: 'SIGSTOP' | 'SIGCONT'): void {
    expect(this.child.kill(name)).toBe(true);
  }

  write(line: string): void {
    this.child.stdin.write(`${line}\n`);
  }

  end(): void {
    this.child.stdin.end();
  }

  /** Resolves with the first thing that it has said of this kind, and of this line. */
  told(event: Said['event'], line?: string): Promise<Said> {
    return eventually(`${event} ${line ?? ''}`, (missing) => {
      const found = this.said.find((one) => one.event === event && one.line === line);
      return found ?? missing(JSON.stringify(this.said));
    });
  }
}

function clientOf(cluster: OperatedCluster, history: HistoryEvent[] = []): RingkeepClient {
  const db = connect(cluster.url, { recorder: (event) => void history.push(event) });
  onTestFinished(() => db.destroy());
  return db;
}

it('a holder that was paused for too long cannot write through its fence, and the next one can', async () => {
  const cluster = await openCluster({ partitions: PARTITIONS });
  const db = clientOf(cluster);
  // No client takes the first lock after its holder. The second lock is taken while its holder is paused.
  const [left, taken] = [new Holder(cluster, 'left'), new Holder(cluster, 'taken')];
  for (const holder of [left, taken]) {
    await holder.told('held');
    holder.write('in time');
    expect(await holder.told('written', 'in time')).toMatchObject({ applied: true, fenced: false });
    holder.signal('SIGSTOP');
  }
  await cluster.advance(KEPT_MS);
  const next = await db.lock('taken', { ttlMs: KEPT_MS });
  expect(await db.put('taken', 'by the next', { ifFence: next.fence })).toMatchObject({ applied: true });
  await eventually('the end of the other lock', async (missing) =>
    (await db.get('@lock:{left}')) === undefined ? true : missing('it is there'),
  );
  for (const holder of [left, taken]) {
    // The holder reads this command first when it resumes.
    holder.write('late');
    holder.signal('SIGCONT');
    expect(await holder.told('written', 'late')).toMatchObject({ applied: false, fenced: true });
    await holder.told('lost');
    holder.end();
    expect(await holder.told('released')).toMatchObject({ held: false });
  }
  expect(await db.getMany(['left', 'taken'])).toEqual(['in time', 'by the next']);
  expect(next.held).toBe(true);
  expect(await db.put('taken', 'still', { ifFence: next.fence })).toMatchObject({ applied: true });
  expect(await next.release()).toBe(true);
});

/**
 * Workers that take turns to increment a value by reading and writing it, with their fence as the only
 * condition.
 */
class Counting {
  readonly writes: { readonly version: number; readonly token: number }[] = [];
  unknown = 0;
  fenced = 0;
  private stopped = false;
  private readonly working: Promise<void>[];

  constructor(clients: readonly RingkeepClient[]) {
    this.working = clients.map((db) => this.work(db));
  }

  async stop(): Promise<void> {
    this.stopped = true;
    await Promise.all(this.working);
  }

  private async work(db: RingkeepClient): Promise<void> {
    while (!this.stopped) {
      try {
        await this.turn(db);
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
      }
    }
  }

  private async turn(db: RingkeepClient): Promise<void> {
    await using lock = await db.lock('count', { ttlMs: TTL_MS });
    for (let n = 0; n < 5; n += 1) await this.count(db, lock.fence);
    await lock.release();
    // As one does that does not know.
    await this.count(db, lock.fence);
  }

  private async count(db: RingkeepClient, ifFence: Fence): Promise<void> {
    const count = (await db.get<number>('count')) ?? 0;
    try {
      const { applied, fenced, version } = await db.put('count', count + 1, { ifFence });
      if (applied) this.writes.push({ version, token: ifFence.token });
      if (fenced) this.fenced += 1;
    } catch (error) {
      if (error instanceof RingkeepError && error.outcome === 'unknown') this.unknown += 1;
      // It may still take effect, but not once this turn has ended, and its fence with it.
      throw error;
    }
  }
}

it('contending holders never interleave their writes, even when their leader is killed', async () => {
  const cluster = await openCluster({ partitions: PARTITIONS });
  const history: HistoryEvent[] = [];
  const clients = Array.from({ length: WORKERS }, () => clientOf(cluster, history));
  const counting = new Counting(clients);
  const more = async (count: number): Promise<void> => {
    const from = counting.writes.length;
    await eventually(`${count} more writes`, (missing) =>
      counting.writes.length >= from + count ? true : missing(`${counting.writes.length - from}`),
    );
  };
  await more(25);
  const leader = cluster.leaderOf('count');
  await leader.kill();
  await more(25);
  await leader.restart();
  await more(25);
  await counting.stop();
  const { writes, unknown, fenced } = counting;
  // In the order in which the store has taken them, each holder's writes stand together.
  const tokens = writes.toSorted((a, b) => a.version - b.version).map(({ token }) => token);
  expect(tokens).toEqual(tokens.toSorted((a, b) => a - b));
  expect(new Set(tokens).size).toBeGreaterThan(WORKERS);
  expect(fenced).toBeGreaterThan(WORKERS);
  // No write was built upon a value that another holder had replaced.
  const count = (await clients[0]!.get<number>('count'))!;
  expect(count).toBeGreaterThanOrEqual(writes.length);
  expect(count).toBeLessThanOrEqual(writes.length + unknown);
  // The rows of the lock are ordinary keys, and the history records fenced writes correctly.
  await Promise.all(clients.map((db) => db.close()));
  const { result, keys } = await checkHistory(history);
  expect(result, JSON.stringify(keys.filter((key) => key.result !== 'ok'))).toBe('ok');
  expect(keys.map(({ key }) => key).sort()).toEqual(['@fence:{count}', '@lock:{count}', 'count']);
});
