/** Tests damage of a node without other replicas, as users see it in the SDK and on the command line. */
import { existsSync, readdirSync, rmSync, statSync, truncateSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { NodeDisk } from '../../src/disk/node-disk.ts';
import { recover } from '../../src/node/wal/recovery.ts';
import { segmentName } from '../../src/node/wal/segment.ts';
import { runCommand } from '../support/command.ts';
import { flipBits, makeValues } from '../support/damage.ts';
import { commandsOf, followPage, ManualReader } from '../support/manual-examples.ts';
import { ClusterProcess, startCluster } from '../support/processes.ts';
import { sized } from '../support/scale.ts';
import { eventually } from '../support/wait.ts';

const SHORT_LOG = ['checkpoint', 'wal-retention', 'wal-segment'].flatMap((name) => [
  `--${name}-bytes`,
  '65536',
]);
const HIT = 'bulk-150';

/** Resolves when the values are in tables, and a short log has dropped its first entries. */
async function setUp(nodeFlags: readonly string[]) {
  const cluster = await startCluster({ nodes: 1, partitions: 1, nodeFlags });
  const db = connect(cluster.url, { requestTimeoutMs: 60_000 });
  onTestFinished(() => db.destroy());
  const node = cluster.node('n1');
  const values = makeValues();
  await db.putMany(values);
  await db.increment('count', 5);
  await eventually('a log without its head', async (missing) => {
    await db.put('filler', 'x'.repeat(40_000));
    const isWhole = existsSync(join(node.data, 'wal', segmentName(1)));
    return isWhole && nodeFlags === SHORT_LOG ? missing('it is whole') : true;
  });
  await db.count();
  await node.kill('SIGTERM');
  await node.start();
  const flip = async () =>
    expect(await flipBits(join(node.data, 'store'), '.ldb', values, [HIT])).toEqual([HIT]);
  const run = (...args: string[]) => runCommand([...args, '--url', cluster.url]);
  return { db, node, values, flip, run, router: cluster.router.address };
}

it('rebuilds its rows from a log that has every entry, without exiting', async () => {
  const { db, node, values, flip, run } = await setUp([]);
  const { pid } = node;
  await flip();
  expect(await db.getMany(values.keys())).toEqual([...values.values()]);
  expect(await db.increment('count')).toMatchObject({ value: 6 });
  expect([node.pid, node.running]).toEqual([pid, true]);
  expect(await run('damage')).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('rebuilt from the WAL'),
  });
});

it('serves intact keys, lists the lost ones, never reports them as absent, and gives them up on request', async () => {
  const { db, node, values, flip, run } = await setUp(SHORT_LOG);
  await flip();
  const refused = {
    code: 'DAMAGED',
    outcome: 'not_applied',
    message: expect.stringContaining('ringkeep damage'),
  };
  for (const read of ['linearizable', 'quorum', 'session', 'stale'] as const)
    await expect(db.get(HIT, { read }), read).rejects.toMatchObject(refused);
  await node.kill('SIGKILL');
  await node.start();
  const found = await Promise.all(
    [...values].map(([key, value]) =>
      db.get(key).then(
        (got) => got === value,
        () => key,
      ),
    ),
  );
  const lost = found.filter((one) => typeof one === 'string');
  expect([found.includes(false), lost.includes(HIT), lost.length < 60]).toEqual([false, true, true]);
  await expect(db.put(HIT, 'over', { ifAbsent: true })).rejects.toMatchObject(refused);
  await expect(db.increment(HIT)).rejects.toMatchObject(refused);
  await expect(db.count()).rejects.toMatchObject(refused);
  expect(await db.count('bulk-9')).toBe(11);
  const other = lost.find((key) => key !== HIT)!;
  await db.put(other, 'from a backup');
  expect(await db.get(other)).toBe('from a backup');

  expect(await run('export', '--allow-unencrypted')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('DAMAGED'),
  });
  expect((await run('status')).stdout).toMatch(/lost/);
  expect(await run('damage')).toMatchObject({
    status: 1,
    stdout: expect.stringMatching(/after "bulk-1\d+"/),
  });
  expect((await run('damage', '--give-up')).stderr).toContain('--yes');
  await expect(db.get(HIT)).rejects.toMatchObject(refused);
  expect(await run('damage', '--give-up', '--yes')).toMatchObject({ status: 0 });
  await node.kill('SIGKILL');
  await node.start();
  expect(await db.get(HIT)).toBeUndefined();
  expect(await db.put(HIT, 'anew', { ifAbsent: true })).toMatchObject({ applied: true });
  expect(await run('damage')).toMatchObject({ status: 0 });
});

it('runs the examples of docs/operate/damage.md', { timeout: 400_000 }, async () => {
  const { db, node, flip, router } = await setUp(SHORT_LOG);
  const reader = new ManualReader();
  reader.env.RINGKEEP_URL = `ringkeep://${router}`;
  await followPage('docs/operate/damage.md', [
    {
      begins: 'ringkeep damage\n',
      run: async (code) => expect(await reader.shell(code)).toBe('No node reports damage.\n'),
    },
    {
      begins: 'ringkeep damage    ',
      async run(code) {
        await node.kill('SIGTERM');
        await flip();
        await node.start();
        await expect(db.get(HIT)).rejects.toMatchObject({ code: 'DAMAGED' });
        const [list, giveUp] = commandsOf(code);
        await expect(reader.shell(list!)).rejects.toThrow('after "bulk-');
        // This cluster has only partition 0.
        await reader.terminal(giveUp!.replace('7', '0'), ['y']);
        expect(await db.get(HIT)).toBeUndefined();
      },
    },
    { begins: 'ringkeep scrub', runBy: 'test/netns/manual-examples.test.ts' },
    {
      begins: 'ringkeep chaos',
      async run(code) {
        const command = sized(`${code.trim()} --rounds 1`, code);
        expect(await new ManualReader().shell(command)).toContain('damage');
      },
    },
  ]);
});

it('lists the keys of an acknowledged batch that cannot be decided again', async () => {
  const { db, node, flip, router } = await setUp(SHORT_LOG);
  // No checkpoint from here on: the batch is in the WAL alone.
  await node.kill('SIGTERM');
  const plain = new ClusterProcess('n1', node.address, dirname(node.data), [
    'node',
    '--id',
    'n1',
    '--router',
    router,
  ]);
  onTestFinished(async () => void (await plain.kill('SIGKILL')));
  await plain.start();
  await db.batch([
    { type: 'check', key: HIT, ifExists: true },
    { type: 'put', key: `{${HIT}}depends`, value: 1 },
  ]);
  await db.increment('count');
  await plain.kill('SIGKILL');
  await flip();
  await node.start();
  await expect(db.get(`{${HIT}}depends`)).rejects.toMatchObject({ code: 'DAMAGED' });
  expect(await db.get('count')).toBe(6);
});

it('loses nothing by a flipped bit in its log below the stored deduplication table', async () => {
  const { db, node, values, run } = await setUp([]);
  await db.put('in the log alone', 1);
  await node.kill('SIGKILL');
  expect(await flipBits(join(node.data, 'wal'), '.wal', values, [HIT])).toEqual([HIT]);
  await node.start();
  expect(await db.getMany([...values.keys(), 'in the log alone'])).toEqual([...values.values(), 1]);
  expect(await run('damage')).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('payload damaged'),
  });
});

it('keeps the writes after a flipped bit in an old part of its log', async () => {
  const { db, node, values, run } = await setUp([]);
  // Too little for the deduplication table to be stored again.
  values.set(HIT, makeValues().get(HIT)!);
  await db.put(HIT, values.get(HIT));
  await db.count();
  await node.kill('SIGTERM');
  await node.start();
  await db.put('in the log alone', 1);
  await node.kill('SIGKILL');
  expect(await flipBits(join(node.data, 'wal'), '.wal', values, [HIT])).toEqual([HIT]);
  await node.start();
  expect(await db.getMany(values.keys())).toEqual([...values.values()]);
  // Without the deduplication table it cannot tell that this was no duplicate.
  expect((await run('damage', '--give-up', '--yes')).stderr).toContain('the key "in the log alone"');
  expect(await db.get('in the log alone')).toBe(1);
});

it.each(['cut short', 'missing, and the first start is interrupted'])(
  'does not consider its log complete if its end is %s',
  async (how) => {
    const { db, node, values, run } = await setUp(['--wal-segment-bytes', '65536']);
    const { version } = await db.put('last', 'x'.repeat(5_000));
    // A scan has the store take all that is decided.
    await db.count();
    await node.kill('SIGTERM');
    const folder = join(node.data, 'wal');
    const last = join(folder, readdirSync(folder).findLast((name) => name.endsWith('.wal'))!);
    if (how === 'cut short') truncateSync(last, statSync(last).size - 2_500);
    else {
      rmSync(last);
      recover(new NodeDisk(node.data), 'wal', () => new Uint8Array(8));
    }
    await node.start();
    await expect(db.get('last')).rejects.toMatchObject({ code: 'DAMAGED' });
    expect((await run('damage', '--give-up', '--yes')).stderr).toContain('all keys');
    expect(await db.get(HIT)).toBe(values.get(HIT));
    expect((await db.put('next', 1)).version).toBeGreaterThan(version);
  },
);
