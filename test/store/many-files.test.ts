/** The descriptors, lists and samples of the real store do not grow with the number of its files. */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { DiskError } from '../../src/disk/disk.ts';
import {
  decodeChecked,
  encodeChecked,
  OpenFile,
  readChecked,
  type StoreDamage,
  StoreFiles,
} from '../../src/disk/tables/index.ts';
import type { LevelStoreOptions, Page, StoreView } from '../../src/node/store/index.ts';
import { ValueLog } from '../../src/node/store/values/index.ts';
import { call } from '../contract/callbacks.ts';
import { soon } from '../support/wait.ts';
import {
  ALL,
  expectRows,
  keyOf,
  NEVER_MS,
  RECORD_BYTES,
  span,
  ValueLogFixture,
} from './value-log-fixture.ts';

const QUIET = { collectPauseMs: NEVER_MS, checkIntervalMs: NEVER_MS, reclaimPauseMs: NEVER_MS };
const EDITS = { ...QUIET, checkedEditsMax: 8 };

/** Writes a table with small values for each index. The tables do not overlap, so LevelDB compacts none. */
async function addTables(fixture: ValueLogFixture, indexes: readonly number[]): Promise<void> {
  for (const index of indexes) {
    await fixture.put([1_000 + index], () => randomBytes(100));
    await fixture.sync();
  }
}

/** Returns a function that counts the tables and value files that are opened from now on, and not closed. */
function countOpenFiles(): () => number {
  const opens = [vi.spyOn(StoreFiles.prototype, 'open'), vi.spyOn(StoreFiles.prototype, 'create')];
  const closes = [vi.spyOn(OpenFile.prototype, 'close'), vi.spyOn(OpenFile.prototype, 'closeSync')];
  const count = (names: string[]): number => names.filter((name) => /\.(ldb|kept|values)$/.test(name)).length;
  return () =>
    count(
      opens.flatMap(({ mock }) =>
        mock.calls.filter((_, at) => mock.results[at]!.type === 'return').map(([name]) => name),
      ),
    ) - count(closes.flatMap(({ mock }) => (mock.contexts as OpenFile[]).map(({ name }) => name)));
}

function spoil(fixture: ValueLogFixture, pattern: RegExp): void {
  const path = fixture.paths('').findLast((each) => pattern.test(each))!;
  fs.writeFileSync(path, Buffer.alloc(20, 0xab), { flag: 'r+' });
}

/** Replaces all tables and value files under a view, and expects the view to be unchanged. */
async function replaceUnderView(fixture: ValueLogFixture, whileOpen: () => void): Promise<void> {
  const [tables, values] = [fixture.paths('.ldb'), new Map(fixture.model)];
  const view = await call<StoreView>((done) =>
    fixture.store.openView(done, { range: ALL, purpose: 'readView' }),
  );
  await call((done) => fixture.store.clear(keyOf(0), keyOf(9_999), done));
  fixture.model.clear();
  await soon(() => expect(fixture.store.stats().valueLogFiles).toBeLessThan(4));
  expect(tables.filter((path) => fs.existsSync(path)).length).toBeLessThan(tables.length / 2);
  expectRows(await call<Page>((done) => view.read(ALL, done)), values);
  whileOpen();
  view.close();
  await soon(() => expect(fixture.paths('.values').length).toBeLessThan(4));
}

describe('the open files', () => {
  const FEW: Partial<LevelStoreOptions> = {
    cachedFilesMax: 4,
    cacheBytes: 0,
    reclaimBytesMin: 0,
    checkIntervalMs: NEVER_MS,
  };

  it('stay within their limit during writes, reads, a start, and a view of replaced files', async () => {
    const openFiles = countOpenFiles();
    const fixture = await new ValueLogFixture().open(FEW);
    await addTables(fixture, span(0, 20));
    await fixture.put(span(0, 320));
    expect(openFiles()).toBeLessThanOrEqual(4);
    await fixture.open(FEW);
    expect(await fixture.expectIntact()).toEqual([]);
    expect(openFiles()).toBeLessThanOrEqual(8);
    await replaceUnderView(fixture, () => expect(openFiles()).toBeLessThanOrEqual(8));
    await fixture.close();
    expect([openFiles(), fixture.paths('.kept')]).toEqual([0, []]);
  });

  it('keep the replaced tables readable on a file system without hard links', async () => {
    vi.spyOn(StoreFiles.prototype, 'link').mockResolvedValue(false);
    const fixture = await new ValueLogFixture().open(FEW);
    await addTables(fixture, span(0, 10));
    await fixture.open(FEW);
    await addTables(fixture, span(10, 20));
    await replaceUnderView(fixture, () => expect(fixture.paths('.kept')).toEqual([]));
  });
});

describe('a long list of tables', () => {
  it('is written in full only after many changes, and at a clean close', async () => {
    const fixture = await new ValueLogFixture().open(EDITS);
    await addTables(fixture, span(0, 10));
    const replace = vi.spyOn(StoreFiles.prototype, 'replace');
    await addTables(fixture, span(10, 30));
    expect(replace.mock.calls.filter(([name]) => name === 'CHECKED')).toHaveLength(2);
    await fixture.close();
    expect(fixture.paths('EDITS')).toEqual([]);
    expect(decodeChecked(fs.readFileSync(join(fixture.folder, 'CHECKED'))).tables).toHaveLength(30);
  });

  it('replaces a damaged MANIFEST after a crash at any step, with every synced row', async () => {
    const fixture = await new ValueLogFixture().open(EDITS);
    await addTables(fixture, span(0, 10));
    const synced = new Map(fixture.model);
    const crashes = fixture.captureSteps();
    const counts: number[] = [];
    for (const index of span(10, 22)) {
      await addTables(fixture, [index]);
      while (counts.length < crashes.length) counts.push(index);
      synced.set(1_000 + index, fixture.model.get(1_000 + index)!);
    }
    vi.restoreAllMocks();
    for (const [at, crash] of crashes.entries()) {
      await crash();
      spoil(fixture, /MANIFEST/);
      await fixture.open(EDITS);
      const { rows } = await fixture.store.page({ ...ALL, to: keyOf(1_000 + counts[at]!) });
      expectRows({ rows }, new Map([...synced].slice(0, counts[at])));
      expect(fixture.store.checked.lost).toEqual([]);
    }
  });

  it('ignores the edits of an earlier list', async () => {
    const fixture = await new ValueLogFixture().open(EDITS);
    await addTables(fixture, span(0, 12));
    const path = fixture.paths('EDITS')[0]!;
    const edits = fs.readFileSync(path);
    await addTables(fixture, span(12, 14));
    await fixture.close();
    fs.writeFileSync(path, edits);
    spoil(fixture, /MANIFEST/);
    expect(await (await fixture.open(EDITS)).expectIntact()).toEqual([]);
  });

  it('is checked in the background, and rewritten from the MANIFEST if its edits are damaged', async () => {
    const damage: string[] = [];
    const onDamage = ({ file }: StoreDamage): number => damage.push(file);
    const fixture = await new ValueLogFixture().open({ ...EDITS, checkIntervalMs: 5, onDamage });
    await addTables(fixture, span(0, 12));
    spoil(fixture, /EDITS/);
    await soon(() => expect(damage).toEqual(['CHECKED-EDITS']));
    await fixture.open(EDITS);
    expect(fixture.store.checked.fileRepairs).toMatchObject([{ file: 'CHECKED-EDITS', lost: [] }]);
    expect(await fixture.expectIntact()).toEqual([]);
    expect((await fixture.open(EDITS)).store.checked.fileRepairs).toEqual([]);
  });

  it('continues with edits while the whole list does not fit on the disk', async () => {
    const fixture = await new ValueLogFixture().open(EDITS);
    await addTables(fixture, span(0, 10));
    const { replace } = StoreFiles.prototype;
    const full = new DiskError('ENOSPC', 'no space left on device');
    const spy = vi.spyOn(StoreFiles.prototype, 'replace').mockImplementation(function (
      this: StoreFiles,
      name,
      contents,
    ) {
      return name === 'CHECKED' ? Promise.reject(full) : replace.call(this, name, contents);
    });
    await addTables(fixture, span(10, 30));
    expect(spy.mock.calls.map(([name]) => name)).toContain('CHECKED');
    expect((await readChecked(new StoreFiles(fixture.folder))).tables).toHaveLength(30);
  });

  it('keeps its lost ranges if its edits are damaged', async () => {
    const fixture = await new ValueLogFixture().open(EDITS);
    await addTables(fixture, span(0, 12));
    await fixture.close();
    const path = join(fixture.folder, 'CHECKED');
    const lost = [{ from: keyOf(1), to: keyOf(2) }];
    fs.writeFileSync(path, await encodeChecked({ ...decodeChecked(fs.readFileSync(path)), lost }));
    fs.writeFileSync(`${path}-EDITS`, 'damaged');
    expect((await fixture.open(EDITS)).store.checked.lost).toEqual(lost);
  });

  it('is read from the golden sample', async () => {
    const fixture = new ValueLogFixture();
    const golden = fixture.restoreGolden('edited-list.json');
    spoil(fixture, /MANIFEST/);
    await fixture.open(EDITS);
    await golden.expectRows();
  });
});

it('keeps fewer samples of a value log with many files, and still knows its size', async () => {
  const options = { startValueBytes: 1, valueFileBytesMin: 256 * 1024, valueFileBytesMax: 256 * 1024 };
  const fixture = await new ValueLogFixture().open(options);
  const add = vi.spyOn(ValueLog.prototype, 'add');
  const files = () => (add.mock.contexts.at(-1) as ValueLog).set.files;
  const samples = (): number => files().reduce((sum, file) => sum + file.samples.live.size, 0);
  await fixture.put(span(0, 1_280));
  await soon(() => expect(files().filter((file) => !file.samples.isStored)).toHaveLength(1));
  expect(samples()).toBe(20 * 64);
  await fixture.open({ ...options, valueSamplesMax: 20 * 8 });
  expect(samples()).toBeLessThanOrEqual(20 * 9);
  expect((await fixture.store.sizeOf(keyOf(0), keyOf(9_999))) / (1_280 * RECORD_BYTES)).toBeCloseTo(1, 1);
});
