/** Tests that the archive has the `add`s of salted counters. */
import { expect, it, onTestFinished } from 'vitest';
import { listSegments } from '../../src/backup/files/index.ts';
import { openForReading, type Repository } from '../../src/backup/index.ts';
import { decodeWithEntries } from '../../src/backup/restorable/segment-facts.ts';
import { startCluster } from '../../src/testing/index.ts';
import { isCounterSet } from '../../src/wire/protocol/index.ts';
import { goldenTarget } from '../support/golden-target.ts';
import { readRestoredKeys } from '../support/restored-keys.ts';
import { SteppedArchive } from '../support/stepped-archive.ts';
import { eventually, soon } from '../support/wait.ts';

const PATIENT = { timeoutMs: 60_000 };

/** Resolves with the kinds of the archived rows that describe sub-counters. */
async function archivedKinds(repository: Repository): Promise<string[]> {
  const kinds: string[] = [];
  for (const { name } of await listSegments(repository.target)) {
    const { entries } = await repository.read(name, decodeWithEntries);
    for (const row of entries.flat().flatMap(({ rows }) => rows))
      if (isCounterSet(row.name)) kinds.push(row.kind);
  }
  return kinds;
}

it('restores the total of every moment, across backups, unsalting and salting again', async () => {
  const cluster = await startCluster({ nodes: 3, partitions: 3 });
  onTestFinished(() => cluster.close());
  const db = cluster.connect({ requestTimeoutMs: PATIENT.timeoutMs });
  await db.increment('visits', 100);
  const archive = await SteppedArchive.start(db);
  const totals = new Map<number, number>();
  let total = 100;
  const addAndMark = async (): Promise<void> => {
    const before = (await archivedKinds(archive.repository)).filter((kind) => kind === 'add').length;
    // The client needs a moment to learn of the sub-counters, until which it adds to the counter itself.
    await soon(async () => {
      for (let adds = 0; adds < 6; adds++, total++) await db.add('visits');
      await archive.catchUp();
      const kinds = await archivedKinds(archive.repository);
      expect(kinds.filter((kind) => kind === 'add').length).toBeGreaterThan(before);
    });
    const time = Date.now() + 2;
    await eventually('the clock to advance', () => Date.now() > time + 2);
    totals.set(time, total);
    expect(await archive.restored()).toEqual({ visits: total });
  };
  await db.admin.saltCounter('visits', { copies: 2, ...PATIENT });
  await addAndMark();
  const { id, keys } = await archive.backUp();
  expect([keys, await archive.restored({ backup: id })]).toEqual([1, { visits: total }]);
  await addAndMark();
  await db.admin.unsalt('visits', PATIENT);
  await db.admin.saltCounter('visits', { copies: 2, ...PATIENT });
  await addAndMark();
  await archive.catchUp();
  for (const [until, visits] of totals) expect(await archive.restored({ until })).toEqual({ visits });
});

it('restores the golden sample', async () => {
  const repository = await openForReading(await goldenTarget('counters-backup.json'), null);
  expect(new Set(await archivedKinds(repository))).toEqual(new Set(['add', 'delete']));
  const { keys } = await readRestoredKeys(repository, {});
  expect(Object.fromEntries(keys)).toMatchObject({ '/folded': { value: 20 }, '/salted': { value: 20 } });
});
