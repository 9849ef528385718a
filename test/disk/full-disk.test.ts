/** No kind of write takes a slow disk past its reserve, and nodes and `ringkeep up` start on a disk without a free byte. */
import { type SpawnSyncOptions, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { missingTmpfsDisk, type TmpfsDisk } from '../../lab/chaos/os/mounts.ts';
import { TamperedCalls } from '../../lab/chaos/os/system-calls.ts';
import { missingTracing } from '../../lab/chaos/os/tools.ts';
import { DISK_RESERVE_BYTES } from '../../src/common/limits.ts';
import { StoreFiles } from '../../src/disk/tables/index.ts';
import { temporaryDirectory } from '../contract/callbacks.ts';
import { keyText } from '../support/encryption.ts';
import { faultTest } from '../support/faults.ts';
import { expectEqualReplicas } from '../support/fixtures/replicas.ts';
import { startUp } from '../support/up-cluster.ts';
import { eventually } from '../support/wait.ts';
import {
  type Client,
  connectTo,
  freeBytesOf,
  MIB,
  mount,
  PARTITIONS,
  startOnDisks,
  watchFreeBytes,
  whenWritable,
} from './small-disks.ts';

const VALUE = randomBytes(MIB);
const WRITERS = 32;
const STORED_KEYS = Array.from({ length: 64 }, (_, at) => `stored:${String(at).padStart(2, '0')}`);

async function store(db: Client): Promise<void> {
  for (const key of STORED_KEYS) await db.values.put(key, VALUE);
}

async function expectStored(db: Client): Promise<void> {
  for (const key of STORED_KEYS) expect(VALUE.equals((await db.values.get(key))!), key).toBe(true);
  const scanned: unknown[] = [];
  for await (const { key, value } of db.values.scan('stored:')) if (VALUE.equals(value)) scanned.push(key);
  expect(scanned.sort()).toEqual(STORED_KEYS);
}

/** Makes the fsyncs of a process slow while `work` runs. Resolves with the least free space that its disk had. */
async function leastFreeBytes(pid: number, disk: TmpfsDisk, work: () => Promise<void>): Promise<number> {
  const slow = await TamperedCalls.attach(pid, { calls: ['fsync', 'fdatasync'], how: 'delay_enter=30000' });
  return watchFreeBytes(disk, work).finally(() => slow.detach());
}

/** Calls `write` from many writers until each has failed, and resolves with the codes of their errors. */
async function writeUntilRefused(write: (at: number) => Promise<unknown>): Promise<Set<unknown>> {
  let next = 0;
  const writer = async (): Promise<never> => {
    for (;;) await write(next++);
  };
  const errors = Array.from({ length: WRITERS }, () => writer().catch(({ code }) => code));
  return new Set(await Promise.all(errors));
}

const renew = (db: Client, at: number) => db.values.expire(STORED_KEYS[at % STORED_KEYS.length]!, 3_600_000);

const WRITES: [name: string, write: (db: Client, at: number) => Promise<unknown>][] = [
  ['puts', (db, at) => db.values.put(`new:${at}`, VALUE)],
  [
    'transactions',
    (db, at) =>
      db.client.transaction((tx) => {
        for (const part of ['a', 'b', 'c']) tx.put(`${part}:${at}`, VALUE.subarray(16));
      }),
  ],
  ['sends to a queue', (db) => db.client.queue('jobs', { codec: 'bytes' }).send(VALUE)],
];

for (const [name, write] of WRITES)
  faultTest(
    missingTmpfsDisk() ?? missingTracing(),
    `refuses ${name} at the reserve of a slow disk, and serves reads`,
    async () => {
      const { cluster, disks, db } = await startOnDisks(1, () => 512 * MIB);
      const { pid } = cluster.nodes[0]!;
      await store(db);
      const least = await leastFreeBytes(pid, disks[0]!, async () => {
        expect(await writeUntilRefused((at) => write(db, at))).toEqual(new Set(['DISK_FULL']));
        // A scan waits until the store has written everything.
        await expectStored(db);
      });
      // The last write may cross the reserve, and the collector borrows from it to move a file's live values.
      expect(least).toBeGreaterThan(DISK_RESERVE_BYTES - 24 * MIB);
      expect(cluster.nodes[0]).toMatchObject({ pid, running: true });
    },
  );

faultTest(missingTmpfsDisk() ?? missingTracing(), 'keeps the reserve of a slow follower', async () => {
  const { cluster, disks, db } = await startOnDisks(3, (at) => (at === 0 ? 384 : 1_024) * MIB);
  const { pid } = cluster.nodes[0]!;
  let next = 0;
  const writer = async (): Promise<void> => {
    while (freeBytesOf(disks[0]!) >= DISK_RESERVE_BYTES && next < 300)
      await db.values.put(`new:${next++}`, VALUE).catch(({ code }) => expect(code).toBe('DISK_FULL'));
  };
  const least = await leastFreeBytes(pid, disks[0]!, async () => {
    await Promise.all(Array.from({ length: WRITERS }, writer));
    await eventually('the full disk', async (say) =>
      (await cluster.nodes[0]!.logged('disk_full')).length > 0 ? true : say('it is not logged'),
    );
    for await (const _ of db.values.scan('none:'));
  });
  expect(least).toBeGreaterThan(DISK_RESERVE_BYTES - 8 * MIB);
  expect(cluster.nodes[0]).toMatchObject({ pid, running: true });
});

faultTest(missingTmpfsDisk(), 'needs no space for the values that it renews', async () => {
  const { cluster, disks, db } = await startOnDisks(1, () => 512 * MIB);
  await store(db);
  await expectStored(db);
  await eventually(
    "the WAL's reserve",
    (say) => freeBytesOf(disks[0]!) < 344 * MIB || say('it is incomplete'),
  );
  const before = freeBytesOf(disks[0]!);
  for (let round = 0; round < 5; round++) await Promise.all(STORED_KEYS.map((_, at) => renew(db, at)));
  await expectStored(db);
  expect(before - freeBytesOf(disks[0]!)).toBeLessThan(4 * MIB);
  await cluster.nodes[0]!.kill();
  await cluster.nodes[0]!.start();
  await expectStored(db);
});

faultTest(
  missingTmpfsDisk(),
  'starts all nodes on full disks, serves reads, and writes once there is space',
  async () => {
    const { cluster, disks, db } = await startOnDisks(3, () => 512 * MIB);
    await store(db);
    for (const signal of ['SIGKILL', 'SIGTERM', 'SIGKILL'] as const) {
      await Promise.all(cluster.nodes.map((node) => node.kill(signal)));
      for (const disk of disks) await disk.fill();
      expect(disks.map(freeBytesOf)).toEqual([0, 0, 0]);
      await Promise.all(cluster.nodes.map((node) => node.start()));
      await expectStored(db);
      await expect(db.values.put('refused', VALUE)).rejects.toMatchObject({ code: 'DISK_FULL' });
    }
    const pids = cluster.nodes.map(({ pid }) => pid);
    for (const disk of disks) await disk.release();
    await whenWritable(db);
    await expectEqualReplicas(cluster, PARTITIONS);
    expect(cluster.nodes.map(({ pid }) => pid)).toEqual(pids);
    await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await expectStored(db);
  },
  480_000,
);

faultTest(
  missingTmpfsDisk(),
  'starts `ringkeep up` on a full disk',
  async () => {
    const { path, remove } = temporaryDirectory();
    onTestFinished(remove);
    const disk = await mount(path, 1_024 * MIB);
    const args = ['--data', join(path, 'data')];
    const first = await startUp(args);
    await store(connectTo(first.ready.url));
    expect(await first.end('SIGINT')).toBe(0);
    await disk.fill();
    const second = await startUp(args);
    const db = connectTo(second.ready.url);
    await expectStored(db);
    await disk.fill();
    process.kill(second.ready.routers[0]!.pid, 'SIGKILL');
    await eventually('the restart of the router', (say) => second.events.length >= 2 || say('it is down'));
    await expectStored(db);
    await disk.release();
    await whenWritable(db);
    expect(second.events.map(({ id, event }) => `${id} ${event}`)).toEqual([
      'router ended',
      'router restarted',
    ]);
    expect(await second.end('SIGINT')).toBe(0);
  },
  480_000,
);

faultTest(
  missingTmpfsDisk(),
  'rotates the master key of nodes and a router on a full disk',
  async () => {
    const { path, remove } = temporaryDirectory();
    onTestFinished(remove);
    const disk = await mount(path, 1_024 * MIB);
    const startWith = (...names: string[]) =>
      startUp(['--data', join(path, 'data'), '--master-key-command', `echo ${names.map(keyText).join()}`]);
    let up = await startWith('old');
    await store(connectTo(up.ready.url));
    for (const names of [['new', 'old'], ['new']]) {
      expect(await up.end('SIGINT')).toBe(0);
      await disk.fill();
      up = await startWith(...names);
      await expectStored(connectTo(up.ready.url));
    }
    await disk.fill();
    process.kill(up.ready.routers[0]!.pid, 'SIGKILL');
    await eventually('the restart of the router', (say) => up.events.length >= 2 || say('it is down'));
    expect(up.events.map(({ id, event }) => `${id} ${event}`)).toEqual(['router ended', 'router restarted']);
    await expectStored(connectTo(up.ready.url));
    await disk.release();
    await whenWritable(connectTo(up.ready.url));
    expect(await up.end('SIGINT')).toBe(0);
  },
  480_000,
);

faultTest(
  missingTmpfsDisk(),
  'drops log lines while their file is on a full disk, and logs on afterwards',
  async () => {
    const { path, remove } = temporaryDirectory();
    onTestFinished(remove);
    await (await mount(path, MIB)).fill();
    const program = `
    import { rmSync } from 'node:fs';
    import { createLog } from '${new URL('../../dist/common/logging/log.js', import.meta.url)}';
    const log = createLog({ process: 'test', level: 'info' });
    log.info('kept');
    log.info('dropped');
    rmSync('ballast');
    log.info('written');`;
    const output = openSync(join(path, 'log'), 'a');
    const options = { cwd: path, stdio: ['ignore', output, 'inherit'] } satisfies SpawnSyncOptions;
    expect(spawnSync(process.execPath, ['--input-type=module', '-e', program], options).status).toBe(0);
    closeSync(output);
    const lines = readFileSync(join(path, 'log'), 'utf8').trim().split('\n');
    expect(lines.map((line) => JSON.parse(line).event)).toEqual(['kept', 'written']);
  },
);

faultTest(
  missingTmpfsDisk(),
  "replaces a store's list of tables on a disk that has filled since space was set aside",
  async () => {
    const { path, remove } = temporaryDirectory();
    onTestFinished(remove);
    const disk = await mount(path, MIB);
    const files = new StoreFiles(join(disk.path, 'store'));
    const contents = randomBytes(20_000);
    await files.replace('CHECKED', randomBytes(10));
    await files.reserveReplacement(32 * 1024);
    writeFileSync(join(disk.path, 'ballast'), Buffer.alloc(freeBytesOf(disk)));
    expect(freeBytesOf(disk)).toBe(0);
    await files.replace('CHECKED', contents);
    expect(await files.read('CHECKED')).toEqual(contents);
  },
);
