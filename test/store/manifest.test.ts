/** LevelDB's MANIFEST stays short however many tables the real store has written, and no crash on the way loses a row. */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { basename } from 'node:path';
import { expect, it, vi } from 'vitest';
import { openLevel } from '../../src/disk/leveldb.ts';
import type { StoreDamage } from '../../src/disk/tables/index.ts';
import { LEVEL_STORE_DEFAULTS } from '../../src/node/store/options.ts';
import { ALL, NEVER_MS, span, ValueLogFixture } from './value-log-fixture.ts';

const LIMIT_BYTES = 2_000;
const QUIET = { collectPauseMs: NEVER_MS };

function manifestOf(fixture: ValueLogFixture): { path: string; bytes: number } {
  const path = fixture.paths('').findLast((each) => basename(each).startsWith('MANIFEST'))!;
  return { path, bytes: fs.statSync(path).size };
}

/** Writes this many tables, each of which adds a record to the MANIFEST. */
async function flush(fixture: ValueLogFixture, times: number): Promise<void> {
  for (const round of span(0, times)) {
    await fixture.put([0, 1 + (round % 7), 9], () => randomBytes(100));
    await fixture.sync();
  }
}

it('stays short in a running store, whose reads, counters and checks continue', async () => {
  const damage: StoreDamage[] = [];
  const checks = { checkIntervalMs: 1, refreshMs: 1, onDamage: (found: StoreDamage) => damage.push(found) };
  const fixture = await new ValueLogFixture().open({ manifestBytesMax: LIMIT_BYTES, ...checks });
  await fixture.put(span(100, 6_100), () => randomBytes(500));
  await fixture.sync();
  const { tableBytesWritten } = fixture.store.stats();
  const paths = new Set<string>();
  for (const round of span(0, 30)) {
    await Promise.all([flush(fixture, 4), fixture.put(span(10 + round, 60), () => randomBytes(100))]);
    expect(manifestOf(fixture).bytes).toBeLessThan(2 * LIMIT_BYTES);
    paths.add(manifestOf(fixture).path);
  }
  expect(paths.size).toBeGreaterThan(2);
  expect(tableBytesWritten).toBeGreaterThan(0);
  expect(fixture.store.stats().tableBytesWritten).toBeGreaterThanOrEqual(tableBytesWritten);
  expect(await fixture.expectIntact()).toEqual([]);
  await fixture.open();
  expect([damage, fixture.store.checked.fileRepairs, await fixture.expectIntact()]).toEqual([[], [], []]);
});

it('is replaced at a start, which does not read the records that CHECKED covers', async () => {
  const fixture = await new ValueLogFixture().open(QUIET);
  await flush(fixture, 60);
  await fixture.close();
  const { path, bytes } = manifestOf(fixture);
  expect(bytes).toBeGreaterThan(LIMIT_BYTES);
  fs.writeFileSync(path, Buffer.alloc(500, 0xab), { flag: 'r+' });
  await fixture.open({ manifestReadBytesMax: LIMIT_BYTES, repairsDamage: false });
  expect(fs.existsSync(path)).toBe(false);
  expect(await fixture.expectIntact()).toEqual([]);
});

it('keeps every synced row after a crash at any step of its replacement', async () => {
  const fixture = await new ValueLogFixture().open(QUIET);
  await flush(fixture, 60);
  await fixture.close();
  const crashes = fixture.captureSteps();
  await fixture.open({ ...QUIET, manifestReadBytesMax: 0, manifestBytesMax: 0 });
  const { path } = manifestOf(fixture);
  for (let syncs = 0; syncs < 100 && manifestOf(fixture).path === path; syncs++) await fixture.sync();
  expect(manifestOf(fixture).path).not.toBe(path);
  vi.restoreAllMocks();
  for (const crash of crashes) {
    await crash();
    await fixture.open({ ...QUIET, manifestReadBytesMax: 0, repairsDamage: false });
    expect(await fixture.expectIntact()).toEqual([]);
  }
});

it('does not hide that a compaction has read a damaged table, after a crash just after LevelDB was reopened', async () => {
  const fixture = await new ValueLogFixture().open(QUIET);
  await flush(fixture, 2);
  await fixture.close();
  const tables = fixture.paths('.ldb');
  for (const path of tables) fs.linkSync(path, path.replace(/ldb$/, 'kept'));
  const contents = fs.readFileSync(tables.at(-1)!);
  contents[contents.indexOf(fixture.model.get(0)!.subarray(40, 50))]! ^= 1;
  fs.writeFileSync(tables.at(-1)!, contents, { flag: 'r+' });
  const database = await openLevel(fixture.folder, LEVEL_STORE_DEFAULTS);
  await database.compactRange(ALL.from, ALL.to);
  await database.close();
  expect(fixture.paths('.ldb')).not.toContain(tables.at(-1));
  await fixture.open(QUIET);
  expect(await fixture.expectIntact()).toContain(0);
});
