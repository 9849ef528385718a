/** The real store while its disk has no room: it writes nothing, serves everything, and catches up afterwards. */
import * as fs from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { LevelStoreOptions, Page, StoreView } from '../../src/node/store/index.ts';
import { call } from '../contract/callbacks.ts';
import { soon } from '../support/wait.ts';
import { ALL, expectRows, FILE_BYTES, keyOf, span, ValueLogFixture } from './value-log-fixture.ts';

/** Returns a store with 32 keys, reopened with these options, and its disk, which is full. */
async function openOnFullDisk(options: Partial<LevelStoreOptions> = {}) {
  const fixture = await new ValueLogFixture().open();
  await fixture.put(span(0, 32));
  const disk = { freeBytes: 0, reserveBytes: 1e8 };
  await fixture.open({ diskSpace: () => disk, refreshMs: 2, ...options });
  return { fixture, disk };
}

const listing = (fixture: ValueLogFixture): unknown[] =>
  fixture.paths('').map((path) => [path, fs.statSync(path).size]);

describe('a store on a full disk', () => {
  it('serves its writes from memory, and makes them durable once there is space', async () => {
    const { fixture, disk } = await openOnFullDisk();
    const files = listing(fixture);
    await fixture.put(span(24, 48));
    await fixture.renew(span(8, 32));
    await fixture.delete(span(0, 4));
    const view = await call<StoreView>((done) => fixture.store.openView(done));
    const seen = new Map(fixture.model);
    await fixture.put(span(4, 12));
    let isSynced = false;
    const synced = fixture.sync().then(() => (isSynced = true));
    expect(await fixture.expectIntact()).toEqual([]);
    expect([listing(fixture), isSynced]).toEqual([files, false]);
    disk.freeBytes = 1e9;
    await synced;
    expect(fixture.store.heldBytes).toBe(0);
    expectRows(await call<Page>((done) => view.read(ALL, done)), seen);
    expect(await fixture.expectIntact()).toEqual([]);
    await fixture.capture()();
    await fixture.open();
    expect(await fixture.expectIntact()).toEqual([]);
  });

  it('catches up by itself, also when the disk fills again while it is open', async () => {
    const { fixture, disk } = await openOnFullDisk();
    for (let round = 0; round < 3; round++) {
      disk.freeBytes = 0;
      await fixture.put(span(8 * round, 40));
      expect(fixture.store.heldBytes).toBeGreaterThan(0);
      disk.freeBytes = 1e9;
      await soon(() => expect(fixture.store.heldBytes).toBe(0));
      await fixture.put(span(4, 12));
      if (round > 0) await fixture.sync();
      expect(await fixture.expectIntact()).toEqual([]);
    }
  });

  it('makes writes wait when it holds too many, and a clear until there is space', async () => {
    const { fixture, disk } = await openOnFullDisk({ heldBytesMax: FILE_BYTES / 2 });
    const cleared = call((done) => fixture.store.clear(keyOf(0), keyOf(16), done));
    await fixture.put(span(32, 48));
    const written = fixture.put(span(48, 64));
    expect(await fixture.expectIntact()).toEqual([]);
    expect(fixture.store.heldBytes).toBeLessThanOrEqual(FILE_BYTES);
    disk.freeBytes = 1e9;
    await Promise.all([written, cleared]);
    for (const index of span(0, 16)) fixture.model.delete(index);
    expect(await fixture.expectIntact()).toEqual([]);
  });

  it('closes with ENOSPC, and keeps the durable data', async () => {
    const { fixture } = await openOnFullDisk();
    const durable = new Map(fixture.model);
    await fixture.put(span(16, 48));
    const refused = expect(fixture.sync()).rejects.toMatchObject({ code: 'ENOSPC' });
    await fixture.open();
    await refused;
    expectRows(await fixture.store.page(ALL), durable);
  });
});
