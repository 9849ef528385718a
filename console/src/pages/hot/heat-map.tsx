/** The heat map of partitions over time. The pointer or the arrow keys pick a cell, which leads to its partition's keys. */
import { useId, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { useWidth } from '../../charts/canvas.ts';
import type { HeatColumn } from '../../state/history.ts';
import { useStore } from '../../state/store.ts';
import { theme } from '../../state/theme.ts';
import { formatClock, formatNumber } from '../../text/format.ts';
import { heatShades, paintHeat, scaleOf } from './heat-canvas.ts';
import { type HeatGrid, heatGrid, type Measure, ROWS_MAX } from './heat-grid.ts';

const ROW_LABELS_MAX = 16;
const UNITS = { all: 'operations', reads: 'reads', writes: 'writes' };
/** The rows and columns by which each key moves the cursor. */
const KEY_STEPS: Readonly<Record<string, readonly [number, number]>> = {
  ArrowUp: [-1, 0],
  ArrowDown: [1, 0],
  ArrowLeft: [0, -1],
  ArrowRight: [0, 1],
  PageUp: [-10, 0],
  PageDown: [10, 0],
  Home: [-ROWS_MAX, 0],
  End: [ROWS_MAX, 0],
};

interface Cell {
  readonly row: number;
  readonly column: number;
}

const percent = (part: number, whole: number): string => `${(100 * part) / whole}%`;

function clampCell(grid: HeatGrid, row: number, column: number): Cell {
  const clamp = (value: number, count: number) => Math.max(0, Math.min(count - 1, Math.floor(value)));
  return { row: clamp(row, grid.rows), column: clamp(column, grid.columns) };
}

/** Returns the busiest partition of a cell. In a cell without a measurement, it is the row's busiest one now. */
function partitionAt({ rates, partitions, columns }: HeatGrid, { row, column }: Cell): number {
  return partitions[row * columns + (rates[row * columns + column]! < 0 ? columns - 1 : column)]!;
}

function describe(grid: HeatGrid, cell: Cell, measure: Measure): string {
  const rate = grid.rates[cell.row * grid.columns + cell.column]!;
  const figure = rate < 0 ? 'not measured' : `${formatNumber(rate)} ${UNITS[measure]} per second`;
  return `Partition ${partitionAt(grid, cell)} at ${formatClock(grid.from + cell.column * grid.columnMs)}: ${figure}`;
}

function hottestNow({ rows, columns, rates }: HeatGrid): Cell {
  const latest = Array.from({ length: rows }, (_, row) => rates[(row + 1) * columns - 1]!);
  return { row: latest.indexOf(Math.max(...latest)), column: columns - 1 };
}

function Axes({ grid }: { grid: HeatGrid }) {
  const { rows, columns, from, columnMs, partitionsPerRow } = grid;
  const labelled = [...Array(rows).keys()].filter((row) => row % Math.ceil(rows / ROW_LABELS_MAX) === 0);
  return (
    <>
      <div class="heat-rows" aria-hidden="true">
        {labelled.map((row) => (
          <span key={row} style={{ top: percent(row + 0.5, rows) }}>
            {row * partitionsPerRow}
          </span>
        ))}
      </div>
      <div class="heat-times" aria-hidden="true">
        {[0, 1, 2, 3].map((third) => (
          <span key={third}>{formatClock(from + (third * columns * columnMs) / 3)}</span>
        ))}
      </div>
    </>
  );
}

function Outline({ grid, row, column }: { grid: HeatGrid; row: number; column?: number }) {
  const across = column !== undefined && {
    left: percent(column, grid.columns),
    width: percent(1, grid.columns),
  };
  return (
    <div
      class="heat-outline"
      style={{ top: percent(row, grid.rows), height: percent(1, grid.rows), ...across }}
    />
  );
}

interface Props {
  /** Must not be empty. */
  readonly history: readonly HeatColumn[];
  readonly spanMs: number;
  readonly measure: Measure;
  readonly selected: number | null;
  readonly onSelect: (partition: number) => void;
}

/** Screen readers hear a cell when a key moves the cursor, and not when its figure changes. */
export function HeatMap({ history, spanMs, measure, selected, onSelect }: Props) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const hint = useId();
  const grid = useMemo(() => heatGrid(history, spanMs, measure), [history, spanMs, measure]);
  const shades = useMemo(heatShades, [useStore(theme)]);
  useLayoutEffect(() => paintHeat(canvas.current!, grid, shades), [grid, shades, useWidth(canvas)]);
  const [wanted, setCursor] = useState<Cell | null>(null);
  const [announcement, announce] = useState('');
  const cursor = wanted && clampCell(grid, wanted.row, wanted.column);
  const cellAt = ({ clientX, clientY }: MouseEvent): Cell => {
    const { left, top, width, height } = canvas.current!.getBoundingClientRect();
    return clampCell(grid, ((clientY - top) / height) * grid.rows, ((clientX - left) / width) * grid.columns);
  };
  const moveTo = (cell: Cell): void => {
    setCursor(cell);
    announce(describe(grid, cell, measure));
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const [step, { row, column }] = [KEY_STEPS[event.key], cursor ?? hottestNow(grid)];
    if (step !== undefined) moveTo(clampCell(grid, row + step[0], column + step[1]));
    else if (event.key === 'Enter' || event.key === ' ') onSelect(partitionAt(grid, { row, column }));
    else return;
    event.preventDefault();
  };
  return (
    <div class="heat">
      <Axes grid={grid} />
      <div
        class={`heat-cells${grid.rows > 32 ? ' tall' : ''}`}
        role="application"
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the map handles the arrow keys itself
        tabIndex={0}
        aria-label="Heat map of partitions over time"
        aria-describedby={hint}
        onKeyDown={onKeyDown}
        onFocus={() => cursor ?? moveTo(hottestNow(grid))}
        onBlur={() => setCursor(null)}
        onPointerMove={(event) => setCursor(cellAt(event))}
        onPointerLeave={() => setCursor(null)}
        onClick={(event) => onSelect(partitionAt(grid, cellAt(event)))}
      >
        <canvas ref={canvas} />
        {selected !== null && selected < grid.rows * grid.partitionsPerRow && (
          <Outline grid={grid} row={Math.floor(selected / grid.partitionsPerRow)} />
        )}
        {cursor && <Outline grid={grid} {...cursor} />}
      </div>
      <div class="heat-footer">
        <p>
          {cursor ? (
            <strong>{describe(grid, cursor, measure)}</strong>
          ) : (
            'Select a row to see the keys of its partition.'
          )}
        </p>
        <p class="heat-scale">
          0 <span /> {formatNumber(scaleOf(grid))} per second
        </p>
      </div>
      <p id={hint} hidden>
        The up and down arrows change the partition, and the left and right arrows the time. Enter lists the
        partition's keys.
      </p>
      <p class="hidden-visually" role="status">
        {announcement}
      </p>
    </div>
  );
}
