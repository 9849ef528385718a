/**
 * Builds the charts of the HTML report, for a single benchmark and for two overlaid ones. Repeated runs are
 * drawn with one marker per event and one line per server, so that a chart stays readable with any number of
 * runs.
 */
import { type Chart, formatNumber, LINE_COLOURS, type Line, type Mark } from '#lab/report/index.ts';
import type { ServerSample } from '../servers/sample.ts';
import type { Pair } from './comparison.ts';
import type { RunJson, StepJson } from './document.ts';
import { percentileChart } from './html.ts';
import { type ComparableBenchmark, type ComparableRun, type ComparableStep, kneeStep } from './measured.ts';
import { spreadOf } from './spread.ts';
import { formatRange } from './summary.ts';

const MEBIBYTE = 1024 * 1024;
const TIME = { label: 'seconds since the end of the warm-up', kind: 'linear' } as const;
const RATE = { label: 'operations per second', kind: 'linear' } as const;
const LATENCY = { label: 'ms', kind: 'log' } as const;
/** Servers are sampled every second. A longer gap than this means that the server was down. */
const SAMPLE_GAP_SECONDS = 2.5;
/**
 * When two benchmarks are drawn in one chart, their node kills share one marker if their times differ by less
 * than this.
 */
const SAME_SECONDS = 0.1;
/** The line styles of two compared benchmarks. Dashes distinguish them even without colour. */
const SIDES = [
  { side: 'before', style: { colour: 1, dashed: true } },
  { side: 'now', style: { colour: 0 } },
] as const;

/**
 * Returns `text` followed by the target rate of a group of runs, such as "p99 at 2,000 ops/s". Returns only
 * `text` if the runs had no target rate. In a benchmark with lists, the combination takes the place of the rate.
 */
export function nameOf({ combination, rate }: ComparableStep, text: string): string {
  if (combination) return `${text} with ${combination.name}`;
  return rate === null ? text : `${text} at ${formatNumber(rate)} ops/s`;
}

/**
 * Returns the latency percentile chart. It has one curve per operation kind if the benchmark ran at a single
 * rate, and otherwise one curve per rate or combination.
 */
export function percentileCurves(steps: readonly StepJson[]): Chart {
  return percentileChart(
    steps.length === 1
      ? Object.entries(steps[0]!.merged.byKind).map(([kind, { curve }]) => ({ name: kind, points: curve }))
      : steps.map((step, at) => ({
          name: step.combination?.name ?? nameOf(step, 'all'),
          dashed: at >= LINE_COLOURS,
          points: step.merged.latency.curve,
        })),
  );
}

function addTo<Key, Value>(groups: Map<Key, Value[]>, key: Key, value: Value): void {
  const group = groups.get(key);
  if (group === undefined) groups.set(key, [value]);
  else group.push(value);
}

/**
 * Returns one chart marker per event (such as a node kill), merged across runs. The marker is at the event's
 * earliest time in any run, and its label shows the range of times.
 */
function marksOf(runs: readonly ComparableRun[], only?: string): Mark[] {
  const groups = new Map<string, { event: string; second: number }[]>();
  for (const { events } of runs) {
    const seen = new Map<string, number>();
    for (const item of events.filter(({ event }) => event === (only ?? event))) {
      seen.set(item.event, (seen.get(item.event) ?? 0) + 1);
      addTo(groups, `${item.event} ${seen.get(item.event)}`, item);
    }
  }
  return [...groups.values()].map((group) => {
    const seconds = group.map(({ second }) => second);
    const when = formatRange(seconds, (second) => second.toFixed(1));
    const some = group.length < runs.length ? ` in ${group.length} of ${runs.length} runs` : '';
    return { x: spreadOf(seconds).min, label: `${group[0]!.event} ${when} s${some}` };
  });
}

/**
 * Returns chart points for the complete seconds of the measured period. A partial second would look like a
 * dip, and seconds after the period contain only the last operations that were still completing.
 */
function overTime<Point extends { readonly second: number }>(
  run: { readonly elapsedSeconds: number; readonly series: readonly Point[] },
  of: (point: Point) => number,
): Line['points'] {
  return run.series
    .filter(({ second }) => second + 1 <= Math.max(1, run.elapsedSeconds))
    .map((point) => [point.second + 0.5, of(point)]);
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

/** Builds a chart line with one point per second, combining that second's samples with `merge`. */
function sampleLine(
  name: string,
  samples: readonly ServerSample[],
  of: (sample: ServerSample) => number | null,
  merge: (values: number[]) => number,
): Line {
  const seconds = new Map<number, ServerSample[]>();
  for (const sample of samples) if (of(sample) !== null) addTo(seconds, Math.round(sample.second), sample);
  const points = [...seconds.values()]
    .map((group) => [mean(group.map(({ second }) => second)), merge(group.map((item) => of(item)!))] as const)
    .sort(([a], [b]) => a - b);
  const isAfterGap = (at: number) => at > 0 && points[at]![0] - points[at - 1]![0] > SAMPLE_GAP_SECONDS;
  return {
    name,
    points: points.flatMap((point, at) => (isAfterGap(at) ? [[0, Number.NaN], point] : [point])),
  };
}

/**
 * Returns one chart line per server. If there are more servers than colours, returns three lines instead: the
 * maximum, median and minimum over the servers.
 */
function serverLines(runs: readonly RunJson[], of: (sample: ServerSample) => number | null): Line[] {
  const samples = runs.flatMap(({ servers }) => servers);
  const names = [...new Set(samples.map(({ server }) => server))].sort();
  if (names.length > LINE_COLOURS) {
    return (['max', 'median', 'min'] as const).map((which) =>
      sampleLine(`${which} of ${names.length} servers`, samples, of, (values) => spreadOf(values)[which]),
    );
  }
  const own = (name: string) => samples.filter(({ server }) => server === name);
  return names.map((name) => sampleLine(name, own(name), of, mean));
}

function faultMarks(runs: readonly ComparableRun[]): Mark[] {
  return ['kill', 'fault', 'healed'].flatMap((event) => marksOf(runs, event));
}

/** Returns the chart of each second's p99 around a fault, with one colour for each combination. */
export function faultChart(steps: readonly StepJson[]): Chart {
  const lines = steps.flatMap(({ combination, runs }, colour) =>
    runs.map((run) => ({
      name: combination?.name ?? 'p99',
      colour,
      dashed: colour >= LINE_COLOURS,
      points: overTime(run, ({ p99 }) => p99),
    })),
  );
  return {
    title: 'p99 over time',
    x: TIME,
    y: LATENCY,
    lines,
    marks: faultMarks(steps.flatMap(({ runs }) => runs)),
  };
}

/** Returns the time-series charts for one rate: throughput, latency, and the servers' CPU and memory. */
export function runCharts(step: StepJson): Chart[] {
  const { runs } = step;
  const marks = marksOf(runs);
  const perRun = (name: string, of: (point: RunJson['series'][number]) => number, dashed = false) =>
    runs.map((run, at) => ({
      // With more runs than colours, a legend could not distinguish the runs, so they share one name and
      // colour.
      ...(runs.length > 1 && runs.length <= LINE_COLOURS
        ? { name: `run ${at + 1} ${name}`, colour: at }
        : { name, colour: dashed ? 1 : 0 }),
      dashed,
      points: overTime(run, of),
    }));
  const failed = step.merged.counts.failed === 0 ? [] : perRun('failed', (point) => point.failed, true);
  const throughput = [...perRun('succeeded', ({ succeeded }) => succeeded), ...failed];
  const latency = [...perRun('p99', ({ p99 }) => p99), ...perRun('p50', ({ p50 }) => p50, true)];
  const ofServers = (title: string, label: string, of: (sample: ServerSample) => number | null): Chart => ({
    title: runs.length > 1 ? `${title}, over ${runs.length} runs` : title,
    x: TIME,
    y: { label, kind: 'linear' },
    lines: serverLines(runs, of),
    marks: faultMarks(runs),
  });
  const servers = [
    ofServers('CPU of the servers', '% of one core', ({ cpuPercent }) => cpuPercent),
    ofServers('Memory of the servers (RSS)', 'MiB', ({ rssBytes }) => rssBytes / MEBIBYTE),
    ofServers('Memory without mapped files (RssAnon)', 'MiB', ({ rssAnonBytes }) =>
      rssAnonBytes === null ? null : rssAnonBytes / MEBIBYTE,
    ),
  ];
  return [
    { title: nameOf(step, 'Throughput'), x: TIME, y: RATE, lines: throughput, marks },
    { title: nameOf(step, 'Latency'), x: TIME, y: LATENCY, lines: latency, marks },
    ...servers.filter(({ lines }) => lines.some(({ points }) => points.length > 0)),
  ];
}

function sweepLine(name: string, { steps }: ComparableBenchmark, percentile: 'p50' | 'p99' | 'p999'): Line {
  const rising = [...steps].sort((a, b) => (a.rate ?? 0) - (b.rate ?? 0));
  return {
    name,
    dots: true,
    points: rising.map(({ merged }) => [merged.throughput, merged.latency[percentile]]),
  };
}

function kneeMarks(measured: ComparableBenchmark, label: string): Mark[] {
  const knee = kneeStep(measured);
  return knee === undefined ? [] : [{ x: knee.merged.throughput, label }];
}

function sweepChart(title: string, lines: readonly Line[], marks: readonly Mark[]): Chart {
  return { title, x: { label: 'achieved operations per second', kind: 'linear' }, y: LATENCY, lines, marks };
}

/** Returns the chart of latency against achieved throughput for a rate sweep. */
export function kneeChart(sweep: ComparableBenchmark): Chart {
  const lines = [
    sweepLine('p50', sweep, 'p50'),
    sweepLine('p99', sweep, 'p99'),
    sweepLine('p99.9', sweep, 'p999'),
  ];
  return sweepChart('Latency by throughput', lines, kneeMarks(sweep, 'knee'));
}

/**
 * Returns the event markers for a chart that overlays two benchmarks. Only the fault and the recovery are
 * marked, because all events of two benchmarks would clutter the chart.
 */
function comparedMarks(steps: Pair<ComparableStep>): Mark[] {
  const [before, now] = SIDES.map(({ side }) => marksOf(steps[side].runs, 'kill')[0]);
  const isOneKill = before !== undefined && now !== undefined && Math.abs(before.x - now.x) < SAME_SECONDS;
  const own = SIDES.flatMap(({ side, style: { colour } }) =>
    [...(isOneKill ? [] : ['kill']), 'all served', 'fault']
      .flatMap((event) => marksOf(steps[side].runs, event))
      .map(({ x, label }) => ({ x, label: `${side}: ${label}`, colour })),
  );
  return isOneKill ? [now, ...own] : own;
}

/**
 * Returns the charts that overlay two benchmarks. `steps` holds, for each benchmark, the runs at the target
 * rate that was chosen for the comparison.
 */
export function comparedCharts(both: Pair<ComparableBenchmark>, steps: Pair<ComparableStep>): Chart[] {
  const name = (side: 'before' | 'now') => {
    const { length } = steps[side].runs;
    return `${nameOf(steps[side], side)}${length > 1 ? `, ${length} runs` : ''}`;
  };
  const lines = (of: (step: ComparableStep) => Line['points'][]) =>
    SIDES.flatMap(({ side, style }) =>
      of(steps[side]).map((points) => ({ name: name(side), ...style, points })),
    );
  const perRun = (field: 'succeeded' | 'p99') =>
    lines(({ runs }) => runs.map((run) => overTime(run, (point) => point[field])));
  const sweeps = sweepChart(
    'p99 by throughput, before and now',
    SIDES.map(({ side, style }) => ({ ...sweepLine(side, both[side], 'p99'), ...style })),
    SIDES.flatMap(({ side, style: { colour } }) =>
      kneeMarks(both[side], `${side}: knee`).map((mark) => ({ ...mark, colour })),
    ),
  );
  const marks = comparedMarks(steps);
  return [
    ...(both.before.sweep === null && both.now.sweep === null ? [] : [sweeps]),
    percentileChart(
      lines(({ merged }) => [merged.latency.curve]),
      'Latency by percentile, before and now',
    ),
    { title: 'Throughput over time, before and now', x: TIME, y: RATE, lines: perRun('succeeded'), marks },
    { title: 'p99 over time, before and now', x: TIME, y: LATENCY, lines: perRun('p99'), marks },
  ];
}
