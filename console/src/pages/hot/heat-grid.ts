/**
 * Reduces the history of all partitions to the cells of the heat map.
 * INVARIANT: a cell that covers several partitions or seconds has the highest of their rates, so that one hot partition
 * among a thousand stays visible.
 */
import { GAP_MS, type HeatColumn } from '../../state/history.ts';

export type Measure = 'all' | 'reads' | 'writes';

export const ROWS_MAX = 128;
const COLUMNS_MAX = 150;

export interface HeatGrid {
  readonly from: number;
  readonly columnMs: number;
  readonly columns: number;
  readonly rows: number;
  readonly partitionsPerRow: number;
  /** Operations per second, row by row. -1 where nothing was measured. */
  readonly rates: Float32Array;
  /** The partition that has each cell's rate. */
  readonly partitions: Uint16Array;
  readonly highest: number;
}

/** Returns a partition's rate in one frame. */
export function rateOf({ reads, writes }: HeatColumn, partition: number, measure: Measure): number {
  return (
    (measure === 'writes' ? 0 : (reads[partition] ?? 0)) +
    (measure === 'reads' ? 0 : (writes[partition] ?? 0))
  );
}

/** Returns the cells for the last `spanMs` of the history, which must not be empty. */
export function heatGrid(history: readonly HeatColumn[], spanMs: number, measure: Measure): HeatGrid {
  const last = history.at(-1)!;
  const partitionsPerRow = Math.ceil(last.reads.length / ROWS_MAX);
  const rows = Math.ceil(last.reads.length / partitionsPerRow);
  const columnMs = Math.max(1_000, spanMs / COLUMNS_MAX);
  const columns = spanMs / columnMs;
  // Columns begin at fixed times, so that a cell keeps its frames while the map moves on.
  const from = (Math.floor(last.time / columnMs) + 1) * columnMs - spanMs;
  const columnAt = (time: number) => Math.floor((time - from) / columnMs);
  const rates = new Float32Array(rows * columns).fill(-1);
  const partitions = new Uint16Array(rows * columns);
  let highest = 0;
  for (const [index, frame] of history.entries()) {
    const end = columnAt(frame.time);
    const previous = history[index - 1]?.time ?? -Infinity;
    // A frame that is late also covers the columns that it has skipped.
    const start = frame.time - previous > GAP_MS ? end : Math.min(end, columnAt(previous) + 1);
    for (let column = Math.max(0, start); column <= Math.min(end, columns - 1); column++) {
      for (let partition = 0; partition < last.reads.length; partition++) {
        const cell = Math.floor(partition / partitionsPerRow) * columns + column;
        const rate = rateOf(frame, partition, measure);
        if (rate <= rates[cell]!) continue;
        rates[cell] = rate;
        partitions[cell] = partition;
        highest = Math.max(highest, rate);
      }
    }
  }
  return { from, columnMs, columns, rows, partitionsPerRow, rates, partitions, highest };
}
