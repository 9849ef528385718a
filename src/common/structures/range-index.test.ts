import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { RangeIndex } from './range-index.ts';

const KEY = fc
  .array(fc.constantFrom(0, 1, 2, 127, 128, 255), { maxLength: 3 })
  .map((bytes) => String.fromCharCode(...bytes));
const RANGES = fc.array(fc.record({ from: KEY, to: KEY, isDeleted: fc.boolean() }), { maxLength: 30 });

it('finds exactly the ranges that contain a key', async () => {
  await fc.assert(
    fc.property(RANGES, fc.array(KEY), (ranges, keys) => {
      const index = new RangeIndex<number>();
      const added = ranges.map(({ from, to }, at) => index.add(from, to, at));
      for (const [at, { isDeleted }] of ranges.entries()) if (isDeleted) index.delete(added[at]!);
      for (const key of keys) {
        const found: number[] = [];
        index.find(key, (at) => found.push(at));
        expect(found.sort((one, other) => one - other)).toEqual(
          ranges.flatMap((range, at) => (!range.isDeleted && range.from <= key && key < range.to ? at : [])),
        );
      }
    }),
  );
});
