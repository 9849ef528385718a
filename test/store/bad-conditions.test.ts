/** A store that starts without verifying its files meets files of the wrong length, a slow disk, and a lack of descriptors. */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { describe, expect, it, vi } from 'vitest';
import { DiskError } from '../../src/disk/disk.ts';
import { OpenFile, type StoreDamage, StoreFiles } from '../../src/disk/tables/index.ts';
import { StoreReader } from '../../src/node/store/reader.ts';
import { Table } from '../../src/node/store/table.ts';
import { ValueLog } from '../../src/node/store/values/index.ts';
import { soon } from '../support/wait.ts';
import { ALL, FILE_BYTES, NEVER_MS, span, ValueLogFixture } from './value-log-fixture.ts';

const KIB = 1024;
const EMFILE = new DiskError('EOTHER', 'EMFILE: too many open files');
const BRIEFLY = { timeout: 10_000 };
/** Every file counts as old, and only the calls of a test read the store. */
const QUICK = {
  startTableBytes: 0,
  startValueBytes: 1,
  indexPauseMs: 2,
  checkIntervalMs: NEVER_MS,
  collectPauseMs: NEVER_MS,
  reclaimPauseMs: NEVER_MS,
};
const FEW_FILES = { ...QUICK, cachedFilesMax: 4, cacheBytes: 0 };
/** Each of these keys has a table of its own. */
const SMALL_KEYS = span(1_000, 1_032);
const LARGE_KEYS = span(0, 320);

/** Returns a closed store with over 30 tables and 20 value files, which a start trusts. */
async function filled(): Promise<ValueLogFixture> {
  const fixture = await new ValueLogFixture().open({ ...QUICK, collectPauseMs: 1 });
  for (const index of SMALL_KEYS) {
    await fixture.put([index], () => randomBytes(100));
    await fixture.sync();
  }
  const add = vi.spyOn(ValueLog.prototype, 'add');
  await fixture.put(LARGE_KEYS);
  const log = add.mock.contexts[0] as ValueLog;
  add.mockRestore();
  await soon(() => expect(log.set.files.filter(({ samples }) => !samples.isStored)).toHaveLength(1));
  await fixture.sync();
  await soon(() => expect(fixture.paths('.index')).toHaveLength(fixture.paths('.ldb').length));
  await fixture.close();
  return fixture;
}

/** Counts the matching files that are opened for reading from now on, and the most that are open at a time. */
function watchOpenFiles(pattern: RegExp): { opens: number; peak: number } {
  const counts = { opens: 0, peak: 0 };
  const files = new Set<OpenFile>();
  const { open } = StoreFiles.prototype;
  vi.spyOn(StoreFiles.prototype, 'open').mockImplementation(function (this: StoreFiles, name, shownName) {
    const file = open.call(this, name, shownName);
    if (!pattern.test(name)) return file;
    counts.opens++;
    counts.peak = Math.max(counts.peak, files.add(file).size);
    return file;
  });
  for (const method of ['close', 'closeSync'] as const) {
    const close = OpenFile.prototype[method];
    vi.spyOn(OpenFile.prototype, method).mockImplementation(function (this: OpenFile) {
      files.delete(this);
      close.call(this);
    });
  }
  return counts;
}

/** Makes synchronous reads as slow as those of a busy disk, so that the store moves its reads to threads. */
function slowDownReads(): void {
  const { readSync } = OpenFile.prototype;
  const cell = new Int32Array(new SharedArrayBuffer(4));
  vi.spyOn(OpenFile.prototype, 'readSync').mockImplementation(function (this: OpenFile, into, offset) {
    Atomics.wait(cell, 0, 0, 30);
    return readSync.call(this, into, offset);
  });
}

async function expectConcurrentGets(fixture: ValueLogFixture, indexes: readonly number[]): Promise<void> {
  const values = await Promise.all(indexes.map((index) => fixture.get(index)));
  expect(indexes.filter((index, at) => !fixture.model.get(index)!.equals(values[at]!))).toEqual([]);
}

it.each([
  ['a table is longer', '.ldb', 100],
  ['a table is shorter', '.ldb', -100],
  ['a value file is shorter', '.values', -100],
  ['an index file is longer', '.index', 100],
  ['an index file is shorter', '.index', -10],
])('a store opens and serves nothing wrong if %s than it was written', async (_, suffix, change) => {
  const fixture = await filled();
  const path = fixture.paths(suffix)[3]!;
  fs.truncateSync(path, fs.statSync(path).size + change);
  await fixture.open(QUICK);
  // Damage that the start has not seen may fail a read. The next start must then repair it.
  await fixture.store.page(ALL).catch(async (error: unknown) => {
    expect(error).toMatchObject({ code: 'EIO' });
    await fixture.open(QUICK);
  });
  const lost = await fixture.expectIntact();
  expect(lost.length).toBeLessThanOrEqual(suffix === '.index' ? 0 : 1);
});

it('a repair keeps to the limit on open files', async () => {
  const fixture = await filled();
  const path = fixture.paths('.values')[3]!;
  fs.truncateSync(path, fs.statSync(path).size - 100);
  const files = watchOpenFiles(/\.(ldb|kept|values|index)$/);
  await fixture.open(FEW_FILES);
  expect(fixture.store.checked.fileRepairs).not.toEqual([]);
  expect(files.peak).toBeLessThanOrEqual(16);
  expect(await fixture.expectIntact()).toHaveLength(1);
});

it('concurrent gets on a slow disk keep to the limit on open files', async () => {
  const fixture = await (await filled()).open(FEW_FILES);
  const files = watchOpenFiles(/\.(ldb|kept|values|index)$/);
  slowDownReads();
  await expectConcurrentGets(fixture, SMALL_KEYS);
  expect(files.peak).toBeLessThanOrEqual(16);
});

it('concurrent gets on a slow disk share the loads of an index and a block', async () => {
  const fixture = await (await filled()).open(QUICK);
  slowDownReads();
  // These use up the budget for synchronous reads.
  await expectConcurrentGets(fixture, SMALL_KEYS.slice(0, 2));
  const read = vi.spyOn(OpenFile.prototype, 'read');
  await expectConcurrentGets(
    fixture,
    span(0, 500).map(() => SMALL_KEYS[10]!),
  );
  const names = read.mock.contexts.map((file) => (file as OpenFile).name);
  const loads = names.filter((name) => /\.(ldb|index)$/.test(name)).length;
  expect(loads).toBeGreaterThan(0);
  // Up to three tables span the key. Each has a header, a root, a piece and a block.
  expect(loads).toBeLessThanOrEqual(12);
});

describe('after the process has been out of file descriptors for a moment', () => {
  it('no damage is recorded, and every row is there', async () => {
    const damage: StoreDamage[] = [];
    const onDamage = (found: StoreDamage): number => damage.push(found);
    const fixture = await (await filled()).open({ ...FEW_FILES, checkIntervalMs: 2, onDamage });
    const open = vi.spyOn(StoreFiles.prototype, 'open').mockImplementation(() => {
      throw EMFILE;
    });
    await expect(fixture.get(SMALL_KEYS[10]!)).rejects.toMatchObject({ code: 'EOTHER' });
    await expect(fixture.store.page(ALL)).rejects.toMatchObject({ code: 'EOTHER' });
    // The background check meets the error too.
    open.mockClear();
    await soon(() => expect(open).toHaveBeenCalled(), BRIEFLY);
    open.mockRestore();
    await fixture.put(span(0, 32));
    await fixture.sync();
    expect(await fixture.expectIntact()).toEqual([]);
    await fixture.open(FEW_FILES);
    expect([damage, fixture.store.checked.fileRepairs, await fixture.expectIntact()]).toEqual([[], [], []]);
  });

  it('the tables still lose their deleted rows', async () => {
    const fixture = await new ValueLogFixture().open();
    await fixture.put(span(0, 4_000), () => randomBytes(500));
    await fixture.delete(span(0, 4_000));
    await fixture.close();
    const sample = vi.spyOn(Table.prototype, 'sample').mockRejectedValueOnce(EMFILE);
    await fixture.open({ reclaimPauseMs: 2 });
    await soon(() => expect(sample).toHaveBeenCalled(), BRIEFLY);
    const tableBytes = (): number =>
      fixture
        .paths('.ldb')
        .reduce((sum, path) => sum + (fs.statSync(path, { throwIfNoEntry: false })?.size ?? 0), 0);
    await soon(() => expect(tableBytes()).toBeLessThan(128 * KIB), BRIEFLY);
  });

  it('the value log still loses the values that were deleted before the start', async () => {
    const options = { reclaimPauseMs: NEVER_MS };
    const fixture = await new ValueLogFixture().open({ ...options, collectPauseMs: NEVER_MS });
    await fixture.put(span(0, 256));
    await fixture.delete(span(0, 256));
    await fixture.open(options);
    // The collector's first step waits for a timer, so the first lookup is its own.
    const getStored = vi.spyOn(StoreReader.prototype, 'getStored').mockImplementationOnce(() => {
      throw EMFILE;
    });
    await soon(() => expect(getStored).toHaveBeenCalled(), BRIEFLY);
    await soon(() => expect(fixture.diskBytes()).toBeLessThanOrEqual(3 * FILE_BYTES), BRIEFLY);
  });
});
