/** Runs the commands of docs/operate/disasters.md against real processes whose disks are lost. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect, type RecoveryPlan, type RingkeepClient } from '../../src/client/index.ts';
import { INDEX_JUMP_GAP } from '../../src/common/limits.ts';
import { type CommandResult, runCommand } from '../support/command.ts';
import { expectEqualReplicas } from '../support/fixtures/replicas.ts';
import { type ProcessCluster, prepareCluster } from '../support/processes.ts';
import { cleanUp, startUp } from '../support/up-cluster.ts';
import { eventually } from '../support/wait.ts';

const PARTITIONS = 6;
const KEYS = Array.from({ length: 60 }, (_, at) => `key${at}`);
const PAGE = readFileSync(new URL('../../docs/operate/disasters.md', import.meta.url), 'utf8');
const DOCUMENTED = [...PAGE.matchAll(/```sh\n *ringkeep (.*)\n/g)].map(([, command]) => command!);
const COMMANDS = [
  'recover n2 n3 --dry-run',
  'recover n2 n3',
  'status',
  'transactions',
  'recover',
  'recover n2 n3 --allow-empty',
] as const;

/** Runs a command of the page, with more flags. */
function run(
  { url }: ProcessCluster,
  command: (typeof COMMANDS)[number],
  ...flags: string[]
): Promise<CommandResult> {
  return runCommand([...command.split(' '), ...flags], { env: { ...process.env, RINGKEEP_URL: url } });
}

async function startWithKeys(
  replicationFactor = 3,
): Promise<{ cluster: ProcessCluster; db: RingkeepClient }> {
  const cluster = await prepareCluster({ partitions: PARTITIONS, replicationFactor });
  await cluster.start();
  await cluster.whenHealthy();
  const db = connect(cluster.url);
  onTestFinished(() => db.destroy());
  await Promise.all(KEYS.map((key) => db.put(key, key, { ack: 'all' })));
  return { cluster, db };
}

async function expectKeys(db: RingkeepClient): Promise<void> {
  expect(await Promise.all(KEYS.map((key) => db.get(key)))).toEqual(KEYS);
}

it('knows every command of the page', () => {
  expect(DOCUMENTED).toEqual(COMMANDS);
});

it('recovers from the loss of two of three nodes, and refuses them when they return with their data', async () => {
  const { cluster, db } = await startWithKeys();
  const [survivor, lost] = [cluster.node('n1'), [cluster.node('n2'), cluster.node('n3')]];
  await lost[0]!.kill();
  const refused = await run(cluster, 'recover n2 n3', '--yes');
  expect(refused).toMatchObject({ status: 1, stdout: expect.stringContaining('n3 still answers') });
  await lost[1]!.kill();
  await eventually('a pointer to the command', async (notYet) => {
    const { stdout } = await run(cluster, 'status');
    return stdout.includes('ringkeep recover') ? true : notYet(stdout);
  });
  expect((await run(cluster, 'recover')).stdout).toContain('run: ringkeep recover n2 n3');
  const plan = await run(cluster, 'recover n2 n3 --dry-run');
  expect(plan).toMatchObject({ status: 0, stdout: expect.stringMatching(/^5 +n2, n3 +n1 \(\d+:\d+\) /m) });
  expect(await run(cluster, 'recover n2 n3')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('add --yes'),
  });
  const { recovered, partitions } = JSON.parse(
    (await run(cluster, 'recover n2 n3', '--yes', '--json')).stdout,
  );
  expect([recovered, partitions.length]).toEqual([true, PARTITIONS]);
  expect((await run(cluster, 'recover n2 n3', '--yes')).stdout).toContain('nothing to recover');
  await expectKeys(db);
  const { version } = await db.put('after', 1);
  expect(version).toBeGreaterThan(INDEX_JUMP_GAP);

  // The jump and the list of lost directories outlast the survivor's crash and the loss of the topology store.
  await Promise.all([survivor.kill(), cluster.router.kill()]);
  await cluster.router.wipe();
  await Promise.all([survivor.start(), cluster.router.start()]);
  expect((await db.put('after', 2, { timeoutMs: 30_000 })).version).toBeGreaterThan(version);
  await Promise.all(lost.map((node) => node.start()));
  for (const node of lost) {
    const [refusal] = await eventually('a refusal', async (notYet) => {
      const lines = await node.logged('controller_refused');
      return lines.length > 0 ? lines : notYet('none');
    });
    expect(JSON.stringify(refusal)).toMatch(/declared lost.*empty its data directory/);
    expect(await node.logged('node_admitted')).toHaveLength(1);
    await node.kill();
    await node.wipe();
    await node.start();
  }
  await cluster.whenHealthy();
  await expectKeys(db);
  await expectEqualReplicas(cluster, PARTITIONS);
  expect(await run(cluster, 'transactions')).toMatchObject({ status: 0 });
});

it('recovers while two nodes run on empty disks and the topology store is lost too', async () => {
  const { cluster, db } = await startWithKeys();
  const wiped = [cluster.router, cluster.node('n2'), cluster.node('n3')];
  await Promise.all(wiped.map((process) => process.kill()));
  await Promise.all(wiped.map((process) => process.wipe()));
  await cluster.start();
  await eventually('the reports of all nodes', async (notYet) => {
    const { partitions = [], refusals = [] } = await db.admin
      .planRecovery()
      .catch(() => ({}) as Partial<RecoveryPlan>);
    return partitions.length === PARTITIONS && refusals.length === 0 ? true : notYet(refusals.join());
  });
  expect(await run(cluster, 'recover', '--yes')).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('Recovered 6'),
  });
  await cluster.whenHealthy();
  await expectKeys(db);
  await expectEqualReplicas(cluster, PARTITIONS);
});

it('starts the partitions without a survivor empty, and keeps the others', async () => {
  const { cluster, db } = await startWithKeys(1);
  await Promise.all(['n2', 'n3'].map((name) => cluster.node(name).kill()));
  const { status, stdout } = await run(cluster, 'recover n2 n3 --allow-empty', '--yes');
  expect(status).toBe(0);
  expect(stdout).toMatch(
    /backup restore --from LOCATION --partitions (\d,)+\d --before-recovery --keep-existing/,
  );
  const values = await Promise.all(KEYS.map((key) => db.get(key)));
  expect(new Set(values.map((value) => typeof value))).toEqual(new Set(['string', 'undefined']));
});

it('recovers the cluster of `ringkeep up` after two of its three node directories were deleted', async () => {
  const data = mkdtempSync(join(tmpdir(), 'ringkeep-test-'));
  onTestFinished(() => cleanUp().then(() => rmSync(data, { recursive: true })));
  const args = ['--data', data, '--partitions', `${PARTITIONS}`, '--no-gateway'];
  const writer = connect((await startUp(args)).ready.url);
  await Promise.all(KEYS.map((key) => writer.put(key, key, { ack: 'all' })));
  await writer.close();
  expect(await runCommand(['down', '--data', data])).toMatchObject({ status: 0 });
  for (const node of ['n2', 'n3']) rmSync(join(data, node), { recursive: true });

  expect(await runCommand(['up', '--port', '0', ...args])).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('--for-recovery'),
  });
  const { url } = (await startUp([...args, '--for-recovery'])).ready;
  const { stdout } = await runCommand(['recover', '--url', url, '--yes', '--json']);
  expect(JSON.parse(stdout)).toMatchObject({ recovered: true, partitions: { length: PARTITIONS } });
  const db = connect(url);
  onTestFinished(() => db.destroy());
  await expectKeys(db);
  await eventually('three replicas again', async (notYet) => {
    const status = await runCommand(['status', '--url', url]);
    return status.status === 0 || notYet(status.stdout);
  });
});
