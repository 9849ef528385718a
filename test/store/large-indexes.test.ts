/** The real store keeps the indexes of its tables small in memory, whatever its keys and values are (G9). */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { basename } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { KEY_BYTES_MAX } from '../../src/common/limits.ts';
import { DiskError } from '../../src/disk/disk.ts';
import {
  BlockReader,
  blockAt,
  CHECKED_NAME,
  DEFAULT_BLOCK_BYTES,
  emptyList,
  encodeChecked,
  encodeIndex,
  openAndCheckTable,
  readChecked,
  readManifest,
  StoreDamage,
  StoreFiles,
  type TableLayout,
  TRAILER_BYTES,
} from '../../src/disk/tables/index.ts';
import { type LevelStoreOptions, TableIndex } from '../../src/node/store/index.ts';
import { LevelWriter } from '../../src/node/store/level-writer.ts';
import { call } from '../contract/callbacks.ts';
import { soon } from '../support/wait.ts';
import { ALL, NEVER_MS, span, ValueLogFixture } from './value-log-fixture.ts';

const KIB = 1024;
/** All limits on indexes are a 64th of the usual ones. */
const SMALL = {
  tableIndexBytes: 16 * KIB,
  tableBytesMax: 1024 * KIB,
  indexPauseMs: 2,
  checkIntervalMs: NEVER_MS,
  reclaimPauseMs: NEVER_MS,
};
/** With these options, no index counts as too large. */
const UNLIMITED = { ...SMALL, tableIndexBytes: 1e12 };

type KeyOf = (index: number) => Buffer;
const digits = (index: number): string => `${index}`.padStart(6, '0');
const prefixed: KeyOf = (index) => Buffer.from(digits(index).padStart(KEY_BYTES_MAX, 'folder/'));
const suffixed: KeyOf = (index) => Buffer.from(digits(index).padEnd(1_000, 'folder/'));
const short: KeyOf = (index) => Buffer.from(`user:${digits(index)}`);
const textOf = (index: number, bytes = 8): Buffer => Buffer.from(digits(index).padEnd(bytes));

async function flush(
  fixture: ValueLogFixture,
  indexes: number[],
  keyOf: KeyOf,
  value = textOf,
): Promise<void> {
  const rows = indexes.map((index) => ({ key: keyOf(index), value: value(index) }));
  await call((done) => fixture.store.write(rows, done));
  await fixture.sync();
}

/** Resolves with the layouts of the store's tables, the oldest first. */
async function layoutsOf({ folder }: ValueLogFixture): Promise<TableLayout[]> {
  const files = new StoreFiles(folder);
  const tables = (await readChecked(files)).tables.toSorted((a, b) => a.number - b.number);
  return Promise.all(tables.map((table) => openAndCheckTable(files, table)));
}

function blockBytesOf({ largeIndex }: TableLayout): number {
  return largeIndex!.contentBytes / largeIndex!.blocks;
}

async function indexBytesOf(fixture: ValueLogFixture): Promise<number> {
  return (await layoutsOf(fixture)).reduce((sum, { largeIndex }) => sum + (largeIndex?.bytes ?? 0), 0);
}

/** Expects gets, and pages in both directions that begin and end inside blocks, to find the rows from 0 to `count`. */
async function expectRows(
  { store }: ValueLogFixture,
  count: number,
  keyOf: KeyOf,
  value = textOf,
): Promise<void> {
  expect(span(0, count).filter((index) => !value(index).equals(store.getSync(keyOf(index))!))).toEqual([]);
  expect(store.getSync(keyOf(count))).toBeUndefined();
  for (const [from, to] of [
    [0, count],
    [16, 17],
    [17, 32],
    [33, count - 7],
    [40, 40],
  ] as const)
    for (const reverse of [false, true]) {
      const { rows } = await store.page({ ...ALL, from: keyOf(from), to: keyOf(to), reverse });
      const expected = span(from, to).map((index) => `${value(index)}`);
      expect(rows.map((row) => `${row.value}`)).toEqual(reverse ? expected.reverse() : expected);
    }
}

function flipFirstByte(path: string): void {
  const bytes = fs.readFileSync(path);
  bytes[0]! ^= 1;
  fs.writeFileSync(path, bytes);
}

describe('the sizes of new tables', () => {
  it.each([
    ['keys with a shared prefix', prefixed, 8],
    ['keys and values that compress well', suffixed, 900],
  ] as const)('shrink the indexes of %s, also after a restart', async (_, keyOf, valueBytes) => {
    const value = (index: number): Buffer => textOf(index, valueBytes);
    const fixture = await new ValueLogFixture().open(SMALL);
    await flush(fixture, span(0, 1_500), keyOf, value);
    await flush(fixture, span(1_500, 3_000), keyOf, value);
    const [first, second] = await layoutsOf(fixture);
    expect(second!.largeIndex!.bytes).toBeLessThan(first!.largeIndex!.bytes / 3);
    await expectRows(fixture, 3_000, keyOf, value);
    await fixture.open(SMALL);
    await flush(fixture, span(3_000, 4_500), keyOf, value);
    expect(blockBytesOf((await layoutsOf(fixture)).at(-1)!)).toBeGreaterThan(3 * DEFAULT_BLOCK_BYTES);
    await expectRows(fixture, 4_500, keyOf, value);
  });

  it('change without a sync, because a snapshot is received without one', async () => {
    const reopen = vi.spyOn(LevelWriter.prototype, 'reopen');
    const fixture = await new ValueLogFixture().open({ ...SMALL, writeBufferBytes: 256 * KIB, refreshMs: 1 });
    let count = 0;
    for (; count < 20_000 && reopen.mock.calls.length === 0; count += 50) {
      const rows = span(count, count + 50).map((index) => ({ key: prefixed(index), value: textOf(index) }));
      await call((done) => fixture.store.write(rows, done));
    }
    expect(reopen).toHaveBeenCalled();
    await expectRows(fixture, count, prefixed);
  });

  it('stay the defaults for ordinary rows with a few long keys among them', async () => {
    const reopen = vi.spyOn(LevelWriter.prototype, 'reopen');
    const fixture = await new ValueLogFixture().open(SMALL);
    await flush(fixture, span(0, 20_000), short, () => randomBytes(100));
    await flush(fixture, span(0, 50), prefixed);
    expect((await layoutsOf(fixture)).map(({ largeIndex }) => largeIndex !== undefined)).toEqual([
      false,
      true,
    ]);
    expect(reopen).not.toHaveBeenCalled();
  });

  it('return to the defaults once the long keys are gone', async () => {
    const fixture = await new ValueLogFixture().open({ ...SMALL, reclaimBytesMin: 0, clearPauseMs: 0 });
    await flush(fixture, span(0, 1_000), prefixed);
    await call((done) => fixture.store.clear(prefixed(0), prefixed(1_000), done));
    await fixture.sync();
    await flush(fixture, span(0, 2_000), short, () => randomBytes(100));
    const { blocks } = (await layoutsOf(fixture)).at(-1)!;
    expect(blocks[0]!.bytes).toBeLessThan(2 * DEFAULT_BLOCK_BYTES);
  });
});

describe("the store's own indexes", () => {
  it('move to files by their size, however small their tables are', async () => {
    const fixture = await new ValueLogFixture().open(SMALL);
    await flush(fixture, span(0, 100), prefixed);
    await soon(() => expect(fixture.paths('.index')).toHaveLength(1));
    const index = fs.readFileSync(fixture.paths('.index')[0]!);
    // Every get reads the root, whose size is in the header.
    expect(index.readUInt32LE(8)).toBeLessThan(index.length / 10);
    await expectRows(fixture, 100, prefixed);
  });

  it('have pieces that can be read without a thread', async () => {
    const fixture = await new ValueLogFixture().open(UNLIMITED);
    await flush(fixture, span(0, 100), prefixed);
    const { bytes } = encodeIndex((await layoutsOf(fixture))[0]!);
    const root = new BlockReader(bytes.subarray(bytes.readUInt32LE(4), -TRAILER_BYTES));
    expect(Math.max(...span(0, root.restarts).map((at) => blockAt(root, at).bytes))).toBeLessThan(64 * KIB);
  });

  it('have a name that the previous release deletes if it would build other pieces, and are trusted under it', async () => {
    const options = { ...UNLIMITED, startTableBytes: 0 };
    const fixture = await new ValueLogFixture().open(options);
    await flush(fixture, span(0, 100), prefixed);
    await flush(fixture, span(0, 20_000), short);
    await soon(() => expect(fixture.paths('.index')).toHaveLength(2));
    const [long, usual] = fixture.paths('.ldb').map((path) => basename(path, '.ldb'));
    const names = fixture.paths('.index').map((path) => basename(path));
    expect(names.map((name) => /^(\d+)\.[\da-f]{8}\.index$/.exec(name)?.[1])).toEqual([`0${long}`, usual]);
    const store = vi.spyOn(TableIndex.prototype, 'store');
    await fixture.open(options);
    expect(store).not.toHaveBeenCalled();
    await expectRows(fixture, 100, prefixed);
  });

  it.each([
    ['is known to be full', 1e9 - 1],
    ['turns out to be full', 1e12],
  ])('stay in the files of the previous release if the disk %s', async (_, freeBytes) => {
    const fixture = new ValueLogFixture();
    const golden = fixture.restoreGolden('short-pieces.json');
    const before = fixture.paths('.index');
    expect(before).toHaveLength(1);
    vi.spyOn(StoreFiles.prototype, 'add').mockRejectedValue(new DiskError('ENOSPC', 'the disk is full'));
    const diskSpace = () => ({ freeBytes, reserveBytes: 1e9 });
    await fixture.open({ tableIndexBytes: 8 * KIB, startTableBytes: 0, repairsDamage: false, diskSpace });
    expect(fixture.paths('.index')).toEqual(before);
    await golden.expectRows();
  });

  it('and the bounds of their tables keep no larger buffer in memory', async () => {
    const fixture = await new ValueLogFixture().open();
    await flush(fixture, span(0, 3), short);
    const files = new StoreFiles(fixture.folder);
    const { tables } = await readManifest(files, emptyList((await readChecked(files)).manifest));
    const kept = [tables[0]!.smallest, tables[0]!.largest, encodeIndex((await layoutsOf(fixture))[0]!).bytes];
    expect(kept.map(({ buffer }) => buffer.byteLength)).toEqual(kept.map(({ length }) => length));
  });

  it('stay in their files when a start on a full disk verifies everything', async () => {
    const fixture = await new ValueLogFixture().open(SMALL);
    await flush(fixture, span(0, 100), prefixed);
    await soon(() => expect(fixture.paths('.index')).toHaveLength(1));
    await fixture.open({
      ...SMALL,
      verifiesAll: true,
      diskSpace: () => ({ freeBytes: 1e9 - 1, reserveBytes: 1e9 }),
    });
    expect(fixture.paths('.index')).toHaveLength(1);
    await expectRows(fixture, 100, prefixed);
  });

  it('count as memory of a view that keeps their replaced tables', async () => {
    const fixture = await new ValueLogFixture().open({ ...UNLIMITED, reclaimBytesMin: 0, clearPauseMs: 0 });
    await flush(fixture, span(0, 200), prefixed);
    await call((done) => fixture.store.openView(done, { range: ALL, purpose: 'readView' }));
    await call((done) => fixture.store.clear(prefixed(0), prefixed(200), done));
    await fixture.sync();
    expect(fixture.store.stats().viewMemoryBytes).toBeGreaterThan(200 * KEY_BYTES_MAX);
  });

  it('are read from the golden sample, with the measurements of their table', async () => {
    const fixture = new ValueLogFixture();
    const golden = fixture.restoreGolden('large-index.json');
    const { tables } = await readChecked(new StoreFiles(fixture.folder));
    expect(tables.map(({ largeIndex }) => largeIndex)).toEqual(
      (await layoutsOf(fixture)).map(({ largeIndex }) => largeIndex),
    );
    expect(tables[0]!.largeIndex!.bytes).toBeGreaterThan(16 * KIB);
    const check = vi.spyOn(TableIndex.prototype, 'check');
    await fixture.open({ startTableBytes: 0, repairsDamage: false, checkIntervalMs: 1 });
    await soon(() => expect(check.mock.settledResults[0]?.type).toBe('fulfilled'));
    expect(fixture.paths('.index')).toHaveLength(1);
    await golden.expectRows();
  });
});

describe('tables with oversized indexes', () => {
  const COUNT = 400;
  const newest = (index: number): Buffer => textOf(index, index < 2 ? 11 : index < 300 ? 10 : 8);

  /** Returns a closed store with versions in two deeper levels, and in two tables of level 0, of which the newer is small. */
  async function filled(): Promise<ValueLogFixture> {
    const fixture = await new ValueLogFixture().open({ ...UNLIMITED, startTableBytes: 0 });
    for (const [count, valueBytes] of [
      [COUNT, 8],
      [300, 9],
      [300, 10],
      [2, 11],
    ] as const)
      await flush(fixture, span(0, count), prefixed, (index) => textOf(index, valueBytes));
    await soon(() => expect(fixture.paths('.index')).toHaveLength(4));
    await fixture.close();
    expect(await indexBytesOf(fixture)).toBeGreaterThan(1_000 * KEY_BYTES_MAX);
    return fixture;
  }

  async function expectRewritten(
    fixture: ValueLogFixture,
    options: Partial<LevelStoreOptions> = {},
  ): Promise<void> {
    await fixture.open({ ...SMALL, ...options });
    expect(fixture.store.checked.lost).toEqual([]);
    expect(await indexBytesOf(fixture)).toBeLessThan(3 * 2.5 * SMALL.tableIndexBytes);
    expect(fixture.paths('.ldb')).toHaveLength(4);
    await expectRows(fixture, COUNT, prefixed, newest);
  }

  it('are rewritten at the start, and LevelDB can compact the result', async () => {
    const fixture = await filled();
    await expectRewritten(fixture, { reclaimBytesMin: 0, repairsDamage: false });
    const before = fixture.paths('.ldb');
    await flush(fixture, [COUNT], prefixed);
    await call((done) => fixture.store.clear(prefixed(COUNT - 1), prefixed(COUNT + 1), done));
    await soon(() => expect(fixture.paths('.ldb')).not.toContain(before[0]));
    await expectRows(fixture, COUNT - 1, prefixed, newest);
  });

  it('are found by the size of their index files if the list of tables has no measurements', async () => {
    const fixture = await filled();
    const files = new StoreFiles(fixture.folder);
    const list = await readChecked(files);
    const tables = list.tables.map(({ largeIndex: _, ...table }) => table);
    await files.replace(CHECKED_NAME, await encodeChecked({ ...list, tables }));
    await expectRewritten(fixture);
  });

  it('lose nothing in a crash at any step of the rewrite', async () => {
    const fixture = await filled();
    const crashes = fixture.captureSteps();
    await fixture.open(SMALL);
    vi.restoreAllMocks();
    expect(crashes.length).toBeGreaterThan(6);
    for (const crash of crashes) {
      await crash();
      await expectRewritten(fixture);
    }
  });

  it('lose only the damaged block of a newer table of level 0, which has to be copied', async () => {
    const fixture = await filled();
    flipFirstByte(fixture.paths('.ldb').at(-1)!);
    await fixture.open(SMALL);
    expect(fixture.store.checked.lost.map(({ from }) => prefixed(0).equals(from))).toEqual([true]);
    expect(span(2, COUNT).filter((at) => !newest(at).equals(fixture.store.getSync(prefixed(at))!))).toEqual(
      [],
    );
  });

  it('lose only a block that is damaged during the rewrite, after another start', async () => {
    const fixture = await filled();
    const newestTable = fixture.paths('.ldb').at(-1)!;
    const { replace } = StoreFiles.prototype;
    let isDamaged = false;
    vi.spyOn(StoreFiles.prototype, 'replace').mockImplementation(function (this: StoreFiles, ...given) {
      if (!isDamaged && given[0].endsWith('.ldb')) {
        flipFirstByte(newestTable);
        isDamaged = true;
      }
      return replace.apply(this, given);
    });
    const error: unknown = await fixture.open(SMALL).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ code: 'EIO' });
    expect(error).not.toBeInstanceOf(StoreDamage);
    await fixture.open(SMALL);
    expect(fixture.store.checked.lost).toHaveLength(1);
    expect(span(2, COUNT).filter((at) => !newest(at).equals(fixture.store.getSync(prefixed(at))!))).toEqual(
      [],
    );
  });

  it('get small indexes also if LevelDB has shortened the keys in theirs', async () => {
    // LevelDB shortens a key if the first byte that differs from the next key does so by more than one.
    const keyOf: KeyOf = (index) => {
      const key = Buffer.alloc(KEY_BYTES_MAX, 'folder/');
      key.set([2 * (index >> 6), 2 * (index & 63)], 100);
      return key;
    };
    const options = { ...SMALL, tableIndexBytes: 4 * KIB };
    const fixture = await new ValueLogFixture().open({ ...UNLIMITED, writeBufferBytes: 32 * KIB * KIB });
    await flush(fixture, span(0, 3_000), keyOf);
    expect(await indexBytesOf(fixture)).toBeGreaterThan(32 * options.tableIndexBytes);
    await fixture.open(options);
    expect(await indexBytesOf(fixture)).toBeLessThan(2 * options.tableIndexBytes + 2 * KEY_BYTES_MAX);
    await expectRows(fixture, 3_000, keyOf);
  });

  it('are read as they are while the disk has no room for copies', async () => {
    const fixture = await filled();
    const before = fixture.paths('.ldb');
    await fixture.open({ ...SMALL, diskSpace: () => ({ freeBytes: 0, reserveBytes: 1e9 }) });
    expect(fixture.paths('.ldb')).toEqual(before);
    await expectRows(fixture, COUNT, prefixed, newest);
    await expectRewritten(fixture);
  });
});
