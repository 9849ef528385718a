/** Tests how the real store handles a damaged value log, at rest and while it is open. */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { basename } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { StoreDamage } from '../../src/disk/tables/index.ts';
import { ValueFile } from '../../src/node/store/values/value-file.ts';
import { soon } from '../support/wait.ts';
import { ALL, FILE_BYTES, NEVER_MS, RECORD_BYTES, span, ValueLogFixture } from './value-log-fixture.ts';

const QUIET = { collectPauseMs: NEVER_MS, checkIntervalMs: NEVER_MS };
/** The second file has records of the keys 16 to 31. Those of the keys 20 and 31 are garbage. */
const LIVE = span(16, 31).filter((index) => index !== 20);

function flip(path: string, at: number): void {
  const contents = fs.readFileSync(path);
  contents[at]! ^= 4;
  fs.writeFileSync(path, contents, { flag: 'r+' });
}

const offsetOf = (index: number): number => (index - 16) * RECORD_BYTES;

/** Ways to damage the second file, with the keys that each loses. */
const DAMAGE: [name: string, damage: (path: string) => void, lost: number[]][] = [
  ['a flipped bit in a live value', (path) => flip(path, offsetOf(18) + 100), [18]],
  ['a flipped bit in a live key', (path) => flip(path, offsetOf(18) + 13), [18]],
  ['a flipped bit in the length of a live record', (path) => flip(path, offsetOf(18) + 7), []],
  ['a flipped bit in garbage', (path) => flip(path, offsetOf(20) + 100), []],
  ['a zeroed record', (path) => fs.writeFileSync(path, Buffer.alloc(RECORD_BYTES), { flag: 'r+' }), [16]],
  ['a truncation within live records', (path) => fs.truncateSync(path, offsetOf(28) + 9), [28, 29, 30]],
  ['a truncation within garbage', (path) => fs.truncateSync(path, offsetOf(31)), []],
  ['a missing file', (path) => fs.rmSync(path), LIVE],
];

/** Resolves with a closed store of four files. */
async function filled(): Promise<ValueLogFixture> {
  const fixture = await new ValueLogFixture().open(QUIET);
  await fixture.put([...span(0, 48), 20, 31]);
  await fixture.close();
  return fixture;
}

/** Reopens the store, and expects it to have lost exactly these keys, and to be intact from then on. */
async function expectRepair(fixture: ValueLogFixture, path: string, lost: number[]): Promise<void> {
  await fixture.open(QUIET);
  expect(fixture.store.checked.fileRepairs).toMatchObject([{ file: basename(path) }]);
  expect(await fixture.expectIntact()).toEqual(lost);
  expect(fs.existsSync(path)).toBe(false);
  await fixture.store.forgetLost();
  for (const index of lost) fixture.model.delete(index);
  await fixture.open({ ...QUIET, repairsDamage: false });
  expect(await fixture.expectIntact()).toEqual([]);
}

describe('a damaged value log', () => {
  it.each(DAMAGE)('loses only the affected keys by %s at rest', async (_, damage, lost) => {
    const fixture = await filled();
    const path = fixture.paths()[1]!;
    damage(path);
    await expect(fixture.open({ repairsDamage: false })).rejects.toMatchObject({ code: 'EIO' });
    await expectRepair(fixture, path, lost);
  });

  it.each(DAMAGE)(
    'answers correctly or with EIO, and reports %s while it is open',
    async (name, damage, lost) => {
      const onDamage = vi.fn();
      const fixture = await filled();
      await fixture.open({ ...QUIET, checkIntervalMs: 1, checkBytesPerSecond: 1e12, onDamage });
      const path = fixture.paths()[1]!;
      damage(path);
      const refused: number[] = [];
      for (const [index, value] of fixture.model)
        await fixture.get(index).then(
          (found) => expect(value.equals(found!)).toBe(true),
          (error) => refused.push(index) && expect(error).toMatchObject({ code: 'EIO' }),
        );
      // The open descriptor still reads a file that has been removed.
      expect(refused).toEqual(name === 'a missing file' ? [] : lost);
      if (refused.length > 0) await expect(fixture.store.page(ALL)).rejects.toMatchObject({ code: 'EIO' });
      await soon(() => expect(onDamage.mock.calls).toMatchObject([[{ file: basename(path) }]]));
      await expectRepair(fixture, path, lost);
    },
  );

  it('is reported by the collector, which keeps the file for the repair', async () => {
    const onDamage = vi.fn();
    const fixture = await filled();
    await fixture.open(QUIET);
    // The second file becomes the emptiest.
    await fixture.delete(span(0, 48).filter((index) => index % 16 > 3 && index !== 4 && index !== 36));
    await fixture.open({ checkIntervalMs: NEVER_MS, collectPauseMs: 50, onDamage });
    const path = fixture.paths()[1]!;
    flip(path, offsetOf(18) + 100);
    await soon(() => expect(onDamage).toHaveBeenCalledOnce());
    await expectRepair(fixture, path, [18]);
  });

  it('is repaired after a read has found intact records of another file in it', async () => {
    const fixture = await filled();
    const [other, path] = fixture.paths() as [string, string];
    fs.copyFileSync(other, path);
    await fixture.open(QUIET);
    await expect(fixture.get(16)).rejects.toMatchObject({ code: 'EIO' });
    await expectRepair(fixture, path, LIVE);
  });

  it('records a value as lost that becomes unreadable during the repair', async () => {
    const fixture = await filled();
    const path = fixture.paths()[1]!;
    flip(path, offsetOf(18) + 100);
    const { read } = ValueFile.prototype;
    let reads = 0;
    vi.spyOn(ValueFile.prototype, 'read').mockImplementation(function (
      this: ValueFile,
      key,
      pointer,
      ...rest
    ) {
      if (this.number === 2 && pointer.offset === offsetOf(25) && ++reads > 1)
        throw new StoreDamage(basename(path), 'the disk cannot read it');
      return read.call(this, key, pointer, ...rest);
    });
    await expectRepair(fixture, path, [18, 25]);
  });

  it('reports the same loss after a crash at any step of the repair', async () => {
    const fixture = await filled();
    fs.truncateSync(fixture.paths()[1]!, offsetOf(28));
    const crashes = fixture.captureSteps();
    await fixture.open(QUIET);
    vi.restoreAllMocks();
    expect(crashes.length).toBeGreaterThan(4);
    for (const restore of [...crashes, fixture.capture()]) {
      await restore();
      await fixture.open(QUIET);
      expect(await fixture.expectIntact()).toEqual([28, 29, 30]);
      expect(await fixture.get(28)).toBeUndefined();
    }
  });
});

describe('a damaged table in a store with a value log', () => {
  it('loses no value of the other tables, and leaves no pointer to a collected file', async () => {
    const small = (): Buffer => randomBytes(1_024);
    const fixture = await new ValueLogFixture().open(QUIET);
    await fixture.put(span(0, 320), small);
    await fixture.sync();
    await fixture.put(span(160, 320), small);
    await fixture.open({ diskSpace: () => ({ freeBytes: 1.5e9, reserveBytes: 1e9 }) });
    await soon(() => expect(fixture.diskBytes()).toBeLessThan(320 * 1_024 + 2.2 * FILE_BYTES));
    await fixture.close();
    const restore = fixture.capture();
    const values = new Map(fixture.model);
    const losses: number[] = [];
    for (const [path, share] of fixture
      .paths('.ldb')
      .slice(0, 2)
      .flatMap((path) => [0, 0.8].map((share) => [path, share] as const))) {
      await restore();
      flip(path, Math.floor(share * fs.statSync(path).size));
      await fixture.open(QUIET);
      const lost = await fixture.expectIntact();
      losses.push(lost.length);
      await fixture.store.forgetLost();
      await fixture.delete(lost);
      await fixture.open({ ...QUIET, repairsDamage: false });
      expect(await fixture.expectIntact()).toEqual([]);
      fixture.model = new Map(values);
    }
    expect(losses.filter((count) => count > 0 && count < 320).length).toBeGreaterThan(0);
  });

  it('lists files again whose rows are lost, without copying their values', async () => {
    const fixture = await new ValueLogFixture().open(QUIET);
    await fixture.put(span(0, 48));
    // Values that stay in LevelDB put the rows of the files into another block than the pointers.
    await fixture.put(span(48, 56), () => randomBytes(1_000));
    await fixture.close();
    const [table] = fixture.paths('.ldb') as [string];
    flip(table, fs.readFileSync(table).indexOf(fixture.model.get(55)!.subarray(-20, -10)) + 40);
    const before = fixture.paths();
    await fixture.open(QUIET);
    expect((await fixture.expectIntact()).filter((index) => index < 48)).toEqual([]);
    expect(fixture.paths()).toEqual(before);
    await fixture.store.forgetLost();
    await fixture.delete(span(48, 56));
    await fixture.open({ ...QUIET, repairsDamage: false });
    expect(await fixture.expectIntact()).toEqual([]);
    expect(fixture.paths()).toEqual(before);
  });
});
