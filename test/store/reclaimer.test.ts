/** The real store gives the space of deleted rows back, although no write makes LevelDB compact. */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { describe, expect, it, vi } from 'vitest';
import { DiskError } from '../../src/disk/disk.ts';
import { DeletedRows } from '../../src/node/store/deleted-rows.ts';
import { soon } from '../support/wait.ts';
import { ALL, NEVER_MS, span, ValueLogFixture } from './value-log-fixture.ts';

const KIB = 1024;
const RESERVE_BYTES = 192 * KIB * KIB;
const KEYS = span(0, 4_000);
const smallValue = (): Buffer => randomBytes(500);

const tableBytes = (fixture: ValueLogFixture): number =>
  fixture
    .paths('.ldb')
    .reduce((sum, path) => sum + (fs.statSync(path, { throwIfNoEntry: false })?.size ?? 0), 0);

/** Opens a store whose disk has this much free space, and returns a function that waits for several passes. */
async function reopen(fixture: ValueLogFixture, disk: { freeBytes: number }): Promise<() => Promise<void>> {
  const diskSpace = vi.fn(() => ({ ...disk, reserveBytes: RESERVE_BYTES }));
  await fixture.open({ diskSpace, reclaimPauseMs: 2 });
  return async () => {
    diskSpace.mockClear();
    await soon(() => expect(diskSpace.mock.calls.length).toBeGreaterThan(40));
  };
}

describe('the tables of a store on a full disk', () => {
  it.each([
    ['all rows, in the table that has their values', false, KEYS],
    ['all rows, in a later table', true, KEYS],
    ['every third row', true, KEYS.filter((index) => index % 3 === 0)],
  ])('shrink after a restart that follows the deletion of %s', async (_, isFlushed, deleted) => {
    const fixture = await new ValueLogFixture().open();
    await fixture.put(KEYS, smallValue);
    if (isFlushed) await fixture.sync();
    await fixture.delete(deleted);
    await reopen(fixture, { freeBytes: RESERVE_BYTES - 1 });
    const liveBytes = 530 * (KEYS.length - deleted.length);
    await soon(() => expect(tableBytes(fixture)).toBeLessThan(liveBytes + 128 * KIB));
    expect(await fixture.expectIntact()).toEqual([]);
  });

  it('shrink after deletes that come long after the disk has got a little room', async () => {
    const fixture = await new ValueLogFixture().open();
    await fixture.put(KEYS, smallValue);
    const disk = { freeBytes: RESERVE_BYTES - 1 };
    const awaitPasses = await reopen(fixture, disk);
    await awaitPasses();
    disk.freeBytes = RESERVE_BYTES + KIB;
    const now = performance.now.bind(performance);
    vi.spyOn(performance, 'now').mockImplementation(() => now() + 3_600_000);
    await fixture.delete(KEYS);
    await soon(() => expect(tableBytes(fixture)).toBeLessThan(600 * KIB));
  });

  it('shrink if the disk was full only between two passes', async () => {
    const fixture = await new ValueLogFixture().open();
    await fixture.put(KEYS, smallValue);
    await fixture.delete(KEYS);
    await reopen(fixture, { freeBytes: RESERVE_BYTES + KIB });
    fixture.store.onDiskFull();
    await soon(() => expect(tableBytes(fixture)).toBeLessThan(600 * KIB));
  });

  it('shrink after a time in which the free space could not be read', async () => {
    const fixture = await new ValueLogFixture().open();
    await fixture.put(KEYS, smallValue);
    let isReadable = true;
    const awaitPasses = await reopen(fixture, {
      get freeBytes(): number {
        if (isReadable) return RESERVE_BYTES - 1;
        throw new DiskError('ENOENT', 'statfs');
      },
    });
    await awaitPasses();
    isReadable = false;
    await awaitPasses();
    isReadable = true;
    await fixture.delete(KEYS);
    await soon(() => expect(tableBytes(fixture)).toBeLessThan(600 * KIB));
  });

  it.each([
    ['a compaction would not fit', 24 * KIB * KIB, KEYS],
    ['they hold no garbage', RESERVE_BYTES - 1, []],
  ])('stay as they are if %s', async (_, freeBytes, deleted) => {
    const fixture = await new ValueLogFixture().open();
    await fixture.put(KEYS, smallValue);
    await fixture.delete(deleted);
    const awaitPasses = await reopen(fixture, { freeBytes });
    const tables = fixture.paths('.ldb');
    await awaitPasses();
    expect(fixture.paths('.ldb')).toEqual(tables);
  });
});

describe('the tables of a store on a disk with room', () => {
  const ROOM = { freeBytes: 100 * RESERVE_BYTES };
  const MANY_KEYS = span(0, 24_000);

  it('shrink after a restart that follows deletions', async () => {
    const fixture = await new ValueLogFixture().open();
    await fixture.put(KEYS, smallValue);
    await fixture.delete(KEYS);
    await reopen(fixture, ROOM);
    await soon(() => expect(tableBytes(fixture)).toBeLessThan(128 * KIB));
  });

  it('shrink after many deletions, long after the start', async () => {
    const fixture = new ValueLogFixture();
    const awaitPasses = await reopen(fixture, ROOM);
    for (const _ of span(0, 5)) await awaitPasses();
    await fixture.put(MANY_KEYS, () => randomBytes(100));
    await fixture.sync();
    await fixture.delete(MANY_KEYS.slice(4_000));
    await soon(() => expect(tableBytes(fixture)).toBeLessThan(700 * KIB));
    expect(await fixture.expectIntact()).toEqual([]);
  });

  it.each([
    ['few rows are deleted', KEYS.filter((index) => index % 50 === 0), () => null],
    ['rows are only overwritten', KEYS, smallValue],
  ])('stay as they are if %s', async (_, changed, makeValue) => {
    const fixture = await new ValueLogFixture().open();
    await fixture.put(KEYS, smallValue);
    await fixture.sync();
    await fixture.put(changed, makeValue);
    const awaitPasses = await reopen(fixture, ROOM);
    const tables = fixture.paths('.ldb');
    for (const _ of span(0, 10)) await awaitPasses();
    expect(fixture.paths('.ldb')).toEqual(tables);
  });

  it.each([
    ['a table', true],
    ['the recent writes', false],
  ])('lose the deletions in %s that scans keep skipping', async (_, isFlushed) => {
    const fixture = await new ValueLogFixture().open({ reclaimPauseMs: 2, collectPauseMs: NEVER_MS });
    const onSkipped = vi.spyOn(DeletedRows.prototype, 'onSkipped');
    // These hide no values, so no pass finds them.
    await fixture.delete(KEYS);
    if (isFlushed) await fixture.sync();
    const countReports = async (): Promise<number> => {
      onSkipped.mockClear();
      for (const _ of span(0, 20)) await fixture.store.page(ALL);
      return onSkipped.mock.calls.length;
    };
    expect(await countReports()).toBe(60);
    await soon(async () => expect(await countReports()).toBe(0));
  });
});
