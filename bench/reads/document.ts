/**
 * The results of reads as one JSON document, which is also what its tables and its page are made of. Its shape is described
 * by the types below: fields are added, never renamed or removed while `format` stays the same. Latencies are in ms.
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
  PENDING_KEYS,
  REQUIRED,
  type ReadPace,
  SLOW,
  WAITED_MS_MIN,
} from './conditions.ts';
import {
  type Cell,
  cellsOf,
  checkRequirements,
  type Measured,
  type PendingReads,
  type PendingSummary,
  type ReadStats,
  summarizePending,
  type Verdict,
} from './results.ts';

export const FORMAT = 1;

/** What could not be measured. */
export interface Failure {
  readonly round: number;
  readonly level: ReadLevel;
  readonly condition: Condition | 'pending';
  readonly message: string;
}

export interface ReadResults {
  readonly measured: readonly Measured[];
  readonly pending: readonly PendingReads[];
  readonly failures: readonly Failure[];
}

/** One level in one condition in one round. */
export interface MeasurementJson extends ReadStats, Omit<Measured, 'figures' | 'latencies'> {}

export interface ReadDocument extends Environment {
  readonly format: typeof FORMAT;
  readonly machine: Machine;
  readonly options: ReadPace & { readonly slow: DutyCycle; readonly pendingKeys: number };
  /** By condition and level, over the rounds. */
  readonly cells: readonly Cell[];
  /** Null: not measured. */
  readonly pending: PendingSummary | null;
  readonly required: typeof REQUIRED;
  readonly verdicts: readonly Verdict[];
  readonly measurements: readonly MeasurementJson[];
  readonly failures: readonly Failure[];
  /** Reasons to doubt the figures. */
  readonly warnings: readonly string[];
}

/** Returns the document of what was measured. */
export function createDocument(
  { measured, pending: rounds, failures }: ReadResults,
  pace: ReadPace,
  environment: Environment & { readonly machine: Machine },
): ReadDocument {
  const cells = cellsOf(measured, pace.levels);
  const pending = summarizePending(rounds);
  return {
    format: FORMAT,
    ...environment,
    options: { ...pace, slow: SLOW, pendingKeys: PENDING_KEYS },
    ...{ cells, pending, required: REQUIRED, verdicts: checkRequirements(cells, pending) },
    measurements: measured.map(({ figures, latencies, ...rest }) => ({ ...rest, ...figures })),
    failures,
    warnings: machineWarnings(environment),
  };
}

const percent = (share: number) => `${(100 * share).toFixed(0)} %`;

function formatGap(ms: number): string {
  return ms < GAP_MS_MIN ? `<${GAP_MS_MIN}` : formatNumber(ms);
}

/** Head of `rowOf`. */
export const COLUMNS: readonly string[] = [
  ...['read', 'reads/s', 'p50 ms', 'p99 ms', 'p99.9 ms', 'longest gap ms', 'errors'],
];

/** Returns figures over the rounds as a row. */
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

/** Returns the rows of one condition, a level each. */
export function rowsOf({ cells }: Pick<ReadDocument, 'cells'>, condition: Condition): string[][] {
  return cells.filter((cell) => cell.condition === condition).map((cell) => rowOf(cell.level, cell));
}

/** Returns the conditions that were measured. */
export function conditionsOf({ cells }: Pick<ReadDocument, 'cells'>): Condition[] {
  return CONDITIONS.filter((condition) => cells.some((cell) => cell.condition === condition));
}

function formatMedianRange(spreads: readonly (Spread | null)[]): string | null {
  const medians = spreads.flatMap((spread) => spread?.median ?? []);
  return medians.length === 0
    ? null
    : `${formatNumber(Math.min(...medians))} to ${formatNumber(Math.max(...medians))}`;
}

/** Returns what else is known of a condition: how the disturbance really was. */
export function noteOf({ cells }: Pick<ReadDocument, 'cells'>, condition: Condition): string | null {
  const own = cells.filter((cell) => cell.condition === condition);
  const back = formatMedianRange(own.map(({ leaderBackMs }) => leaderBackMs));
  if (back !== null) return `a next leader was established after ${back} ms (medians of the levels)`;
  const stopped = own.flatMap(({ stoppedShare }) => stoppedShare?.median ?? []);
  if (stopped.length === 0) return null;
  return `the follower was stopped for ${percent(Math.min(...stopped))} to ${percent(Math.max(...stopped))} of the time`;
}

/** Returns the reads of keys with a pending write, in lines. */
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
    `${waited} of ${reads} reads (${percent(share)}) took more than ${WAITED_MS_MIN} ms: they waited for the next leader; ${errors} errors`,
    `those that waited: ${times(waitedMs)}`,
    `those that did not: ${times(quickMs)}`,
    `a next leader was established after: ${times(leaderBackMs)}`,
  ];
}

/** Returns a verdict in words. */
export function formatVerdict({ of, p99Ms, gapMs, met }: Verdict): string {
  const rest = of === 'paused' ? 'no writes before the pause' : 'other keys written until the pause';
  const figures = `p99 ${formatNumber(p99Ms)} ms, longest gap ${formatGap(gapMs)} ms`;
  const bounds = `at most ${REQUIRED.p99MsMax} and ${REQUIRED.gapMsMax} are required`;
  return `quorum reads of keys without a pending write, leader paused, ${rest}: ${figures}; ${bounds}: ${met ? 'met' : 'not met'}`;
}

/** Returns what could not be measured, in words. */
export function formatFailure({ round, level, condition, message }: Failure): string {
  return `failed: ${level} ${condition} in round ${round}: ${message}`;
}

/** Of a column in running text. */
const WIDTH = 16;

/** Returns a row as it is told while reads are measured, `null` for the head. */
export function formatProgress(item: Measured | PendingReads | null): string {
  const row = (cells: readonly string[]) => cells.map((cell) => cell.padStart(WIDTH)).join('');
  if (item === null) return row(['condition', ...COLUMNS]);
  const isPending = 'others' in item;
  const { throughput, p50Ms, p99Ms, p999Ms, gapMs, errors } = isPending ? item.others : item.figures;
  const figures = [throughput, p50Ms, p99Ms, p999Ms].map(formatNumber);
  const [condition, level] = isPending ? ['pending', 'quorum'] : [item.condition, item.level];
  return row([condition, level, ...figures, formatGap(gapMs), `${errors}`]);
}

/** Returns a document as lines for people. */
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
          ...[
            '',
            `the leader stopped while ${PENDING_KEYS} keys are being written: quorum reads of these keys`,
          ],
          ...pendingLines(pending),
          textTable([COLUMNS, rowOf('quorum, other keys', pending.others)]),
        ]),
    '',
    ...verdicts.map(formatVerdict),
    ...failures.map(formatFailure),
    ...warnings.map((text) => `note: ${text}`),
  ].join('\n');
}
