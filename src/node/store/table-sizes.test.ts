import { expect, it } from 'vitest';
import { LEVEL_STORE_DEFAULTS } from './options.ts';
import type { Table } from './table.ts';
import { chooseStep, sizesAt } from './table-sizes.ts';

const KIB = 1024;
const MIB = 1024 * KIB;

/** Returns tables with `mebibytes` of rows in blocks of 4 KiB, which compress by `ratio`. */
function tablesOf(mebibytes: number, keyBytes: number, ratio: number): { levels: Table[][] } {
  const largeIndex = { bytes: 256 * keyBytes, blocks: 256, contentBytes: MIB };
  return {
    levels: [new Array<Table>(mebibytes).fill({ entry: { bytes: MIB / ratio, largeIndex } } as Table)],
  };
}

it.each([
  [100_000, 60, 2, 4 * KIB, 8 * MIB],
  [20, 4_100, 21, 4 * KIB, 8 * MIB],
  [100_000, 1_000, 2, 16 * KIB, 8 * MIB],
  [100_000, 4_100, 1, 60 * KIB, 8 * MIB],
  [100_000, 1_000, 21, 60 * KIB, 2 * MIB],
  [100_000, 4_100, 21, 60 * KIB, MIB],
])(
  '%i MiB with keys of %i bytes that compress by %i get blocks of %i and tables of %i bytes',
  (mebibytes, keyBytes, ratio, blockBytes, tableBytesMax) => {
    const step = chooseStep(tablesOf(mebibytes, keyBytes, ratio), 0, LEVEL_STORE_DEFAULTS);
    expect(sizesAt(step, LEVEL_STORE_DEFAULTS)).toEqual({ blockBytes, tableBytesMax });
  },
);

it('returns to faster sizes only well below the limit', () => {
  const stepAfter = (mebibytes: number): number =>
    chooseStep(tablesOf(mebibytes, 4_100, 21), 1, LEVEL_STORE_DEFAULTS);
  expect([20, 5].map(stepAfter)).toEqual([1, 0]);
});
