/** Verifies, restores and prunes a recorded target of which one file, or everything, cannot be read. */
import { expect, it, vi } from 'vitest';
import { filesOf, manifestName, Repository } from '../../../src/backup/files/index.ts';
import { prune, readCatalog, verify } from '../../../src/backup/index.ts';
import { type ErrorCode, RingkeepError } from '../../../src/common/errors.ts';
import { createRandom } from '../../../src/common/random.ts';
import { MemoryTarget } from '../../support/doubles/memory-target.ts';
import { HOUR_MS, type RecordedTarget, recordTarget } from '../../support/recorded-target.ts';
import { readRestoredKeys } from '../../support/restored-keys.ts';

const KEEP = [{ count: 1, unitMs: HOUR_MS / 60 }];

let recording: Promise<RecordedTarget> | undefined;

/** Opens a copy of the recorded target, in which reading a file fails with `code` if `fails` says so. */
async function open(fails: (name: string) => boolean = () => false, code: ErrorCode = 'UNAVAILABLE') {
  recording ??= recordTarget(createRandom(1));
  const target = new MemoryTarget();
  for (const [name, bytes] of (await recording).copies.at(-1)!) target.files.set(name, bytes);
  vi.spyOn(target, 'get').mockImplementation(async (name) => {
    if (fails(name)) throw new RingkeepError(code, `cannot read memory/${name}: a reason`);
    return target.files.get(name) ?? null;
  });
  return { target, repository: new Repository(target, null) };
}

/** Resolves with the restored state of the intact target, and with the names of its newest files. */
async function readIntact() {
  const { repository } = await open();
  const { backups, segments } = await readCatalog(repository);
  const newest = backups.at(-1)!;
  const rows = filesOf(newest).find(({ name }) => name.includes(newest.id) && name.endsWith('.rows'))!.name;
  const [latest, { periods }] = [await readRestoredKeys(repository, {}), await verify(repository)];
  return { latest, periods, rows, manifest: manifestName(newest.id), segment: segments.at(-1)!.name };
}

it.each(['UNAVAILABLE', 'PERMISSION_DENIED', 'INVALID_ARGUMENT'] as const)(
  'uses an older backup if a file of the newest fails with %s',
  async (code) => {
    const { latest, periods, rows, manifest } = await readIntact();
    for (const file of [rows, manifest]) {
      const { repository } = await open((name) => name === file, code);
      const problems = [{ file, problem: 'cannot be read (a reason)' }];
      expect(await verify(repository)).toMatchObject({ periods, problems });
      expect(await readRestoredKeys(repository, {})).toEqual(latest);
    }
  },
);

it('continues after an unreadable segment only in a salvage', async () => {
  const { latest, segment } = await readIntact();
  const { repository } = await open((name) => name === segment);
  await expect(readRestoredKeys(repository, {})).rejects.toThrow(`${segment} cannot be read`);
  expect((await readRestoredKeys(repository, {}, { isSalvage: true })).keys).toEqual(latest.keys);
});

it('blames no file for an outage of the target', async () => {
  const { rows } = await readIntact();
  let isDown = false;
  const down = await open((name) => (isDown ||= name === rows));
  await expect(verify(down.repository)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  let failures = 0;
  const back = await open((name) => name === rows && failures++ === 0);
  expect((await verify(back.repository)).problems).toEqual([]);
});

it('prunes around an unreadable backup, but gives up none that may only be unreadable for now', async () => {
  const { latest, rows } = await readIntact();
  const one = await open((name) => name === rows);
  expect((await prune(one.repository, { keep: KEEP })).warnings).toEqual([
    expect.stringContaining(`${rows} cannot be read`),
  ]);
  expect(await readRestoredKeys(one.repository, {})).toEqual(latest);
  const { backups } = await readCatalog((await open()).repository);
  const { target, repository } = await open((name) =>
    backups.slice(-2).some(({ id }) => name.startsWith(`data/${id}`)),
  );
  const { size } = target.files;
  await expect(prune(repository, { keep: KEEP })).rejects.toThrow(/cannot be read.*Nothing was removed/);
  expect(target.files.size).toBe(size);
});
