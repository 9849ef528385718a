/**
 * Plans the section of a comparison. In every round, each system in turn is started in an empty directory,
 * loaded with records, measured and stopped, so that changes in machine conditions affect all systems alike.
 * INVARIANT: only one system runs at a time, and its processes and directory are removed even on failure.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import {
  type Context,
  rotateForRound,
  type Sequence,
  type SequencePlan,
  type Table,
} from '../study/index.ts';
import {
  type CompareOptions,
  caseNameOf,
  IDLE,
  type Measurement,
  type MeasurementResult,
  RATIOS,
  selectMeasurements,
  VALUE_BYTES,
} from './measurements.ts';
import { Processes } from './processes.ts';
import type { RunningSystem, SystemUnderTest } from './system.ts';

const TABLES: readonly Table[] = [
  {
    metrics: [
      { key: 'throughput', label: 'ops/s' },
      { key: 'mean', label: 'mean ms' },
      { key: 'p50', label: 'p50 ms' },
      { key: 'p99', label: 'p99 ms' },
      { key: 'errors', label: 'errors' },
    ],
  },
  {
    title: 'disk',
    metrics: [
      { key: 'writtenPerValueByte', label: 'bytes written per byte of value and node' },
      { key: 'storeOverLiveData', label: 'store / live data' },
      { key: 'spaceOverLiveData', label: 'store and WAL / live data' },
    ],
  },
  { title: 'without load', metrics: [{ key: 'cpuPercent', label: 'CPU, % of a core' }] },
];

/** A fixed-rate (open-loop) measurement that achieves less than this fraction of its rate gets a note. */
const ACHIEVED_MIN = 0.95;

function notesOf({ rate }: Measurement, { errors, p50, throughput }: MeasurementResult): string[] {
  const notes: string[] = [];
  if (errors) notes.push(`${errors} errors, which do not count towards the throughput`);
  if (p50 === null) notes.push('no operation succeeded in the measured period');
  if (rate !== null && throughput < ACHIEVED_MIN * rate)
    notes.push(`achieved only ${throughput.toFixed(0)} of ${rate} operations per second`);
  return notes;
}

function caseNamesOf({ name: system }: SystemUnderTest, names: readonly string[]): string[] {
  const { measurements, idle } = selectMeasurements(system, names);
  return [...measurements, ...(idle ? [IDLE] : [])].map(({ name }) => caseNameOf(system, name));
}

function describeSystem({ name, versions, setting }: SystemUnderTest): string {
  const versionList = Object.entries(versions()).map(([program, version]) => `${program} ${version}`);
  return `${name} (${versionList.join(', ')}): ${setting}`;
}

/**
 * Returns the plan that runs the measurements listed in `names`. If a system fails, its remaining measurements in
 * that round are skipped.
 */
export function planComparison(
  systems: readonly SystemUnderTest[],
  names: readonly string[],
  options: CompareOptions,
  { directory: parent, stopped, log }: Context,
): SequencePlan & { readonly notes: readonly string[] } {
  const sequenceOf = (system: SystemUnderTest, round: number): Sequence => ({
    names: caseNamesOf(system, names),
    async run(record) {
      const { measurements, idle } = selectMeasurements(system.name, names);
      const directory = mkdtempSync(join(parent, `${system.name}-`));
      const processes = new Processes();
      let running: RunningSystem | null = null;
      try {
        running = await system.start({ directory, processes, options, seed: round, stopped, log });
        for (const measurement of measurements) {
          stopped.throwIfAborted();
          const result = await running.measure(measurement);
          record(caseNameOf(system.name, measurement.name), {
            values: { ...result },
            notes: notesOf(measurement, result),
          });
        }
        if (idle)
          record(caseNameOf(system.name, IDLE.name), {
            values: { cpuPercent: (await running.idle?.()) ?? null },
          });
      } finally {
        await running?.stop();
        await processes.stopServers();
        rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
      }
    },
  });
  const { rounds, seconds, fillMegabytes } = options;
  const fill = fillMegabytes === undefined ? '' : `; large values on a store that holds ${fillMegabytes} MB`;
  return {
    name: 'comparison',
    description: `measurements of ${seconds} s, values of ${VALUE_BYTES} bytes unless stated${fill}`,
    tables: TABLES,
    ratios: RATIOS,
    notes: systems.map(describeSystem),
    cases: systems.flatMap((system) => caseNamesOf(system, names)).map((name) => ({ name })),
    rounds,
    continueOnFailure: true,
    sequences: (round) => rotateForRound(systems, round).map((system) => sequenceOf(system, round)),
  };
}
