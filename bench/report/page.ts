/**
 * Renders a benchmark result as an HTML page: the summary, the changes since a baseline, the tables and
 * charts, and the environment. summary.ts provides the text and charts.ts the charts.
 */

import { type Chart, drawChart, escapeHtml, formatNumber, renderPage } from '#lab/report/index.ts';
import type { Latency } from '../load/histogram.ts';
import { comparedCharts, faultChart, kneeChart, nameOf, percentileCurves, runCharts } from './charts.ts';
import { type Comparison, pairSteps } from './comparison.ts';
import type { BenchmarkDocument, StepJson } from './document.ts';
import { paragraph } from './html.ts';
import type { Baseline, ComparableBenchmark } from './measured.ts';
import { combinationRows, faultRows, faultTexts, warmUpRows } from './rows.ts';
import { changeRow, describeAck, formatChanges, formatSummary, isBetter } from './summary.ts';
import { explainedStep, tailHtml } from './tail.ts';

const MEBIBYTE = 1024 * 1024;

/**
 * Renders an HTML table. `classOf` returns a cell's CSS classes; by default every column but the first is
 * numeric.
 */
function htmlTable(
  rows: readonly (readonly string[])[],
  header: readonly string[],
  classOf = (column: number, _row?: number): string => (column === 0 ? '' : 'number'),
): string {
  const line = (tag: string, cells: readonly string[], row?: number) => {
    const cellsHtml = cells.map((cell, column) => {
      const names = classOf(column, row);
      return `<${tag}${names === '' ? '' : ` class="${names}"`}>${escapeHtml(cell)}</${tag}>`;
    });
    return `<tr>${cellsHtml.join('')}</tr>`;
  };
  const body = rows.map((cells, row) => line('td', cells, row)).join('\n');
  const table = `<table class="figures"><thead>${line('th', header)}</thead><tbody>\n${body}\n</tbody></table>`;
  return `<div class="scroll">${table}</div>`;
}

function chartHtml(chart: Chart): string {
  return `<h2>${escapeHtml(chart.title)}</h2>\n<div class="scroll">${drawChart(chart)}</div>`;
}

function latencyRow(name: string, latency: Latency): string[] {
  const { count, mean, p50, p90, p99, p999, p9999, max } = latency;
  return [name, ...[count, mean, p50, p90, p99, p999, p9999, max].map(formatNumber)];
}

function latenciesHtml(steps: readonly StepJson[]): string {
  const rows = steps.flatMap((step) => {
    const { merged } = step;
    const kinds = Object.entries(merged.byKind).map(([kind, latency]) =>
      latencyRow(nameOf(step, kind), latency),
    );
    const failed =
      merged.failedLatency.count === 0 ? [] : [latencyRow(nameOf(step, 'failed'), merged.failedLatency)];
    return [...kinds, latencyRow(nameOf(step, 'all'), merged.latency), ...failed];
  });
  const header = ['ms', 'count', 'mean', 'p50', 'p90', 'p99', 'p99.9', 'p99.99', 'max'];
  return htmlTable(rows, header);
}

function summaryHtml(steps: readonly StepJson[]): string {
  const rows = steps.map((step) => {
    const { counts, throughput } = step.merged;
    const { median, min, max } = step.spread.throughput;
    const spread = `${formatNumber(median)} (${formatNumber(min)} to ${formatNumber(max)})`;
    const values = [counts.started, counts.succeeded, counts.failed, counts.backlog, counts.abandoned];
    return [
      step.rate === null ? 'closed loop' : `${formatNumber(step.rate)} ops/s`,
      `${step.runs.length}`,
      formatNumber(throughput),
      spread,
      ...values.map(formatNumber),
    ];
  });
  const header = [
    ...['load', 'runs', 'ops/s', 'median (min to max)'],
    ...['started', 'succeeded', 'failed', 'backlog', 'abandoned'],
  ];
  return htmlTable(rows, header);
}

function failuresHtml(steps: readonly StepJson[]): string[] {
  const rows = steps.flatMap((step) =>
    step.merged.failures.map(({ kind, code, outcome, count }) => [
      ...[nameOf(step, kind), code, outcome, formatNumber(count)],
    ]),
  );
  return rows.length === 0
    ? []
    : ['<h2>Failed operations</h2>', htmlTable(rows, ['', 'code', 'outcome', 'count'])];
}

function runName(run: number, combination: StepJson['combination']): string {
  return `run ${run + 1}${combination ? ` with ${combination.name}` : ''}`;
}

function eventsHtml(steps: readonly StepJson[]): string[] {
  const rows = steps.flatMap(({ combination, runs }) =>
    runs.flatMap(({ events, failover }, run) => [
      ...events.map(({ event, second, detail }) => [
        `${runName(run, combination)}: ${event}`,
        detail,
        `${second.toFixed(3)} s`,
      ]),
      ...(failover === null
        ? []
        : [
            [
              `${runName(run, combination)}: longest gap without success`,
              `partition ${failover.longestGapPartition ?? '–'}`,
              `${(failover.longestGapMs / 1_000).toFixed(3)} s`,
            ],
          ]),
    ]),
  );
  return rows.length === 0
    ? []
    : [
        '<h2>Events</h2>',
        htmlTable(rows, ['event', 'detail', 'time'], (column) => (column === 2 ? 'number' : '')),
      ];
}

function environmentHtml(document: BenchmarkDocument): string {
  const { machine, commit, durability, cluster, version, startedAt, load } = document;
  const { cpu, cores, memoryBytes, kernel, node } = machine;
  const changed = commit?.changed ? ', with changes' : '';
  const sampled = cluster.sampled.length === 0 ? 'none' : cluster.sampled.join(', ');
  const rows = [
    ['Version', `${version}${commit === null ? '' : `, commit ${commit.hash}${changed}`}`],
    ['Time', startedAt],
    [
      'Machine',
      `${cpu}, ${cores} cores, ${formatNumber(memoryBytes / MEBIBYTE)} MiB, ${kernel}, Node.js ${node}`,
    ],
    [
      'Cluster',
      `${cluster.nodes} nodes, ${cluster.partitions} partitions, replication factor ${cluster.replicationFactor}${cluster.spawned ? ', on this machine' : ''}`,
    ],
    ['Durability', `${describeAck(document)}; file system ${durability.fileSystem ?? 'not known'}`],
    ['Sampled', sampled],
    [
      'Loaded',
      load === null
        ? 'nothing'
        : `${formatNumber(load.records)} records in ${formatNumber(load.elapsedSeconds)} s`,
    ],
    ['Options', JSON.stringify(document.options)],
  ];
  const cells = rows.map(
    ([name, text]) => `<tr><th>${name}</th><td class="mono">${escapeHtml(text!)}</td></tr>`,
  );
  return `<h2>Measured with</h2>\n<table><tbody>\n${cells.join('\n')}\n</tbody></table>`;
}

function formatOrigin({ version, commit, startedAt }: ComparableBenchmark): string {
  const commitText =
    commit === null ? '' : ` (${commit.hash.slice(0, 12)}${commit.changed ? ', with changes' : ''})`;
  return `Ringkeep ${version}${commitText}, ${startedAt.replace(/T(\d\d:\d\d).*Z$/, ' $1 UTC')}`;
}

function comparisonHtml(
  now: BenchmarkDocument,
  { changes }: Comparison,
  { measured: before }: Baseline,
): string[] {
  const steps = pairSteps(before, now);
  const classOf = (column: number, row?: number) => {
    if (column < 3 || row === undefined) return column === 0 || column === 4 ? '' : 'number';
    const better = isBetter(changes[row]!);
    const colour = better === null ? 'faint' : better ? 'ok' : 'illegal';
    return column === 3 ? `number ${colour}` : colour;
  };
  const header = ['', 'before', 'now', 'change', ''];
  const origins = `${nameOf(steps.before, 'Before')}: ${formatOrigin(before)}. ${nameOf(steps.now, 'Now')}: ${formatOrigin(now)}.`;
  const isSingle = steps.before.runs.length === 1 || steps.now.runs.length === 1;
  const caveat = isSingle
    ? 'A single run does not show how much of a change is noise: run both benchmarks with --runs 3.'
    : 'Where the ranges of the runs overlap, a change may be noise.';
  return [
    '<h2>What changed</h2>',
    paragraph('faint', `${origins} ${caveat}`),
    htmlTable(changes.map(changeRow), header, classOf),
    ...comparedCharts({ before, now }, steps).map(chartHtml),
  ];
}

function rowsHtml([header, ...rows]: readonly string[][]): string[] {
  return header === undefined ? [] : [htmlTable(rows, header)];
}

function faultHtml(steps: readonly StepJson[]): string[] {
  const texts = faultTexts(steps);
  if (texts.length === 0) return [];
  const outage = 'An outage is the longest time in which a partition completed no operation.';
  return [
    '<h2>Before, during and after the fault</h2>',
    paragraph('faint', `${texts.join('; ')}. ${outage}`),
    ...rowsHtml(faultRows(steps)),
  ];
}

function stepTailHtml(step: StepJson): string[] {
  return step.merged.tail === null ? [] : tailHtml(nameOf(step, 'Where the time went'), step.merged.tail);
}

function combinationsHtml(document: BenchmarkDocument): string[] {
  const { steps } = document;
  const fault = faultHtml(steps);
  return [
    ...rowsHtml(combinationRows(steps)),
    ...rowsHtml(warmUpRows(document)),
    chartHtml(percentileCurves(steps)),
    ...(fault.length === 0 ? [] : [...fault, chartHtml(faultChart(steps))]),
    ...steps.flatMap(stepTailHtml),
  ];
}

function resultsHtml(document: BenchmarkDocument): string[] {
  const { steps, sweep } = document;
  // For a rate sweep, only the highest sustained rate (the knee) gets time-series charts. Charts for every
  // rate would bury the chart of latency against throughput.
  const chartedSteps = sweep === null ? steps : steps.filter(({ rate }) => rate === sweep.knee?.rate);
  return [
    summaryHtml(steps),
    latenciesHtml(steps),
    ...rowsHtml(warmUpRows(document)),
    ...faultHtml(steps),
    ...stepTailHtml(explainedStep(document)),
    ...(sweep === null ? [] : [chartHtml(kneeChart(document))]),
    chartHtml(percentileCurves(steps)),
    ...chartedSteps.flatMap((step) => runCharts(step).map(chartHtml)),
  ];
}

/** Renders a benchmark document as an HTML page. `baseline` is the benchmark it was compared with, if any. */
export function renderBenchmark(document: BenchmarkDocument, baseline: Baseline | null = null): string {
  const { steps, errors, warnings, comparison } = document;
  const headlines = [formatSummary(document), ...(comparison === null ? [] : [formatChanges(comparison)])];
  const body = [
    '<h1>Ringkeep benchmark</h1>',
    ...headlines.map((text) => `<p class="answer">${escapeHtml(text)}</p>`),
    ...errors.map((text) => paragraph('illegal', `Failed: ${text}`)),
    ...(comparison?.warnings ?? []).map((text) => paragraph('illegal', `Warning: ${text}`)),
    ...warnings.map((text) => paragraph('unknown', `Note: ${text}`)),
    ...(comparison === null || baseline === null ? [] : comparisonHtml(document, comparison, baseline)),
    `<h2>${comparison === null ? 'Results' : 'This benchmark alone'}</h2>`,
    ...(steps[0]!.combination ? combinationsHtml(document) : resultsHtml(document)),
    ...eventsHtml(steps),
    ...failuresHtml(steps),
    environmentHtml(document),
  ];
  return renderPage('Ringkeep benchmark', body.join('\n'));
}
