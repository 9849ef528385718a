import { expect, it } from 'vitest';
import { heatGrid } from './heat-grid.ts';

const column = (time: number, reads: number[]) => ({
  time,
  reads: Float32Array.from(reads),
  writes: Float32Array.from(reads, () => 1),
});

it('keeps one hot second of one partition among 1,024 visible', () => {
  const idle = Array<number>(1_024).fill(0);
  const grid = heatGrid([column(900_000, idle.with(77, 500)), column(901_000, idle)], 900_000, 'all');
  const cell = grid.rates.indexOf(501);
  expect([grid.rows, grid.highest, grid.partitions[cell], Math.floor(cell / grid.columns)]).toEqual([
    128, 501, 77, 9,
  ]);
});

it('fills the second that a late frame has skipped, but not a silence', () => {
  const frames = [column(990, [1]), column(2_010, [2]), column(9_000, [3])];
  expect([...heatGrid(frames, 10_000, 'reads').rates]).toEqual([1, 2, 2, -1, -1, -1, -1, -1, -1, 3]);
});
