import {
  existsSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  statSync,
  utimesSync,
} from 'node:fs';
import { join } from 'node:path';
import { StatementSync } from 'node:sqlite';
import { afterEach, expect, it, vi } from 'vitest';
import { temporaryFolder } from '../../../test/support/temporary-folder.ts';
import { NameTable } from './name-table.ts';

const FDS = '/proc/self/fd';

afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

it('maps names like a Map', () => {
  using table = new NameTable();
  expect(table.has('a')).toBe(false);
  table.add('a');
  table.set('\xff', 1);
  table.set('\u01ff', -1);
  table.set('\xff', 2 ** 32 - 1);
  expect(['a', '\xff', '\u01ff', 'a\0', ''].map((name) => table.get(name))).toEqual([
    0,
    2 ** 32 - 1,
    -1,
    undefined,
    undefined,
  ]);
});

it('keeps more names than its cache holds, in a file in `tmpdir()`', () => {
  const folder = join(temporaryFolder(), "it's");
  mkdirSync(folder);
  utimesSync(folder, 0, 0);
  // By itself, SQLite follows TMPDIR but not TMP.
  vi.stubEnv('TMPDIR', undefined);
  vi.stubEnv('TMP', folder);
  using table = new NameTable();
  for (let at = 0; at < 200_000; at++) table.set(`name${at}`, at);
  const some = [0, 1, 77_777, 199_999];
  expect([...some, 200_000].map((at) => table.get(`name${at}`))).toEqual([...some, undefined]);
  // The file has no name, so it shows in the directory's time, or on Linux among the open files.
  const paths = existsSync(FDS)
    ? readdirSync(FDS)
        .map((fd) => join(FDS, fd))
        .filter(existsSync)
    : [];
  const isOpen = paths.some((path) => readlinkSync(path).startsWith(realpathSync(folder)));
  expect(isOpen || statSync(folder).mtimeMs > 0).toBe(true);
});

it('holds only what fits into its cache if TMPDIR is not writable', () => {
  const folder = join(temporaryFolder(), 'missing');
  vi.stubEnv('TMPDIR', folder);
  using table = new NameTable();
  let count = 0;
  expect(() => {
    for (; count < 200_000; count++) table.add(`name${count}`);
  }).toThrow(`${folder} (not a writable directory); set TMPDIR`);
  expect(count).toBeGreaterThan(120_000);
});

it.each([
  [10, 'UNAVAILABLE'],
  [13, 'DISK_FULL'],
])('fails every call after the SQLite error %d, with %s', (errcode, code) => {
  using table = new NameTable();
  table.add('a');
  vi.spyOn(StatementSync.prototype, 'run').mockThrowOnce({ errcode, errstr: 'failed' });
  for (const call of [() => table.add('b'), () => table.has('a'), () => table.add('c')])
    expect(call).toThrow(expect.objectContaining({ code }));
});

it('stores the same number differently for each name', () => {
  const run = vi.spyOn(StatementSync.prototype, 'run');
  using table = new NameTable();
  for (const name of ['a', 'b', 'c']) table.set(name, 7);
  expect(new Set([7, ...run.mock.calls.map(([, stored]) => stored)]).size).toBe(4);
});
