import fc from 'fast-check';
import { Packr } from 'msgpackr';
import { expect, it } from 'vitest';
import { lossesAsJson } from './msgpack.ts';

const packr = new Packr({ useRecords: false });
const lossesOf = (value: unknown) => lossesAsJson(packr.pack(value));

it.each([
  [new Date(0), 'dates'],
  [new Date(-1), 'dates'],
  [new Uint8Array(300), 'bytes'],
  [Number.NaN, 'NaN or Infinity'],
  [2 ** 60, 'very large floats'],
  [undefined, 'undefined or other extension types'],
  [new Map([[1, 2]]), 'map keys that are not strings'],
])('finds %o, and continues behind it', (value, loss) => {
  expect(lossesOf({ a: [value, new Uint8Array(1)] })).toEqual([...new Set([loss, 'bytes'])]);
});

it('finds nothing in what JSON can express, and skips exactly over it', () => {
  const large = [
    'x'.repeat(40),
    'x'.repeat(300),
    'x'.repeat(70_000),
    Array(20).fill(0),
    Array(70_000).fill(0),
  ];
  const leaves = [
    fc.string(),
    fc.integer(),
    fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
    fc.constantFrom<unknown>(0.1, 200, -200, null, true, ...large),
  ];
  fc.assert(
    fc.property(fc.anything({ values: leaves, maxDepth: 2 }), (value) => {
      expect([lossesOf(value), lossesOf([value, new Date(0)])]).toEqual([[], ['dates']]);
    }),
  );
});
