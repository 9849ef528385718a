/**
 * Describes benchmark results in plain text, not HTML: the summary sentences at the top of the report, and
 * the changes since a baseline, as one line and as table rows.
 */
import { formatNumber } from '#lab/report/index.ts';
import { describeTotal } from '../workload/accounts.ts';
import type { Change, Comparison } from './comparison.ts';
import type { BenchmarkDocument, StepJson } from './document.ts';
import { spreadOf } from './spread.ts';

/** Relative changes below this are treated as noise, because two runs of the same code can differ as much. */
const CHANGE_MIN = 0.05;

const METRICS: Readonly<Record<Change['name'], readonly [label: string, unit: string]>> = {
  knee: ['knee', 'ops/s'],
  throughput: ['throughput', 'ops/s'],
  p50: ['p50', 'ms'],
  p90: ['p90', 'ms'],
  p99: ['p99', 'ms'],
  p999: ['p99.9', 'ms'],
  max: ['max', 'ms'],
  failedPercent: ['failed', '%'],
  longestGap: ['longest gap', 'ms'],
};

/** Formats the range of a non-empty list as "min to max", or as one value if both format identically. */
export function formatRange(values: readonly number[], format = formatNumber): string {
  const { min, max } = spreadOf(values);
  return format(min) === format(max) ? format(min) : `${format(min)} to ${format(max)}`;
}

function describeStep({ rate, merged, runs }: StepJson): string {
  const { throughput, latency, counts } = merged;
  const started = formatNumber(counts.started);
  if (latency.count === 0) return `none of ${started} operations succeeded`;
  const load = rate === null ? 'in a closed loop' : `at a target rate of ${formatNumber(rate)}`;
  const over = runs.length > 1 ? ` over ${runs.length} runs` : '';
  const failed = counts.failed === 0 ? 'none' : `${formatNumber(counts.failed)} of ${started}`;
  const lost = counts.abandoned === 0 ? '' : `, and ${formatNumber(counts.abandoned)} never started`;
  const times = `p50 ${formatNumber(latency.p50)} ms and p99 ${formatNumber(latency.p99)} ms`;
  return `${formatNumber(throughput)} operations per second ${load}, with ${times}${over}; ${failed} failed${lost}`;
}

function describeKill({ runs }: StepJson): string[] {
  const failovers = runs.flatMap(({ failover }) => failover ?? []);
  if (failovers.length === 0) return [];
  const nodes = [...new Set(failovers.map(({ node }) => node))];
  const node = nodes.length === 1 ? nodes[0] : 'a node';
  const affected = failovers.filter(({ used }) => used > 0);
  if (affected.length === 0) return [`Killing ${node} did not affect the leader of any partition in use.`];
  const served = affected.flatMap(({ allServedMs }) => allServedMs ?? []);
  if (served.length === 0)
    return [`After ${node} was killed, some of its partitions did not recover before the run ended.`];
  const unrecovered = affected.length - served.length;
  const exception =
    unrecovered === 0 ? '' : `, except in ${unrecovered} of ${runs.length} runs, which ended first`;
  return [
    `After ${node} was killed, all of its partitions recovered in ${formatRange(served)} ms${exception}.`,
  ];
}

function describeFault({ merged: { fault } }: StepJson): string[] {
  const during = fault?.phases.find(({ phase }) => phase === 'during');
  if (!fault || during === undefined) return [];
  const p99s = fault.phases.map(
    ({ phase, latency }) => `${latency.count === 0 ? 'unknown' : `${formatNumber(latency.p99)} ms`} ${phase}`,
  );
  const outage = during.outageMs === 0 ? 'no outage' : `an outage of ${formatNumber(during.outageMs)} ms`;
  return [`p99 was ${p99s.join(', ')} the fault, with ${outage}.`];
}

/** Returns the acknowledgement level with its meaning, or the levels of a list. */
export function describeAck({ steps, durability }: BenchmarkDocument): string {
  const levels = new Set(steps.map(({ combination }) => combination?.ack));
  return levels.size > 1 ? [...levels].join(', ') : `${durability.ack}: ${durability.description}`;
}

/** Returns a sentence about the attempts of a step's transfers and the total of the balances, if there are any. */
export function describeTransfers({ total }: BenchmarkDocument, { merged }: StepJson): string[] {
  if (total === undefined) return [];
  const attempts = merged.attemptsPerTransfer?.toFixed(2) ?? 'no';
  return [`A transfer took ${attempts} attempts on average, and ${describeTotal(total)}.`];
}

/** Summarizes the result of a benchmark in a few sentences. */
export function formatSummary(document: BenchmarkDocument): string {
  const { steps, sweep } = document;
  if (steps[0]!.combination) {
    const results = steps.map(
      ({ combination, merged: { throughput, latency } }) =>
        `${combination!.name}: ${latency.count === 0 ? 'no success' : `${formatNumber(throughput)} ops/s, p99 ${formatNumber(latency.p99)} ms`}`,
    );
    return `With ${results.join('; ')}.`;
  }
  const knee = steps.find(({ rate }) => rate === sweep?.knee?.rate);
  const step = knee ?? steps[0]!;
  const ofSweep =
    knee === undefined ? 'The cluster did not sustain even the first rate' : 'Highest sustained rate';
  return [
    `${sweep === null ? 'Result' : ofSweep}: ${describeStep(step)}.`,
    ...describeTransfers(document, step),
    ...describeKill(step),
    ...describeFault(step),
  ].join(' ');
}

function formatMetric(name: Change['name'], value: number | null): string {
  return value === null ? 'none' : `${formatNumber(value)} ${METRICS[name][1]}`;
}

function formatRatio({ before, now, ratio }: Change): string {
  if (before !== null && before === now) return 'same';
  if (ratio === null) return '–';
  if (ratio >= 2) return `${formatNumber(Math.round(ratio * 10) / 10)} times`;
  const percent = (ratio - 1) * 100;
  const size = Math.abs(percent).toFixed(Math.abs(percent) < 10 || percent < -99 ? 1 : 0);
  return size === '0.0' ? 'same' : `${percent > 0 ? '+' : '-'}${size} %`;
}

/**
 * Returns whether a metric has improved since the earlier benchmark. Returns null if a value is missing, if
 * the change is too small, or if the ranges of the two benchmarks' runs overlap.
 */
export function isBetter({ name, before, now, ratio, withinSpread }: Change): boolean | null {
  if (before === null || now === null || before === now || withinSpread) return null;
  if (ratio !== null && Math.abs(ratio - 1) < CHANGE_MIN) return null;
  return now > before === (name === 'knee' || name === 'throughput');
}

/** Returns the table cells of a change: metric, earlier value, current value, relative change and verdict. */
export function changeRow(change: Change): string[] {
  const { name, before, now, withinSpread } = change;
  const better = isBetter(change);
  const verdict = better === null ? (withinSpread ? 'runs overlap' : '') : better ? 'better' : 'worse';
  return [
    METRICS[name][0],
    formatMetric(name, before),
    formatMetric(name, now),
    formatRatio(change),
    verdict,
  ];
}

/** Formats the main changes since the baseline as one line. */
export function formatChanges({ file, rates, changes }: Comparison): string {
  const areSweeps = changes.some(({ name }) => name === 'knee');
  const reported = changes.filter(({ name, before, now }) => {
    if (name === 'failedPercent') return Boolean(before || now);
    return [areSweeps ? 'knee' : 'throughput', 'p50', 'p99', 'longestGap'].includes(name);
  });
  const at = areSweeps && rates.before === rates.now ? ` at ${formatNumber(rates.now ?? 0)} ops/s` : '';
  const parts = reported.map((change) => {
    const [label, before, now, ratio] = changeRow(change);
    const remarks = [...(ratio === '–' ? [] : [ratio]), ...(change.withinSpread ? ['runs overlap'] : [])];
    const remark = remarks.length === 0 ? '' : ` (${remarks.join(', ')})`;
    return `${label}${change.name === 'knee' ? '' : at} from ${before} to ${now}${remark}`;
  });
  return `Compared with ${file}: ${parts.join(', ')}.`;
}
