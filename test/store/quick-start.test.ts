/** A start of the real store trusts its older files, and their damage is still found before anything wrong is read. */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { OpenFile, type StoreDamage } from '../../src/disk/tables/index.ts';
import type { LevelStoreOptions } from '../../src/node/store/index.ts';
import { ValueLog } from '../../src/node/store/values/index.ts';
import { soon } from '../support/wait.ts';
import { ALL, keyOf, NEVER_MS, span, ValueLogFixture } from './value-log-fixture.ts';

const KIB = 1024;
const SMALL_KEYS = span(1_000, 13_000);
const LARGE_KEYS = span(0, 320);
/** Every file counts as old, and only the calls of a test read the store. */
const QUICK = {
  startTableBytes: 0,
  startValueBytes: 1,
  indexPauseMs: 2,
  checkIntervalMs: NEVER_MS,
  collectPauseMs: NEVER_MS,
};

/** Returns a closed store with 6 MB of tables and 20 value files, which a start trusts. */
async function filled(): Promise<ValueLogFixture> {
  const fixture = await new ValueLogFixture().open({ ...QUICK, collectPauseMs: 1 });
  await fixture.put(SMALL_KEYS, () => randomBytes(500));
  await fixture.sync();
  const add = vi.spyOn(ValueLog.prototype, 'add');
  await fixture.put(LARGE_KEYS);
  const log = add.mock.contexts[0] as ValueLog;
  vi.restoreAllMocks();
  await soon(() => expect(log.set.files.filter(({ samples }) => !samples.isStored)).toHaveLength(1));
  await fixture.sync();
  await soon(() => expect(fixture.paths('.index')).toHaveLength(fixture.paths('.ldb').length));
  await fixture.close();
  return fixture;
}

/** Returns the bytes that are read from files while a task runs. */
async function bytesReadBy(task: () => unknown): Promise<number> {
  const spies = [vi.spyOn(OpenFile.prototype, 'read'), vi.spyOn(OpenFile.prototype, 'readSync')];
  await task();
  const lengths = spies.flatMap((spy) => spy.mock.calls.map(([into]) => into.length));
  vi.restoreAllMocks();
  return lengths.reduce((sum, length) => sum + length, 0);
}

function flip(path: string, at: number): void {
  const contents = fs.readFileSync(path);
  contents[at < 0 ? contents.length + at : at]! ^= 4;
  fs.writeFileSync(path, contents, { flag: 'r+' });
}

/** Opens the store, and returns the damage that it reports from then on. */
async function watch(fixture: ValueLogFixture, options: Partial<LevelStoreOptions> = {}): Promise<string[]> {
  const files: string[] = [];
  await fixture.open({ ...QUICK, onDamage: ({ file }: StoreDamage) => files.push(file), ...options });
  return files;
}

describe('a store with many files', () => {
  it('starts without reading the older ones, and knows their size and contents', async () => {
    const fixture = await filled();
    expect(await bytesReadBy(() => fixture.open(QUICK))).toBeLessThan(200 * KIB);
    const valueBytes = await fixture.store.sizeOf(keyOf(0), keyOf(1_000));
    expect(valueBytes / (LARGE_KEYS.length * 4 * KIB)).toBeCloseTo(1, 1);
    expect(await fixture.expectIntact()).toEqual([]);
    const { rows } = await fixture.store.page({
      ...ALL,
      from: keyOf(2_000),
      to: keyOf(9_000),
      reverse: true,
    });
    expect(rows.map(({ key }) => `${key}`)).toEqual(
      span(2_000, 9_000)
        .map((index) => `${keyOf(index)}`)
        .reverse(),
    );
  });

  it('is read from the golden sample, without a verification of its older files', async () => {
    const fixture = new ValueLogFixture();
    const golden = fixture.restoreGolden('indexed-store.json');
    const read = vi.spyOn(OpenFile.prototype, 'read');
    await fixture.open({ ...QUICK, repairsDamage: false });
    const names = read.mock.contexts.map((file) => (file as OpenFile).name);
    expect(names.filter((name) => name.endsWith('.values'))).toEqual(['000002.values']);
    expect(fixture.paths('.index')).toHaveLength(1);
    await golden.expectRows();
  });

  it('writes no index file into the disk reserve', async () => {
    const fixture = await filled();
    for (const path of fixture.paths('.index')) fs.rmSync(path);
    const diskSpace = vi.fn(() => ({ freeBytes: 1e9 - 1, reserveBytes: 1e9 }));
    await fixture.open({ ...QUICK, diskSpace, reclaimPauseMs: NEVER_MS });
    await soon(() => expect(diskSpace.mock.calls.length).toBeGreaterThan(40));
    expect([fixture.paths('.index'), await fixture.expectIntact()]).toEqual([[], []]);
  });

  it('reads under 16 KiB for a get that finds nothing in the caches', async () => {
    const fixture = await (await filled()).open({ ...QUICK, cacheBytes: 0, indexCacheBytes: 0 });
    for (const index of [1_000, 7_000, 12_999])
      expect(await bytesReadBy(() => fixture.get(index))).toBeLessThan(16 * KIB);
  });

  it('collects the garbage of value files that it has not read, and removes the indexes of replaced tables', async () => {
    const fixture = await (await filled()).open({ ...QUICK, collectPauseMs: 1, reclaimPauseMs: 2 });
    const [index] = fixture.paths('.index');
    await fixture.delete([...LARGE_KEYS, ...SMALL_KEYS]);
    await soon(() => expect(fixture.diskBytes()).toBeLessThan(200 * KIB));
    await soon(() => expect(fs.existsSync(index!)).toBe(false));
  });

  it('verifies a table whose index file is gone, and removes an index file without a table', async () => {
    const fixture = await filled();
    const [index] = fixture.paths('.index');
    const stray = join(fixture.folder, '999999.0123abcd.index');
    fs.renameSync(index!, stray);
    expect(await bytesReadBy(() => fixture.open(QUICK))).toBeGreaterThan(6_000_000);
    expect([fs.existsSync(stray), await fixture.expectIntact()]).toEqual([false, []]);
  });
});

describe('damage that a start has not seen', () => {
  const CASES = [
    ['a data block', '.ldb', 3_000_000, true],
    ['a value', '.values', 100, true],
    ['the header of an index', '.index', 5, false],
    ['a piece of an index', '.index', 9_000, false],
    ['the root of an index', '.index', -20, false],
  ] as const;

  it.each(CASES)('in %s fails its reads, and the next start repairs it', async (_, suffix, at, losesRows) => {
    const fixture = await filled();
    flip(fixture.paths(suffix)[0]!, at);
    const reported = await watch(fixture);
    expect(fixture.store.checked.fileRepairs).toEqual([]);
    await expect(fixture.store.page(ALL)).rejects.toMatchObject({ code: 'EIO' });
    expect(reported).toEqual([expect.stringContaining(suffix)]);
    await fixture.open(QUICK);
    expect((await fixture.expectIntact()).length > 0).toBe(losesRows);
  });

  it.each(CASES)('in %s is found in the background', async (_, suffix, at) => {
    const fixture = await filled();
    flip(fixture.paths(suffix)[0]!, at);
    const reported = await watch(fixture, { checkIntervalMs: 200, checkBytesPerSecond: 1e12 });
    await soon(() => expect(reported).toEqual([expect.stringContaining(suffix)]));
  });

  it('is not adopted from a compaction', async () => {
    const fixture = await filled();
    flip(fixture.paths('.ldb')[0]!, 3_000_000);
    const reported = await watch(fixture, { reclaimPauseMs: NEVER_MS, reclaimBytesMin: 0 });
    fixture.store.clear(keyOf(1_000), keyOf(1_100), () => {});
    await soon(() => expect(reported).toEqual([expect.stringContaining('.ldb')]));
    for (const index of span(1_000, 1_100)) fixture.model.delete(index);
    await fixture.open(QUICK);
    await fixture.delete(span(1_000, 1_100));
    expect((await fixture.expectIntact()).length).toBeGreaterThan(0);
  });

  it('is repaired at once if the start itself needs the damaged block', async () => {
    const fixture = await filled();
    flip(fixture.paths('.index').at(-1)!, -20);
    expect(await watch(fixture)).toEqual([]);
    expect(await fixture.expectIntact()).toEqual([]);
  });

  it('is found by the start after two early crashes, which it may have caused', async () => {
    const fixture = await filled();
    flip(fixture.paths('.ldb')[0]!, 3_000_000);
    const repairs: number[] = [];
    for (const _ of span(0, 3)) {
      await fixture.open(QUICK);
      repairs.push(fixture.store.checked.fileRepairs.length);
      await fixture.capture()();
    }
    expect(repairs).toEqual([0, 0, 1]);
  });
});
