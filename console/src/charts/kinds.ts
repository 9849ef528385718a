/** Defines the lines of the charts of throughput and latency. */
import { formatCompact, formatDuration, formatNumber } from '../text/format.ts';
import type { ChartKind } from './time-chart.tsx';

export const THROUGHPUT: ChartKind = {
  label: 'Calls per second',
  formatValue: formatNumber,
  formatTick: formatCompact,
  series: [
    { label: 'Errors', field: 'errors', color: 'series-red' },
    { label: 'Reads', field: 'reads', color: 'series-teal', isFilled: true },
    { label: 'Writes', field: 'writes', color: 'series-indigo', isFilled: true },
  ],
};

export const LATENCY: ChartKind = {
  label: 'Latency',
  formatValue: formatDuration,
  formatTick: formatDuration,
  series: [
    { label: 'p99.9', field: 'p999Ms', color: 'series-amber' },
    { label: 'p99', field: 'p99Ms', color: 'series-indigo' },
    { label: 'p50', field: 'p50Ms', color: 'series-teal', isFilled: true },
  ],
};

/** The playground's check reads far more than its load writes, so reads would flatten the line that matters. */
export const WRITES: ChartKind = {
  ...THROUGHPUT,
  label: 'Writes per second',
  series: THROUGHPUT.series.filter(({ field }) => field !== 'reads'),
};
