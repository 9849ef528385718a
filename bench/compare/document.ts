/**
 * Builds the JSON document of a comparison between systems and formats it as text tables. The types below
 * define the document. Fields may be added, but are never renamed or removed unless `format` changes.
 * Latencies are in ms.
 */

import { formatSpread, type Spread, spreadIfAny, spreadOf } from '../report/spread.ts';
import { textTable } from '../report/table.ts';
import { machineWarnings } from '../report/warnings.ts';
import type { Environment, Machine } from '../servers/machine.ts';
import type { Comparison, RoundFailure } from './measure.ts';
import {
  type CompareOptions,
  computeRatio,
  DISK_FIGURES,
  type DiskUse,
  IDLE,
  MEASUREMENTS,
  type MeasurementResult,
  OPEN_LOOP_RATE,
  RATIOS,
  type RatioResult,
  type RoundResult,
  SYSTEMS,
  type SystemName,
  VALUE_BYTES,
} from './measurements.ts';
import type { SkippedSystem } from './system.ts';

export const FORMAT = 1;

export interface ComparedSystem {
  readonly name: SystemName;
  readonly versions: Readonly<Record<string, string>>;
  readonly setting: string;
}

export type Bound = { readonly atLeast: number } | { readonly atMost: number };

/**
 * A ratio between two measurements, such as Ringkeep's put throughput divided by etcd's, summarized over all
 * rounds. `required` is the bound that the ratio must meet, and `goal` a stricter target.
 */
export interface RatioSummary extends RatioResult {
  readonly figure: 'throughput' | 'p50' | 'p99';
  readonly required: Bound;
  readonly goal: Bound | null;
}

/**
 * The CPU usage of the idle Ringkeep cluster over all rounds, in percent of one core, with the upper limit
 * that it must meet (`required`) and a stricter target (`goal`).
 */
export interface IdleSummary extends RatioResult {
  readonly required: Bound;
  readonly goal: Bound;
}

/** A figure of Ringkeep's disk use over all rounds. `required` and `met` are null if the figure has no target. */
export interface DiskSummary extends Spread {
  readonly required: Bound | null;
  readonly goal: Bound | null;
  readonly met: boolean | null;
}

/** The median, minimum and maximum results of one measurement over all rounds. */
export interface MedianSummary {
  readonly system: SystemName;
  readonly name: string;
  readonly throughput: Spread;
  /** The latencies cover the rounds in which an operation succeeded, and are null if there was no such round. */
  readonly mean: Spread | null;
  readonly p50: Spread | null;
  readonly p99: Spread | null;
  /** Total errors of all rounds. Null if the load generator does not report errors. */
  readonly errors: number | null;
}

/**
 * The part of the document that describes the environment: the machine and the systems compared or skipped.
 */
export interface CompareEnvironment extends Environment {
  readonly machine: Machine;
  readonly systems: readonly ComparedSystem[];
  readonly skipped: readonly SkippedSystem[];
}

export interface CompareDocument extends CompareEnvironment {
  readonly format: typeof FORMAT;
  readonly options: CompareOptions & { readonly valueBytes: number; readonly openRate: number };
  readonly rounds: number;
  /** The median of each ratio over all rounds, by ratio name. Null if the ratio was not measured. */
  readonly ratios: Readonly<Record<string, number | null>>;
  readonly spread: Readonly<Record<string, RatioSummary>>;
  /** CPU usage of the idle Ringkeep cluster. Null if it was not measured. */
  readonly idleCpuPercent: IdleSummary | null;
  /** Ringkeep's disk use with values of 16 KiB. Figures that were not measured are omitted. */
  readonly disk: Readonly<Partial<Record<keyof DiskUse, DiskSummary>>>;
  readonly medians: readonly MedianSummary[];
  readonly measurements: readonly (Omit<RoundResult, 'figures'> & MeasurementResult)[];
  readonly failures: readonly RoundFailure[];
  readonly warnings: readonly string[];
}

/**
 * A fixed-rate (open-loop) measurement that achieves less than this fraction of its target rate causes a
 * warning.
 */
const ACHIEVED_MIN = 0.95;

function mediansOf(measured: readonly RoundResult[]): MedianSummary[] {
  return SYSTEMS.flatMap((system) =>
    MEASUREMENTS[system].flatMap(({ name }) => {
      const results = measured.filter((item) => item.system === system && item.name === name);
      if (results.length === 0) return [];
      const latency = (key: 'mean' | 'p50' | 'p99') =>
        spreadIfAny(results.map(({ figures }) => figures[key]));
      const errors = results.map((item) => item.figures.errors);
      return {
        system,
        name,
        throughput: spreadOf(results.map(({ figures }) => figures.throughput)),
        mean: latency('mean'),
        p50: latency('p50'),
        p99: latency('p99'),
        errors: errors.every((item) => item !== null) ? errors.reduce((sum, item) => sum + item, 0) : null,
      };
    }),
  );
}

function warningsOf(measured: readonly RoundResult[], environment: CompareEnvironment): string[] {
  const warnings = measured.flatMap(({ round, system, name, figures }) => {
    const label = `${system} ${name} in round ${round}`;
    const failed = figures.errors ?? 0;
    const rate = MEASUREMENTS[system].find((item) => item.name === name)?.rate ?? null;
    return [
      ...(failed > 0 ? [`${label} had ${failed} errors, which do not count towards its throughput`] : []),
      ...(figures.p50 === null
        ? [`${label} has no latency, because no operation succeeded in its measured period`]
        : []),
      ...(rate !== null && figures.throughput < ACHIEVED_MIN * rate
        ? [`${label} achieved only ${figures.throughput.toFixed(0)} of ${rate} operations per second`]
        : []),
    ];
  });
  return [...warnings, ...machineWarnings(environment)];
}

function idleOf(idle: Comparison['idle'], rounds: number): IdleSummary | null {
  if (idle.length === 0) return null;
  const spread = spreadOf(idle.map(({ cpuPercent }) => cpuPercent));
  const inRound = (at: number) => idle.find(({ round }) => round === at + 1)?.cpuPercent ?? null;
  return {
    ...spread,
    byRound: Array.from({ length: rounds }, (_, at) => inRound(at)),
    met: spread.median <= IDLE.required,
    required: { atMost: IDLE.required },
    goal: { atMost: IDLE.goal },
  };
}

function diskOf(measured: readonly RoundResult[]): CompareDocument['disk'] {
  const atMost = (value: number | null) => (value === null ? null : { atMost: value });
  return Object.fromEntries(
    DISK_FIGURES.flatMap(({ key, required, goal }): [string, DiskSummary][] => {
      const values = measured.flatMap(({ figures }) => figures[key] ?? []);
      if (values.length === 0) return [];
      const spread = spreadOf(values);
      const met = required === null ? null : spread.median <= required;
      return [[key, { ...spread, required: atMost(required), goal: atMost(goal), met }]];
    }),
  );
}

/** Builds the JSON document from the results of a comparison. */
export function createDocument(
  { measured, idle, failures }: Comparison,
  options: CompareOptions,
  environment: CompareEnvironment,
): CompareDocument {
  const results = RATIOS.map((plan) => ({ plan, result: computeRatio(plan, measured, options.rounds) }));
  const spread = results.flatMap(({ plan, result }): [string, RatioSummary][] => {
    if (result === null) return [];
    const { name, figure, required, goal } = plan;
    const bound = (value: number) => (figure === 'throughput' ? { atLeast: value } : { atMost: value });
    return [
      [name, { ...result, figure, required: bound(required), goal: goal === null ? null : bound(goal) }],
    ];
  });
  return {
    format: FORMAT,
    ...environment,
    options: { ...options, valueBytes: VALUE_BYTES, openRate: OPEN_LOOP_RATE },
    rounds: options.rounds,
    ratios: Object.fromEntries(results.map(({ plan, result }) => [plan.name, result?.median ?? null])),
    spread: Object.fromEntries(spread),
    idleCpuPercent: idleOf(idle, options.rounds),
    disk: diskOf(measured),
    medians: mediansOf(measured),
    measurements: measured.map(({ figures, ...rest }) => ({ ...rest, ...figures })),
    failures,
    warnings: warningsOf(measured, environment),
  };
}

const formatInteger = (value: number) => Math.round(value).toLocaleString('en');
const formatDecimal = (value: number) => value.toFixed(2);

/** Returns the table of throughputs and latencies. Its first row is the header. */
export function medianTable({ medians }: CompareDocument): string[][] {
  const rows = medians.map(({ system, name, throughput, mean, p50, p99, errors }) => [
    `${system} ${name}`,
    formatSpread(throughput, formatInteger),
    ...[mean, p50, p99].map((latency) => formatSpread(latency, formatDecimal)),
    errors === null ? '–' : formatInteger(errors),
  ]);
  return [['median (lowest–highest)', 'operations/s', 'mean ms', 'p50 ms', 'p99 ms', 'errors'], ...rows];
}

function formatBound(bound: Bound | null): string {
  if (bound === null) return '–';
  return 'atLeast' in bound ? `≥ ${bound.atLeast}` : `≤ ${bound.atMost}`;
}

function targetRow(name: string, summary: DiskSummary | RatioSummary | IdleSummary | null = null): string[] {
  if (summary === null) return [name, 'not measured', '', '', ''];
  const { required, goal, met } = summary;
  const verdict = met ? 'met' : 'missed';
  return [
    name,
    formatSpread(summary, formatDecimal),
    formatBound(required),
    formatBound(goal),
    met === null ? '' : verdict,
  ];
}

/** Returns the table of the ratios and of the other figures that have targets. Its first row is the header. */
export function targetTable({ spread, disk, idleCpuPercent }: CompareDocument): string[][] {
  return [
    ['ratio', 'median (lowest–highest)', 'target', 'goal', ''],
    ...RATIOS.map(({ name }) => targetRow(name, spread[name])),
    ...DISK_FIGURES.map(({ key, label }) => targetRow(label, disk[key])),
    targetRow('idle CPU, % of a core', idleCpuPercent),
  ];
}

/** Formats one line that names the missing programs of a skipped system and how to install them. */
export function formatSkipped({ system, missing, install }: SkippedSystem): string {
  return `${system} is skipped: ${missing.join(' and ')} not found; install: ${install}`;
}

/** Describes the rounds, the durations and the data of a comparison. */
export function describeOptions({
  rounds,
  seconds,
  valueBytes,
  fillMegabytes,
}: CompareDocument['options']): string {
  const fill = fillMegabytes === undefined ? '' : `; large values on a store that holds ${fillMegabytes} MB`;
  return `${rounds} rounds, ${seconds} s each, values of ${valueBytes} bytes unless stated${fill}`;
}

/** Describes the versions and the configuration of a system in one line. */
export function describeSystem({ name, versions, setting }: ComparedSystem): string {
  const versionList = Object.entries(versions).map(([program, version]) => `${program} ${version}`);
  return `${name} (${versionList.join(', ')}): ${setting}`;
}

/** Returns one line for each skipped system, failure and warning. */
export function remarksOf({ skipped, failures, warnings }: CompareDocument): string[] {
  return [
    ...skipped.map(formatSkipped),
    ...failures.map(
      ({ round, system, measurement, message }) =>
        `failed: ${system} ${measurement ?? 'start'} in round ${round}: ${message}`,
    ),
    ...warnings.map((text) => `note: ${text}`),
  ];
}

/** Formats a comparison document as human-readable text. */
export function formatDocument(document: CompareDocument): string {
  const { machine, fileSystem, options, systems } = document;
  return [
    `${machine.cpu}, ${machine.cores} cores; data on ${fileSystem}; ${describeOptions(options)}`,
    ...systems.map(describeSystem),
    '',
    textTable(medianTable(document)),
    '',
    textTable(targetTable(document)),
    '',
    ...remarksOf(document),
  ].join('\n');
}
