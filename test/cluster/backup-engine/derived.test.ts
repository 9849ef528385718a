/** Takes incremental backups from the archive, and checks them against full copies of the same cluster. */
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { CreateOptions } from '../../../src/backup/capture/index.ts';
import {
  ChangeSorter,
  decodeSegment,
  encodeSegment,
  manifestName,
  nameLapse,
  readBackups,
  readLayer,
  type Segment,
} from '../../../src/backup/files/index.ts';
import {
  ClusterReader,
  createBackup,
  type Manifest,
  openForReading,
  openForWriting,
  prune,
  verify,
} from '../../../src/backup/index.ts';
import { RingkeepError } from '../../../src/common/errors.ts';
import {
  BACKUP_ARCHIVE_AGE_MS_MAX,
  BACKUP_COMPARE_EVERY_MS,
  BACKUP_LAYERS_MAX,
} from '../../../src/common/limits.ts';
import { MemoryTarget } from '../../support/doubles/memory-target.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { readRestoredKeys } from '../../support/restored-keys.ts';
import { SteppedArchive } from '../../support/stepped-archive.ts';
import { keyIn, stallCommit } from '../../support/unfinished-transactions.ts';
import { soon } from '../../support/wait.ts';

const HOUR_MS = 3_600_000;
const MIB = 1024 * 1024;
const REQUESTS = { signal: new AbortController().signal, timeoutMs: 60_000, readSettings: async () => null };
const KEYS = Array.from({ length: 100 }, (_, at) => `key${at}`);
const [x, y] = [keyIn(0, 'x'), keyIn(1, 'y')];

/** A backup, with the partitions whose rows it has read from the nodes, and its notes. */
interface Taken {
  readonly backup: Manifest;
  readonly scanned: number[];
  readonly notes: string[];
}

/** Starts a cluster of four partitions with `KEYS`, an archive and a full backup. */
async function start({ key = null as string | null, nodes = ['n1'] } = {}) {
  const cluster = new InProcessCluster();
  await cluster.router('r1', { initialNodes: nodes.length, replicationFactor: 1, partitions: 4 });
  await cluster.startNodes(['r1'], nodes);
  await cluster.waitUntilSettled('r1');
  const db = cluster.client('r1');
  await db.putMany(KEYS.map((name) => [name, 'old']));
  const archive = await SteppedArchive.start(db, key);
  const page = vi.spyOn(archive.reader, 'page');

  const backUp = async (options: Partial<CreateOptions> = {}): Promise<Taken> => {
    page.mockClear();
    const notes: string[] = [];
    const onNote = (note: string): void => void notes.push(note);
    const backup = await createBackup(archive.reader, archive.repository, {
      ...REQUESTS,
      onNote,
      onArchiveUnused: onNote,
      ...options,
    });
    return { backup, notes, scanned: [...new Set(page.mock.calls.map(([scan]) => scan.partition))].sort() };
  };

  /** Expects a backup to restore the same as a full one that is taken now. Resolves with that one. */
  const expectCurrent = async ({ id }: Manifest): Promise<Manifest> => {
    const { repository } = await openForWriting(new MemoryTarget(), null, archive.reader.clusterId);
    const full = await createBackup(new ClusterReader(db.context), repository, REQUESTS);
    const { keys } = await readRestoredKeys(archive.repository, { backup: id });
    expect(keys).toEqual((await readRestoredKeys(repository, {})).keys);
    return full;
  };

  /** Archives all changes, and expects the next backup to be right without reading a row. */
  const derive = async (): Promise<Manifest> => {
    await archive.catchUp();
    const { backup, scanned, notes } = await backUp();
    expect({ scanned, notes }).toEqual({ scanned: [], notes: [] });
    expect(backup.keys).toBe((await expectCurrent(backup)).keys);
    return backup;
  };
  return { db, archive, backUp, expectCurrent, derive };
}

type Site = Awaited<ReturnType<typeof start>>;

function rowsAddedBy({ id, images }: Manifest): number {
  const chunks = images.flatMap(({ layers }) => layers.flat()).filter(({ rows }) => rows.name.includes(id));
  return chunks.reduce((sum, { count }) => sum + count, 0);
}

describe('a backup whose changes are in the archive', () => {
  it('stores one row for a large key that was overwritten very often', async () => {
    const { db, archive, derive } = await start();
    for (let count = 1; count <= 400; count++) {
      await db.put(y, String(count).padEnd(MIB / 4));
      if (count % 50 === 0) await archive.catchUp();
    }
    expect(rowsAddedBy(await derive())).toBe(1);
  });

  it.each([
    ['plain', null],
    ['encrypted', 'the key of the backups'],
  ])('has every kind of change without reading a row, if the target is %s', async (_, key) => {
    const { db, archive, derive } = await start({ key });
    await db.put('key1', 'new');
    await db.delete('key2');
    await db.expire('key3', HOUR_MS);
    await db.put('key4', 'new', { ttlMs: HOUR_MS });
    await db.put('fleeting', 1);
    await archive.catchUp();
    await db.persist('key4');
    await db.delete('fleeting');
    await db.increment('counter', 5);
    await db.keyspace('other').put('key1', { a: 1 });
    await db.transact([x, y].map((name) => ({ type: 'put', key: name, value: 'both' })));
    expect(rowsAddedBy(await derive())).toBe(8);

    await db.put('key2', 'back');
    await db.expire('key3', 2 * HOUR_MS);
    await db.expire('key1', HOUR_MS);
    await db.increment('counter', 1);
    await db.keyspace('other').clear('');
    await db.put('key5', 'brief', { ttlMs: 1 });
    await soon(async () => {
      const scans = [0, 1, 2, 3].map((partition) =>
        archive.reader.page({ partition, from: '', valuesAfter: 0, bytesMax: MIB }, REQUESTS),
      );
      const names = (await Promise.all(scans)).flatMap(({ rows }) => rows.map(({ name }) => name));
      expect(names).not.toContain('\0key5');
    });
    expect(rowsAddedBy(await derive())).toBe(6);
    expect(rowsAddedBy(await derive())).toBe(0);
    expect((await verify(archive.repository)).problems).toEqual([]);
  });

  it('has the writes after the end of the archive, and passes them on to the next backup', async () => {
    const { db, archive, backUp, expectCurrent, derive } = await start();
    await archive.catchUp();
    await Promise.all([db.put(x, 'late'), db.delete('key1'), db.expire('key2', HOUR_MS)]);
    const { backup, scanned } = await backUp();
    expect(scanned).toEqual([]);
    await expectCurrent(backup);
    expect(rowsAddedBy(await derive())).toBe(3);
  });

  it('has a transaction that is locked at one cut, and at the next one', async () => {
    const { db, archive, derive } = await start();
    const resume = await stallCommit(db, [x, y], 'whole');
    for (let cuts = 0; cuts < 2; cuts++) {
      const { id, cut } = await derive();
      expect(cut[1]!.patches).not.toBe('');
      expect(await archive.restored({ backup: id })).toMatchObject({ [x]: 'whole', [y]: 'whole' });
    }
    resume();
    await db.get(y);
    expect(rowsAddedBy(await derive())).toBe(1);
  });

  it('has the total of a salted counter, whose additions are in no layer', async () => {
    const { db, archive, derive } = await start({ nodes: ['n1', 'n2', 'n3'] });
    await db.increment(x, 100);
    await db.admin.saltCounter(x, { copies: 2, timeoutMs: 60_000 });
    let total = 100;
    const addAndDerive = async (): Promise<void> => {
      for (let adds = 0; adds < 10; adds++, total++) await db.add(x);
      expect((await archive.restored({ backup: (await derive()).id }))[x]).toBe(total);
    };
    // The client needs a moment to learn of the sub-counters, until which it adds to the counter itself.
    await soon(async () => {
      await addAndDerive();
      const scan = { partition: 0, from: `\0${x}`, valuesAfter: 0, bytesMax: 1_000 };
      const { rows } = await archive.reader.page(scan, REQUESTS);
      expect(Number(Buffer.from(rows[0]!.value).toString())).toBeLessThan(total);
    });
    await addAndDerive();
    await db.admin.unsalt(x, { timeoutMs: 60_000 });
    await addAndDerive();
  });

  it('follows splits, before and after the end of the archive', async () => {
    const { db, archive, backUp, expectCurrent, derive } = await start();
    const write = (value: string): Promise<unknown> => db.putMany(KEYS.map((name) => [name, value]));
    await write('before');
    await db.admin.splitPartitions({ partitions: 6 });
    await db.clear('key1');
    await derive();
    await db.admin.splitPartitions({ partitions: 9 });
    await write('after');
    await archive.reader.logEnds(REQUESTS);
    const { backup, scanned } = await backUp();
    expect([scanned, backup.images.length, backup.cut.length]).toEqual([[], 4, 9]);
    await expectCurrent(backup);
    await db.clear('key2');
    await derive();
  });

  it('uses one fork of two services, and the segments of a restarted one', async () => {
    const { db, archive, derive } = await start();
    const first = archive.archiver;
    archive.restart();
    for (const value of ['a', 'b', 'c']) {
      await db.put(x, value);
      await archive.catchUp();
      await db.put(y, value);
      await first.step();
      if (value !== 'a') await derive();
    }
  });

  it('sorts more changes than fit into memory', async () => {
    const { db, archive, derive } = await start();
    for (let round = 0; round < 2; round++) {
      for (const name of KEYS.slice(round * 10)) await db.put(name, `${round}`.repeat(MIB / 4));
      await db.delete('key1');
    }
    await db.expire('key2', HOUR_MS);
    await archive.catchUp();
    expect(rowsAddedBy(await derive())).toBe(KEYS.length);
  });

  it('reads only the partition whose image has no room for another layer', async () => {
    const { db, archive, backUp, expectCurrent } = await start();
    for (let layers = 1; layers <= BACKUP_LAYERS_MAX; layers++) {
      await db.put(keyIn(0, `layer${layers}-`), layers);
      if (layers === BACKUP_LAYERS_MAX) await db.put(y, 'new');
      await archive.catchUp();
      const { backup, scanned } = await backUp();
      expect(scanned).toEqual(layers < BACKUP_LAYERS_MAX ? [] : [0]);
      if (scanned.length > 0) expect(backup.keys).toBe((await expectCurrent(backup)).keys);
    }
  });

  it('passes the time of the last comparison on', async () => {
    const { backUp, derive } = await start();
    const { backup: compared } = await backUp({ mustCompare: true });
    const derived = [await derive(), await derive()];
    expect(derived.map(({ comparedAt }) => comparedAt)).toEqual([compared.time, compared.time]);
    expect((await backUp({ mustCompare: true })).backup.comparedAt).toBeUndefined();
  });

  it('is a base for a comparison, and needs no pruned file', async () => {
    const { db, archive, backUp, expectCurrent, derive } = await start();
    await Promise.all([db.put('key1', 'new'), db.delete('key2'), db.expire('key3', HOUR_MS)]);
    await derive();
    await db.put('key4', 'new');
    const { time } = await derive();
    await archive.catchUp();
    const { removedBackups } = await prune(archive.repository, {
      keep: [{ count: 1, unitMs: 1 }],
      now: time + HOUR_MS,
    });
    expect(removedBackups).toHaveLength(2);
    await db.put('key5', 'new');
    await derive();
    await archive.target.delete(await archive.segments());
    await db.delete('key1');
    const { backup, scanned } = await backUp();
    // It stores the three derived rows again, now with their fingerprints.
    expect([scanned.length, rowsAddedBy(backup)]).toEqual([4, 4]);
    expect(backup.keys).toBe((await expectCurrent(backup)).keys);
  });
});

describe('a backup compares all keys', () => {
  function damage({ archive: { target } }: Site, name: string): void {
    const file = Buffer.from(target.files.get(name)!);
    file[file.length - 1]! ^= 1;
    target.files.set(name, file);
  }

  async function rewrite({ archive }: Site, name: string, fields: Partial<Segment>): Promise<void> {
    const segment = await archive.repository.read(name, decodeSegment);
    await archive.repository.write(name, encodeSegment({ ...segment, ...fields }));
  }

  function amend({ archive }: Site, base: Manifest, fields: Partial<Manifest>): Promise<unknown> {
    return archive.repository.writeJson(manifestName(base.id), { ...base, ...fields });
  }

  /** Each case receives the segment that has the changes, and the base. */
  const cases: [string, RegExp, (site: Site, segment: string, base: Manifest) => unknown][] = [
    ['a segment is missing', /does not continue/, ({ archive }, name) => archive.target.delete([name])],
    ['a segment is damaged', /fails its checksum/, damage],
    ["the base's log is damaged", /fails its checksum/, (site, _, { log }) => damage(site, log[0]!.name)],
    [
      "the base's keys are damaged",
      /fails its checksum/,
      (site, _, { images }) => {
        for (const { layers } of images) damage(site, layers[0]![0]!.keys.name);
      },
    ],
    [
      "the base's rows are missing",
      /is copied in full/,
      ({ archive }, _, { images }) => archive.target.delete([images[0]!.layers[0]![0]!.rows.name]),
    ],
    [
      'the archive has begun a new chain',
      /does not continue/,
      async (site) => {
        damage(site, site.archive.archiver.last!.name);
        site.archive.restart();
        await site.archive.catchUp();
      },
    ],
    [
      'the archive ended long ago',
      /is behind/,
      (site) =>
        rewrite(site, site.archive.archiver.last!.name, {
          until: Date.now() - 2 * BACKUP_ARCHIVE_AGE_MS_MAX,
        }),
    ],
    [
      'the archive has not reached the base',
      /is behind/,
      ({ db, backUp }) => db.put(y, 'late').then(() => backUp()),
    ],
    [
      'the nodes have discarded the entries after the archive',
      /no longer has the changes/,
      ({ archive: { reader } }) => {
        const log = reader.log.bind(reader);
        const spy = vi.spyOn(reader, 'log').mockImplementation((watch, options) => {
          if (watch.now) return log(watch, options);
          spy.mockRestore();
          return Promise.reject(new RingkeepError('TOO_OLD', 'the log no longer contains the entry'));
        });
      },
    ],
    [
      'a standby has had a lapse',
      /the standby/,
      ({ archive }, _, { time }) =>
        archive.repository.writeJson(nameLapse({ from: time, until: time + 1 }), {}),
    ],
    [
      'the clock was set back',
      /set back/,
      (site, name) => rewrite(site, name, { logAheadMs: { 0: HOUR_MS } }),
    ],
    [
      'the archive is much larger than the images',
      /too many changes/,
      ({ archive: { target } }, name) => target.files.set(name, Buffer.alloc(17 * MIB)),
    ],
    [
      'there is no room for sorting',
      /set TMPDIR/,
      async ({ db, archive }) => {
        for (const name of KEYS) await db.put(name, 'v'.repeat(MIB / 4));
        await archive.catchUp();
        vi.stubEnv('TMPDIR', '/nonexistent');
        onTestFinished(() => void vi.unstubAllEnvs());
      },
    ],
    [
      'sorting would take much of the free disk space',
      /too little free space/,
      async ({ db, archive }) => {
        for (const name of KEYS) await db.put(name, 'v'.repeat(MIB / 4));
        await archive.catchUp();
        const share = vi.spyOn(ChangeSorter.prototype, 'diskShare').mockResolvedValue(0.3);
        onTestFinished(() => share.mockRestore());
      },
    ],
    [
      'the last comparison is a day old',
      /daily comparison/,
      (site, _, base) => amend(site, base, { comparedAt: base.time - BACKUP_COMPARE_EVERY_MS }),
    ],
    [
      'the last comparison is dated far ahead',
      /daily comparison/,
      (site, _, base) => amend(site, base, { comparedAt: base.time + 2 * BACKUP_COMPARE_EVERY_MS }),
    ],
    [
      'the base has no anchor',
      /without this archive/,
      (site, _, base) => amend(site, base, { anchor: null }),
    ],
    [
      'no image has room for another layer',
      /every partition has 30 layers/,
      (site, _, base) => {
        const images = base.images.map((image) => ({
          ...image,
          layers: Array.from({ length: BACKUP_LAYERS_MAX }, (_, at) => image.layers[at] ?? []),
        }));
        return amend(site, base, { images });
      },
    ],
    [
      'it resumes an interrupted one',
      /resuming/,
      async ({ archive, backUp }) => {
        vi.spyOn(archive.reader, 'cut').mockRejectedValueOnce(new RingkeepError('CANCELLED', 'interrupted'));
        await expect(backUp()).rejects.toThrow('interrupted');
      },
    ],
  ];

  it.each(cases)('if %s', async (_, note, spoil) => {
    const site = await start();
    const { db, archive } = site;
    const base = await site.derive();
    await archive.catchUp();
    await Promise.all([db.put(x, 'new'), db.delete('key1')]);
    await archive.archiver.step();
    const { name } = archive.archiver.last!;
    await archive.catchUp();
    await spoil(site, name, base);
    const { backup, scanned, notes } = await site.backUp();
    expect([scanned, notes[0]]).toEqual([[0, 1, 2, 3], expect.stringMatching(note)]);
    expect(backup.keys).toBe((await site.expectCurrent(backup)).keys);
  });
});

it('gives no reason for comparing the keys if the target has no archive', async () => {
  const { archive } = await start();
  const { repository } = await openForWriting(new MemoryTarget(), null, archive.reader.clusterId);
  const onArchiveUnused = vi.fn();
  for (let count = 0; count < 2; count++)
    await createBackup(archive.reader, repository, { ...REQUESTS, onArchiveUnused });
  expect(onArchiveUnused).not.toHaveBeenCalled();
});

it('restores the golden sample of a derived layer', async () => {
  const sample = readFileSync(new URL('../../golden/derived-backup.json', import.meta.url), 'utf8');
  const { files, keys } = JSON.parse(sample) as { files: Record<string, string>; keys: unknown };
  const target = new MemoryTarget();
  for (const [name, bytes] of Object.entries(files)) await target.put(name, Buffer.from(bytes, 'base64'));
  const repository = await openForReading(target, null);
  const [full, derived] = (await readBackups(repository)).backups;
  expect(derived!.comparedAt).toBe(full!.time);
  const layer: string[] = [];
  for await (const rows of readLayer(repository, derived!.images[0]!.layers[1]!, 'rows'))
    layer.push(...rows.map(({ kind, fingerprint }) => `${kind} ${fingerprint}`));
  expect(layer).toEqual(['put 0', 'put 0', 'delete 0', 'touch 0']);
  expect((await verify(repository)).problems).toEqual([]);
  expect(Object.fromEntries((await readRestoredKeys(repository, { backup: derived!.id })).keys)).toEqual(
    keys,
  );
});

describe('the archiver', () => {
  it('stores larger segments while uploads hold it back, and small ones afterwards', async () => {
    const { db, archive, derive } = await start();
    const write = async (count: number): Promise<number[]> => {
      const before = (await archive.segments()).length;
      for (let at = 0; at < count; at++) await db.put(KEYS[at % KEYS.length]!, 'v'.repeat(MIB / 8));
      await archive.catchUp();
      const names = (await archive.segments()).slice(before);
      return Promise.all(names.map((name) => archive.repository.read(name, ({ length }) => length / MIB)));
    };
    // Each upload takes half as long as the reading before it, however fast this machine is.
    let readingSince = performance.now();
    archive.target.beforePut = async () => {
      await delay(Math.min(1_000, (performance.now() - readingSince) / 2));
      readingSince = performance.now();
    };
    const largest = Math.max(...(await write(400)));
    expect(largest).toBeGreaterThanOrEqual(8);
    expect(largest).toBeLessThan(24);
    archive.target.beforePut = () => {};
    for (let idle = 0; idle < 3; idle++) await archive.archiver.step();
    expect((await write(80))[0]).toBeLessThan(6);
    await derive();
  });
});
