import { expect, it } from 'vitest';
import { NameTable } from './name-table.ts';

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

it('keeps more names than its cache holds', () => {
  using table = new NameTable();
  for (let at = 0; at < 200_000; at++) table.set(`name${at}`, at);
  const some = [0, 1, 77_777, 199_999];
  expect([...some, 200_000].map((at) => table.get(`name${at}`))).toEqual([...some, undefined]);
});
