/**
 * Builds the JSON document of the read-level study, from which its tables and HTML page are generated. The
 * types below define the document. Fields may be added, but are never renamed or removed unless `format`
 * changes. Latencies are in ms.
 */
import { formatNumber } from '#lab/report/index.ts';
import type { ReadLevel } from '#src/client/index.ts';
import { GAP_MS_MIN } from '../load/gaps.ts';
import { formatSpread, type Spread } from '../report/spread.ts';
import { textTable } from '../report/table.ts';
import { machineWarnings } from '../report/warnings.ts';
import type { Environment, Machine } from '../servers/machine.ts';
import {
  CONDITIONS,
  type Condition,
  type DutyCycle,
  describeCondition,
  PAUSED_LEADER_LIMITS,
  PENDING_KEYS,
  type ReadStudyOptions,
  SLOW_FOLLOWER_CYCLE,
  WAITED_MS_MIN,
} from './conditions.ts';
import {
  type ConditionSummary,
  cellsOf,
  checkRequirements,
  type PendingReads,
  type PendingSummary,
  type ReadStats,
  type RoundResult,
  summarizePending,
  type Verdict,
} from './results.ts';

export const FORMAT = 1;

/** A case that could not be measured, with the error message. */
export interface Failure {
  readonly round: number;
  readonly level: ReadLevel;
  readonly condition: Condition | 'pending';
  readonly message: string;
}

export interface ReadResults {
  readonly measured: readonly RoundResult[];
  readonly pending: readonly PendingReads[];
  readonly failures: readonly Failure[];
}

/** The results of one read level in one state of the cluster (such as a paused leader) in one round. */
export interface MeasurementJson extends ReadStats, Omit<RoundResult, 'figures' | 'latencies'> {}

export interface ReadDocument extends Environment {
  readonly format: typeof FORMAT;
  readonly machine: Machine;
  readonly options: ReadStudyOptions & { readonly slow: DutyCycle; readonly pendingKeys: number };
  /**
   * The results summarized over all rounds, with one entry per combination of cluster state (`Condition`) and
   * read level.
   */
  readonly cells: readonly ConditionSummary[];
  /**
   * The results for reads of keys that had a write in flight when the leader was paused. Null if they were
   * not measured.
   */
  readonly pending: PendingSummary | null;
  readonly required: typeof PAUSED_LEADER_LIMITS;
  readonly verdicts: readonly Verdict[];
  readonly measurements: readonly MeasurementJson[];
  readonly failures: readonly Failure[];
  /** Warnings about conditions that may have distorted the results. */
  readonly warnings: readonly string[];
}

/** Builds the JSON document from the results of the study. */
export function createDocument(
  { measured, pending: rounds, failures }: ReadResults,
  options: ReadStudyOptions,
  environment: Environment & { readonly machine: Machine },
): ReadDocument {
  const cells = cellsOf(measured, options.levels);
  const pending = summarizePending(rounds);
  return {
    format: FORMAT,
    ...environment,
    options: { ...options, slow: SLOW_FOLLOWER_CYCLE, pendingKeys: PENDING_KEYS },
    cells,
    pending,
    required: PAUSED_LEADER_LIMITS,
    verdicts: checkRequirements(cells, pending),
    measurements: measured.map(({ figures, latencies, ...rest }) => ({ ...rest, ...figures })),
    failures,
    warnings: machineWarnings(environment),
  };
}

const percent = (share: number) => `${(100 * share).toFixed(0)} %`;

function formatLatency(ms: number | null): string {
  return ms === null ? '–' : formatNumber(ms);
}

function formatGap(ms: number): string {
  return ms < GAP_MS_MIN ? `<${GAP_MS_MIN}` : formatNumber(ms);
}

/** The column headings for the rows that `rowOf` returns. */
export const COLUMNS: readonly string[] = [
  ...['read', 'reads/s', 'p50 ms', 'p99 ms', 'p99.9 ms', 'longest gap ms', 'errors'],
];

/** Formats results that are summarized over all rounds as one table row. */
export function rowOf(
  name: string,
  { throughput, p50Ms, p99Ms, p999Ms, gapMs, errors }: PendingSummary['others'],
) {
  return [
    ...[name, formatSpread(throughput, formatNumber), formatSpread(p50Ms, formatNumber)],
    ...[
      formatSpread(p99Ms, formatNumber),
      formatSpread(p999Ms, formatNumber),
      formatSpread(gapMs, formatGap),
    ],
    `${errors}`,
  ];
}

/** Returns the table rows for one state of the cluster (such as a paused leader), one row per read level. */
export function rowsOf({ cells }: Pick<ReadDocument, 'cells'>, condition: Condition): string[][] {
  return cells.filter((cell) => cell.condition === condition).map((cell) => rowOf(cell.level, cell));
}

/** Returns the states of the cluster (healthy, saturated, slow follower, paused leader) that have results. */
export function conditionsOf({ cells }: Pick<ReadDocument, 'cells'>): Condition[] {
  return CONDITIONS.filter((condition) => cells.some((cell) => cell.condition === condition));
}

function formatMedianRange(spreads: readonly (Spread | null)[]): string | null {
  const medians = spreads.flatMap((spread) => spread?.median ?? []);
  return medians.length === 0
    ? null
    : `${formatNumber(Math.min(...medians))} to ${formatNumber(Math.max(...medians))}`;
}

/**
 * Returns a sentence on the observed effect of the fault that `condition` injects: the time until a new
 * leader was established, or the fraction of time for which the follower was paused. Returns null if neither
 * was observed.
 */
export function noteOf({ cells }: Pick<ReadDocument, 'cells'>, condition: Condition): string | null {
  const own = cells.filter((cell) => cell.condition === condition);
  const newLeaderRange = formatMedianRange(own.map(({ leaderBackMs }) => leaderBackMs));
  if (newLeaderRange !== null)
    return `a new leader was established after ${newLeaderRange} ms (range of the read levels' medians)`;
  const stopped = own.flatMap(({ stoppedShare }) => stoppedShare?.median ?? []);
  if (stopped.length === 0) return null;
  return `the follower was paused for ${percent(Math.min(...stopped))} to ${percent(Math.max(...stopped))} of the time`;
}

/**
 * Formats, as lines of text, the results for reads of keys that had a write in flight when the leader was
 * paused.
 */
export function pendingLines({
  reads,
  waited,
  share,
  errors,
  waitedMs,
  quickMs,
  leaderBackMs,
}: PendingSummary): string[] {
  const times = (spread: Spread | null) =>
    spread === null ? 'none' : `median ${formatSpread(spread, formatNumber)} ms`;
  return [
    `${waited} of ${reads} reads (${percent(share)}) took more than ${WAITED_MS_MIN} ms: they waited for a new leader; ${errors} errors`,
    `reads that waited: ${times(waitedMs)}`,
    `reads that did not wait: ${times(quickMs)}`,
    `a new leader was established after: ${times(leaderBackMs)}`,
  ];
}

/**
 * Formats a sentence that states whether quorum reads stayed within their latency limits while the leader was
 * paused.
 */
export function formatVerdict({ of, p99Ms, gapMs, met }: Verdict): string {
  const rest = of === 'paused' ? 'no writes before the pause' : 'other keys written until the pause';
  const measuredText = `p99 ${p99Ms === null ? 'not measured' : `${formatNumber(p99Ms)} ms`}, longest gap ${formatGap(gapMs)} ms`;
  const bounds = `limits ${PAUSED_LEADER_LIMITS.p99MsMax} ms and ${PAUSED_LEADER_LIMITS.gapMsMax} ms`;
  return `quorum reads of keys without a pending write, leader paused, ${rest}: ${measuredText}; ${bounds}: ${met ? 'met' : 'not met'}`;
}

/** Formats a failed measurement as one line of text. */
export function formatFailure({ round, level, condition, message }: Failure): string {
  return `failed: ${level} ${condition} in round ${round}: ${message}`;
}

/** The width of a column in the progress output, in characters. */
const WIDTH = 16;

/** Formats one result as a row of progress output. Returns the header row if `item` is null. */
export function formatProgress(item: RoundResult | PendingReads | null): string {
  const row = (cells: readonly string[]) => cells.map((cell) => cell.padStart(WIDTH)).join('');
  if (item === null) return row(['condition', ...COLUMNS]);
  const isPending = 'others' in item;
  const { throughput, p50Ms, p99Ms, p999Ms, gapMs, errors } = isPending ? item.others : item.figures;
  const values = [formatNumber(throughput), ...[p50Ms, p99Ms, p999Ms].map(formatLatency)];
  const [condition, level] = isPending ? ['pending', 'quorum'] : [item.condition, item.level];
  return row([condition, level, ...values, formatGap(gapMs), `${errors}`]);
}

/** Formats the study's document as human-readable text. */
export function formatDocument(document: ReadDocument): string {
  const { machine, fileSystem, options, pending, verdicts, failures, warnings } = document;
  const { rounds, seconds, records, mode } = options;
  return [
    `${machine.cpu}, ${machine.cores} cores; data on ${fileSystem}; ${rounds} rounds, ${seconds} s each; ${records} records, ${mode}`,
    'medians of the rounds (lowest–highest)',
    ...conditionsOf(document).flatMap((condition) => {
      const note = noteOf(document, condition);
      const table = textTable([COLUMNS, ...rowsOf(document, condition)]);
      return ['', describeCondition(condition, options), table, ...(note === null ? [] : [note])];
    }),
    ...(pending === null
      ? []
      : [
          ...['', `quorum reads of ${PENDING_KEYS} keys that were being written when the leader was paused`],
          ...pendingLines(pending),
          textTable([COLUMNS, rowOf('quorum, other keys', pending.others)]),
        ]),
    '',
    ...verdicts.map(formatVerdict),
    ...failures.map(formatFailure),
    ...warnings.map((text) => `note: ${text}`),
  ].join('\n');
}
