/** Tests that a restore brings back the idempotency keys of the writes that it restores, and no others. */
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { LogFollower } from '../../src/backup/capture/index.ts';
import { decodeSegment, encodeSegment, isInternalName, sourceOf } from '../../src/backup/files/index.ts';
import { ClusterReader, findState, openForReading, Restore, Selection } from '../../src/backup/index.ts';
import type { Keyspace, RingkeepClient } from '../../src/client/index.ts';
import { RingkeepError } from '../../src/common/errors.ts';
import { startCluster } from '../../src/testing/index.ts';
import type { BackupRow } from '../../src/wire/protocol/index.ts';
import { backup, backupJson, folderOf } from '../support/backup-command.ts';
import { goldenTarget } from '../support/golden-target.ts';
import { inspect } from '../support/restored-keys.ts';
import { SteppedArchive } from '../support/stepped-archive.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait.ts';

async function open(partitions: number) {
  const cluster = await startCluster({ nodes: 1, partitions });
  const db = cluster.connect();
  await db.ready();
  return { db, url: cluster.url, close: () => cluster.close() };
}

async function openForTest(partitions: number): ReturnType<typeof open> {
  const opened = await open(partitions);
  onTestFinished(opened.close);
  return opened;
}

/** Adds 100 once, and resolves with the balance. */
async function pay(db: RingkeepClient | Keyspace, key: string): Promise<unknown> {
  await db.increment(key, 100, { idempotencyKey: 'payment' });
  return db.get(key);
}

async function transfer(db: RingkeepClient): Promise<unknown> {
  await db.batch(
    [
      { type: 'increment', key: 'bank:{7}:from', delta: -5 },
      { type: 'increment', key: 'bank:{7}:to', delta: 5 },
    ],
    { idempotencyKey: 'transfer' },
  );
  return db.get('bank:{7}:to');
}

describe('a restore', () => {
  let source: Awaited<ReturnType<typeof open>>;
  let archive: SteppedArchive;
  let until: string;

  beforeAll(async () => {
    source = await open(2);
    const { db } = source;
    await pay(db, 'in-image');
    await pay(db.keyspace('other'), 'in-image');
    archive = await SteppedArchive.start(db);
    await pay(db, 'in-archive');
    await transfer(db);
    const time = Date.now() + 2;
    until = new Date(time).toISOString();
    await eventually('the clock to advance', () => Date.now() > time + 2);
    await pay(db, 'late');
    await archive.catchUp();
  });
  afterAll(() => source.close());

  async function restore(url: string, ...flags: string[]): Promise<void> {
    const result = await backupJson(
      'restore',
      '--from',
      folderOf(archive.target),
      '--url',
      url,
      '--yes',
      '--no-settings',
      ...flags,
    );
    expect(result.status).toBe(0);
  }

  it('answers the retries of single writes and batches, with any number of partitions', async () => {
    const { db, url } = await openForTest(3);
    await restore(url);
    for (const key of ['in-image', 'in-archive', 'late']) expect(await pay(db, key)).toBe(100);
    expect([await transfer(db), await pay(db.keyspace('other'), 'in-image')]).toEqual([5, 100]);
    await expect(db.increment('late', 1, { idempotencyKey: 'payment' })).rejects.toMatchObject({
      code: 'IDEMPOTENCY_CONFLICT',
    });
  });

  it('lets the writes after its moment be repeated, also where it has undone them', async () => {
    const { db, url } = await openForTest(1);
    await restore(url);
    await restore(url, '--until', until, '--clean');
    expect(await db.get('late')).toBeUndefined();
    expect([await pay(db, 'late'), await pay(db, 'in-archive')]).toEqual([100, 100]);
  });

  it('lets the writes that it overwrites be repeated, and no others', async () => {
    const { db, url } = await openForTest(2);
    await restore(url);
    const payAgain = (into: RingkeepClient | Keyspace) =>
      into.increment('in-image', 1, { idempotencyKey: 'later' });
    await payAgain(db);
    await restore(url, '--until', until, '--overwrite');
    expect(await db.get('in-image')).toBe(100);
    await payAgain(db);
    expect([await pay(db, 'in-image'), await pay(db, 'late')]).toEqual([101, 100]);

    const copy = db.keyspace('copy');
    await payAgain(copy);
    await restore(url, '--keyspace', 'other', '--as-keyspace', 'copy', '--overwrite');
    await payAgain(copy);
    expect(await copy.get('in-image')).toBe(101);
  });

  it.each<[string, (db: RingkeepClient) => Promise<unknown>]>([
    [
      'batch',
      (db) =>
        db.batch(
          ['bank:{7}:to', 'bank:{7}:new'].map((key) => ({ type: 'increment', key, delta: 1 })),
          { idempotencyKey: 'later' },
        ),
    ],
    [
      'transaction',
      (db) => db.transaction((tx) => tx.increment('bank:{7}:to', 1), { idempotencyKey: 'later' }),
    ],
  ])('refuses to overwrite what may be a part of a later %s', async (_, write) => {
    const { db, url } = await openForTest(1);
    await restore(url);
    await write(db);
    await expect(restore(url, '--overwrite')).rejects.toThrow(
      'may undo a part of a later batch or transaction',
    );
    expect(await db.get('bank:{7}:to')).toBe(6);
    await restore(url, '--clean');
    await write(db);
    expect(await db.get('bank:{7}:to')).toBe(6);
  });

  it('brings those of the selected keys only, and none under another name', async () => {
    const { db, url } = await openForTest(1);
    await restore(url, '--prefix', 'bank:');
    await restore(url, '--keyspace', 'other', '--as-keyspace', 'copy');
    expect([await transfer(db), await pay(db, 'in-image')]).toEqual([5, 100]);
    expect(await pay(db.keyspace('other'), 'in-image')).toBe(100);
    expect(await pay(db.keyspace('copy'), 'in-image')).toBe(200);
  });

  it('writes nothing if the user may not write them, unless the keys get another name', async () => {
    const { db, url } = await openForTest(1);
    const refusal = new RingkeepError('PERMISSION_DENIED', 'the user is no administrator');
    const logEnds = vi.spyOn(ClusterReader.prototype, 'logEnds').mockRejectedValue(refusal);
    onTestFinished(() => logEnds.mockRestore());
    await expect(restore(url, '--keyspace', 'other')).rejects.toThrow('only an administrator');
    expect(await db.keyspace('other').count()).toBe(0);
    await restore(url, '--keyspace', 'other', '--as-keyspace', 'copy', '--clean');
    expect(await db.keyspace('copy').get('in-image')).toBe(100);
    for (const existing of ['--clean', '--overwrite'])
      await expect(restore(url, '--keyspace', 'other', '--as-keyspace', 'copy', existing)).rejects.toThrow(
        'the writes that it would undo may have idempotency keys',
      );
  });

  it('keeps those that the cluster has, if it keeps the keys', async () => {
    const { db, url } = await openForTest(1);
    const payOne = () => db.increment('late', 1, { idempotencyKey: 'payment' });
    await payOne();
    await restore(url, '--keep-existing');
    await payOne();
    expect([await db.get('late'), await pay(db, 'in-image')]).toEqual([1, 100]);
  });

  it('finds out while planning that it cannot sort them to keep those of the cluster', async () => {
    const { db } = await openForTest(1);
    const selection = new Selection();
    onTestFinished(() => void vi.unstubAllEnvs());
    const planning = findState(
      await inspect(archive.repository),
      {},
      { selection, sortBytes: 1 },
      (state) => {
        vi.stubEnv('TMPDIR', join(temporaryFolder(), 'missing'));
        return new Restore(db, state, { selection, existing: 'keep' }).plan();
      },
    );
    await expect(planning).rejects.toThrow('set TMPDIR');
  });

  it('has them from derived and compared layers, and neither counts nor lists them as keys', async () => {
    const { stdout } = await backup('changes', '--from', folderOf(archive.target), '--since', until, '--all');
    expect(stdout.trim().split('\n')).toEqual([expect.stringContaining('late')]);
    const derived = await archive.backUp();
    const compared = await archive.backUp({ mustCompare: true });
    expect([derived.comparedAt !== undefined, derived.keys, compared.keys]).toEqual([true, 6, 6]);
    for (const { id } of [derived, compared]) {
      const { db, url } = await openForTest(1);
      await restore(url, '--backup', id);
      expect([await pay(db, 'in-image'), await pay(db, 'late')]).toEqual([100, 100]);
    }
  });
});

/** Backs a cluster up, and returns a function that restores that backup into it. */
async function backUp(db: RingkeepClient, url: string) {
  const from = folderOf((await SteppedArchive.start(db)).target);
  return (...flags: string[]) =>
    backupJson('restore', '--from', from, '--url', url, '--yes', '--no-settings', ...flags);
}

describe('the restore of a part', () => {
  const REFUSAL = /nothing was restored.*--allow-partial-undo/;

  it('keeps the record of a payment outside its prefix, under the same hash tag', async () => {
    const { db, url } = await openForTest(2);
    await db.put('cart:{u1}', 'old');
    await db.increment('balance:{u1}', 1);
    const restore = await backUp(db, url);
    await db.put('cart:{u1}', 'new');
    await pay(db, 'balance:{u1}');
    await expect(restore('--prefix', 'cart:', '--clean')).rejects.toThrow(REFUSAL);
    expect(await db.get('cart:{u1}')).toBe('new');
    expect(await restore('--prefix', 'cart:', '--clean', '--allow-partial-undo')).toMatchObject({
      status: 0,
    });
    expect([await db.get('cart:{u1}'), await pay(db, 'balance:{u1}')]).toEqual(['old', 101]);
  });

  // A record names only its hash tag, so the restore cannot tell that this one belongs to a key outside the prefix.
  it.fails('brings back no record of a payment outside its prefix, under the same hash tag', async () => {
    const [source, { db, url }] = [await openForTest(2), await openForTest(2)];
    await source.db.put('cart:{u1}', 'old');
    await pay(source.db, 'balance:{u1}');
    await (await backUp(source.db, url))('--prefix', 'cart:');
    expect([await db.get('cart:{u1}'), await pay(db, 'balance:{u1}')]).toEqual(['old', 100]);
  });

  it('forgets the later writes that --clean deletes, and no others', async () => {
    const { db, url } = await openForTest(2);
    await pay(db, 'cart:{u1}');
    const restore = await backUp(db, url);
    const keys = ['cart:{u1}', 'cart:{u2}', 'cart:deleted', 'balance:{u3}', 'balance:{cart:4}'];
    for (const key of keys) await pay(db, key);
    await db.delete('cart:deleted');
    await restore('--prefix', 'cart:', '--clean');
    expect(await db.get('cart:{u2}')).toBeUndefined();
    for (const key of keys) expect([key, await pay(db, key)]).toEqual([key, 100]);
  });

  it.each([
    ['--prefix acct: --overwrite', ''],
    ['--prefix acct: --clean', ''],
    ['--keyspace bank --clean', 'bank'],
    ['--partitions 0,1 --overwrite', ''],
  ])('with %s is refused only after a later transaction, and names a way through', async (text, keyspace) => {
    const { db, url } = await openForTest(4);
    const flags = text.split(' ');
    const keys = Array.from({ length: 8 }, (_, at) => `acct:${at}`);
    const credit = (idempotencyKey: string) =>
      db.transaction(
        (tx) => {
          for (const key of keys) (keyspace ? tx.keyspace(keyspace) : tx).increment(key, 1);
        },
        { idempotencyKey },
      );
    const values = () => Promise.all(keys.map((key) => (keyspace ? db.keyspace(keyspace) : db).get(key)));
    for (const key of keys.slice(4)) await credit(key);
    const archive = await SteppedArchive.start(db);
    for (const key of keys.slice(0, 4)) await credit(key);
    await archive.catchUp();
    const from = folderOf(archive.target);
    const restore = (...more: string[]) =>
      backupJson('restore', '--from', from, '--url', url, '--yes', ...flags, ...more);
    expect(await restore()).toMatchObject({ status: 0 });
    await credit('later');
    await expect(restore()).rejects.toThrow(REFUSAL);
    expect(await values()).toEqual(keys.map(() => 9));
    expect(await restore('--allow-partial-undo')).toMatchObject({ status: 0 });
    expect(await values()).toContain(8);
  });
});

describe('a backup of version 0.4.0, which has no records,', () => {
  async function backUpWithoutRecords(db: RingkeepClient): Promise<string> {
    const { page } = ClusterReader.prototype;
    const { take } = LogFollower.prototype;
    using _pages = vi.spyOn(ClusterReader.prototype, 'page').mockImplementation(async function (
      this: ClusterReader,
      ...args
    ) {
      const found = await page.apply(this, args);
      return { ...found, rows: found.rows.filter(({ name }) => !isInternalName(name)) };
    });
    using _segments = vi.spyOn(LogFollower.prototype, 'take').mockImplementation(function (
      this: LogFollower,
    ) {
      const { hasRecords: _, ...segment } = take.call(this);
      return segment;
    });
    const archive = await SteppedArchive.start(db);
    await archive.catchUp();
    return folderOf(archive.target);
  }
  const restore = (from: string, url: string, ...flags: string[]) =>
    backupJson('restore', '--from', from, '--url', url, '--yes', '--no-settings', ...flags);

  it.each(['--clean', '--overwrite'])(
    'keeps those of its writes in its own cluster with %s',
    async (flag) => {
      const { db, url } = await openForTest(2);
      const keys = ['a', 'b', 'c', 'd'];
      for (const key of keys) await pay(db, key);
      const from = await backUpWithoutRecords(db);
      const payLater = () => db.increment('a', 1, { idempotencyKey: 'later' });
      await payLater();
      expect(await restore(from, url, flag)).toMatchObject({ status: 0, warnings: [] });
      expect(await Promise.all(keys.map((key) => pay(db, key)))).toEqual([100, 100, 100, 100]);
      await payLater();
      expect(await db.get('a')).toBe(101);
    },
  );

  it('tells them from later ones after a split', async () => {
    const { db, url } = await openForTest(1);
    const keys = ['a', 'b', 'c', 'd'];
    for (const key of keys) await pay(db, key);
    const from = await backUpWithoutRecords(db);
    await db.admin.splitPartitions({ partitions: 2 });
    const later = keys.map((key) => `later:${key}`);
    for (const key of later) await pay(db, key);
    await restore(from, url, '--clean');
    for (const key of [...keys, ...later]) expect([key, await pay(db, key)]).toEqual([key, 100]);
  });

  it('is restored into another cluster with a warning', async () => {
    const { db } = await openForTest(1);
    await pay(db, 'a');
    expect(await restore(await backUpWithoutRecords(db), (await openForTest(1)).url)).toMatchObject({
      status: 0,
      warnings: [expect.stringContaining('does not record the idempotency keys')],
    });
  });
});

it('derives no backup from an archive that was written without them', async () => {
  const { db } = await openForTest(1);
  const archive = await SteppedArchive.start(db);
  await archive.catchUp();
  const name = (await archive.segments()).at(-1)!;
  const { hasRecords: _, ...segment } = await archive.repository.read(name, decodeSegment);
  await archive.repository.write(name, encodeSegment(segment));
  const reasons: string[] = [];
  await archive.backUp({ onArchiveUnused: (reason) => reasons.push(reason) });
  expect(reasons).toEqual(['the archive lacks the idempotency keys']);
});

it('restores the golden sample, whose files with records have a format that earlier releases refuse', async () => {
  const target = await goldenTarget('records-backup.json');
  const marked = [...target.files].filter(([, bytes]) => bytes[4] === 3).map(([name]) => dirname(name));
  expect(marked.sort()).toEqual(['archive', 'backups']);
  const inspection = await inspect(await openForReading(target, null));
  const { db } = await openForTest(2);
  const selection = new Selection();
  const { state } = await findState(inspection, {}, { selection }, async () => {});
  onTestFinished(() => state.close());
  // The sample's records have expired long ago.
  const records: BackupRow[] = [];
  for await (const rows of state.records(0)) records.push(...rows);
  vi.spyOn(state, 'records').mockImplementation(
    () =>
      sourceOf(records.map((row) => ({ ...row, expiresAt: Date.now() + 600_000 }))) as AsyncGenerator<
        BackupRow[]
      >,
  );
  const restore = new Restore(db, state, { selection });
  await restore.run(await restore.plan());
  expect([await pay(db, 'in-image'), await pay(db, 'in-archive')]).toEqual([100, 100]);
});
