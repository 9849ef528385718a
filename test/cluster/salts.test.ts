/**
 * Tests a hot key with copies on other nodes: `salt` and `unsalt`, their output, and the SDK's reads in both
 * modes while the key is written and a node dies. Speed is not measured.
 */
import { expect, it, onTestFinished } from 'vitest';
import type { SaltSummary } from '../../src/cli/admin/format-salts.ts';
import type { SaltedKey } from '../../src/client/index.ts';
import { connect, type RingkeepClient } from '../../src/client/index.ts';
import { SALTS_MAX } from '../../src/common/limits.ts';
import { type OperatedCluster, openCluster } from '../support/cluster.ts';
import type { CommandResult } from '../support/command.ts';
import { eventually } from '../support/wait.ts';

const KEY = 'front-page';
const READERS = 4;

async function ok(running: Promise<CommandResult>): Promise<string> {
  const { status, stdout, stderr } = await running;
  expect(status, stderr + stdout).toBe(0);
  return stdout;
}

async function metric({ httpAddress }: { httpAddress: string | null }, name: string): Promise<number> {
  const text = await (await fetch(`http://${httpAddress}/metrics`)).text();
  return Number(new RegExp(`^${name}\\{[^}]*\\} (\\S+)$`, 'm').exec(text)?.[1]);
}

const saltedReads = (cluster: OperatedCluster): Promise<number> =>
  metric(cluster, 'ringkeep_router_salted_reads_total');

async function saltsOf(cluster: OperatedCluster): Promise<readonly SaltSummary[]> {
  return (JSON.parse(await ok(cluster.run(['status', '--json']))) as { salts: SaltSummary[] }).salts;
}

/** A writer of increasing numbers and their readers, which run until they are stopped. */
class Traffic {
  reads = 0;
  writes = 0;
  /** The lowest value that a read which starts now may return. */
  private floor: number;
  private stopped = false;
  private readonly running: Promise<void>[] = [];

  /** `last`: the number that was written last. */
  constructor(last: number, writer: RingkeepClient, readers: readonly RingkeepClient[]) {
    this.floor = last;
    this.running.push(this.write(writer));
    for (const reader of readers) for (let n = 0; n < READERS; n += 1) this.running.push(this.read(reader));
  }

  private async write(db: RingkeepClient): Promise<void> {
    for (let next = this.floor + 1; !this.stopped; next += 1) {
      await db.put(KEY, next);
      this.writes += 1;
      this.floor = Math.max(this.floor, next);
      // Long enough for copies to be there again between some of the writes.
      await new Promise((resolve) => setTimeout(resolve, next % 4 === 0 ? 150 : 5));
    }
  }

  private async read(db: RingkeepClient): Promise<void> {
    while (!this.stopped) {
      const { floor } = this;
      const value = (await db.get<number>(KEY)) ?? 0;
      expect(value).toBeGreaterThanOrEqual(floor);
      this.floor = Math.max(this.floor, value);
      this.reads += 1;
    }
  }

  /** Waits for so many more reads and writes. */
  async more(reads: number, writes: number): Promise<void> {
    const [from, since] = [this.reads, this.writes];
    const done = eventually('reads and writes', (missing) =>
      this.reads - from >= reads && this.writes - since >= writes
        ? true
        : missing(`${this.reads - from} reads, ${this.writes - since} writes`),
    );
    await Promise.race([done, Promise.all(this.running)]);
  }

  /** Resolves with the number that was written last. */
  async stop(): Promise<number> {
    this.stopped = true;
    await Promise.all(this.running);
    return this.floor;
  }
}

async function allHeld(cluster: OperatedCluster): Promise<SaltSummary> {
  return eventually('copies that answer', async (missing) => {
    const [salted] = await saltsOf(cluster);
    const isHeld = salted?.copies.every(({ held }) => held);
    return isHeld === true ? salted! : missing(JSON.stringify(salted));
  });
}

it('a hot key is read linearizably at its copies too, in both modes, while it is written and a node dies', async () => {
  const cluster = await openCluster({ partitions: 6, metrics: true });
  const { url, nodes } = cluster;
  const patient = { requestTimeoutMs: 60_000 };
  const [direct, routed] = [connect(url, { ...patient, mode: 'direct' }), connect(url, patient)];
  try {
    await routed.put(KEY, 0);
    const { status, stdout: told } = await cluster.run(['salt', KEY, '--copies', '3']);
    expect(status).toBe(3);
    expect(told).toMatch(
      /^salted front-page \(partition \d\): 2 copies, at n\d \(partition \d\), n\d \(partition \d\)\n/,
    );
    expect(told).toContain('2 copies, not 3: there are only 2 other nodes that can hold one\n');
    const again = JSON.parse(await ok(cluster.run(['salt', KEY, '--json']))) as SaltedKey;
    expect(again).toMatchObject({ key: KEY, asked: 2 });
    const salted = await allHeld(cluster);
    expect(salted).toMatchObject({ keyspace: '', key: KEY, partition: again.partition, waitingWrites: 0 });
    expect(salted.copies.map(({ partition, node }) => ({ partition, node }))).toEqual(again.copies);
    expect([salted.node, ...salted.copies.map(({ node }) => node)].sort()).toEqual(['n1', 'n2', 'n3']);
    const shown = await ok(cluster.run(['status']));
    expect(shown).toMatch(/^SALTED KEY +KEYSPACE +HOME +COPIES +WRITES WAITING +MODE$/m);
    expect(shown).toMatch(
      /^"front-page" +- +n\d \(partition \d\) +n\d \(partition \d\); n\d \(partition \d\) +0 +manual$/m,
    );
    const counted = await Promise.all(nodes.map((node) => metric(node, 'ringkeep_node_key_copies')));
    expect(counted.reduce((sum, count) => sum + count)).toBe(2);

    const atNodes = new Traffic(0, routed, [direct]);
    await atNodes.more(300, 10);
    await eventually('gets at the copies', async (missing) => {
      const { partitions } = await direct.admin.hot();
      const read = new Set(partitions.filter(({ reads }) => reads > 0).map(({ partition }) => partition));
      const all = salted.copies.every(({ partition }) => read.has(partition));
      return all ? true : missing(JSON.stringify(partitions));
    });
    const last = await atNodes.stop();
    const before = await saltedReads(cluster);

    const both = new Traffic(last, direct, [direct, routed]);
    await both.more(600, 20);
    await eventually(
      'routed gets at the copies',
      async () => (await saltedReads(cluster)) > before + 20 || null,
    );
    // One that holds a copy.
    await cluster.node(salted.copies[0]!.node).kill();
    await both.more(300, 10);
    await cluster.node(salted.copies[0]!.node).restart();
    await both.more(300, 10);
    await both.stop();
    expect(JSON.parse(await ok(cluster.run(['hot', '--json']))).salts).toMatchObject([{ key: KEY }]);

    expect(await ok(cluster.run(['unsalt', KEY]))).toMatch(
      /^front-page is an ordinary key now \(partition \d\)\n$/,
    );
    expect(await saltsOf(cluster)).toEqual([]);
    expect(await ok(cluster.run(['status']))).not.toContain('SALTED KEY');
    await eventually('reads at home alone', async (missing) => {
      const from = await saltedReads(cluster);
      for (let n = 0; n < 20; n += 1) await routed.get(KEY);
      const to = await saltedReads(cluster);
      return to === from ? true : missing(`${to - from} gets went to copies`);
    });
  } finally {
    direct.destroy();
    routed.destroy();
  }
});

it('refuses one salted key too many without retrying, and accepts it after an unsalt', async () => {
  const cluster = await openCluster({ partitions: 4 });
  const db = await connect(cluster.url);
  onTestFinished(() => db.close());
  const options = { copies: 1 };
  for (let n = 0; n < SALTS_MAX; n += 1) await db.admin.salt(`{tag}${n}`, options);
  // After retries, the message would begin with the timeout.
  const refusal = {
    code: 'UNAVAILABLE',
    outcome: 'not_applied',
    message: `UNAVAILABLE: a partition has at most ${SALTS_MAX} salted keys: unsalt one first`,
  };
  await expect(db.admin.salt('{tag}more', options)).rejects.toMatchObject(refusal);
  await expect(db.admin.saltCounter('{tag}more', options)).rejects.toMatchObject(refusal);
  expect((await db.admin.salt('{tag}0', options)).copies).toHaveLength(1);
  await db.admin.unsalt('{tag}0');
  expect((await db.admin.salt('{tag}more', options)).copies).toHaveLength(1);
});

it('explains an invalid command', async () => {
  const cluster = await openCluster({ nodes: 1, partitions: 4 });
  const wrong = [
    ['salt'],
    ['salt', ''],
    ['salt', 'k', '--copies', '0'],
    ['salt', 'k', '--copies', '9'],
    ['unsalt', 'k', '--copies', '1'],
  ];
  for (const args of wrong) expect((await cluster.run(args)).status, args.join(' ')).toBe(2);
  const failed = async (args: string[]): Promise<string> => {
    const { status, stderr } = await cluster.run(args);
    expect(status, args.join(' ')).toBe(1);
    return stderr;
  };
  expect(await failed(['salt', 'k', '--keyspace', 'x'.repeat(65)])).toContain('keyspace');
  expect(await failed(['salt', 'k', '--timeout', '10000'])).toContain('no other node leads a partition');
  // Nothing is wrong with a key that has no copies.
  expect(await ok(cluster.run(['unsalt', 'k', '--keyspace', 'named']))).toContain('k is an ordinary key now');
  expect((await ok(cluster.run(['salt', '--help']))).replace(/\s+/g, ' ')).toContain(
    'ringkeep salt front-page --copies 2',
  );
  await cluster.close();
  expect(await failed(['salt', 'k', '--timeout', '1000'])).toContain('no cluster answers');
});
