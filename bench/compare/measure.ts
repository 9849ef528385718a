/**
 * Runs the rounds of a comparison. In every round, each system in turn is started in an empty directory,
 * loaded with records, measured and stopped, so that changes in machine conditions affect all systems alike.
 * INVARIANT: only one system runs at a time, and its processes and directory are removed even on failure.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Context, rotateForRound } from '../study/index.ts';
import {
  type CompareOptions,
  IDLE,
  type MeasurementResult,
  type RoundResult,
  selectMeasurements,
} from './measurements.ts';
import { Processes } from './processes.ts';
import type { RunningSystem, SystemUnderTest } from './system.ts';

/** An error that prevented a system from being measured in one round. */
export interface RoundFailure {
  readonly round: number;
  readonly system: string;
  /** The name of the measurement that failed. Null if the system failed to start. */
  readonly measurement: string | null;
  readonly message: string;
}

export interface Comparison {
  readonly measured: readonly RoundResult[];
  /** CPU usage of the idle Ringkeep cluster in percent of one core, for each round that measured it. */
  readonly idle: readonly { readonly round: number; readonly cpuPercent: number }[];
  readonly failures: readonly RoundFailure[];
}

/** Formats the result of a measurement as one line of progress output. */
function formatResult({ throughput, p50, p99, errors }: MeasurementResult): string {
  const failed = errors === null || errors === 0 ? '' : `, ${errors} errors`;
  const latency =
    p50 === null || p99 === null
      ? 'no latency measured'
      : `p50 ${p50.toFixed(2)} ms, p99 ${p99.toFixed(2)} ms`;
  return `${Math.round(throughput)} operations per second, ${latency}${failed}`;
}

/**
 * Runs all rounds of the measurements listed in `names`. If a system fails, the failure is recorded and the
 * system's remaining measurements in that round are skipped. Rejects only if the abort signal
 * `context.stopped` fires, with its reason.
 */
export async function runComparison(
  systems: readonly SystemUnderTest[],
  names: readonly string[],
  options: CompareOptions,
  context: Context,
): Promise<Comparison> {
  const { stopped, log, failed } = context;
  const processes = new Processes();
  const measured: RoundResult[] = [];
  const idle: Comparison['idle'][number][] = [];
  const failures: RoundFailure[] = [];

  async function measureSystem(system: SystemUnderTest, round: number, directory: string): Promise<void> {
    const chosen = selectMeasurements(system.name, names);
    let running: RunningSystem | null = null;
    let measurement: string | null = null;
    try {
      running = await system.start({ directory, processes, options, seed: round, stopped, log });
      for (const next of chosen.measurements) {
        stopped.throwIfAborted();
        measurement = next.name;
        const figures = await running.measure(next);
        measured.push({ round, system: system.name, name: next.name, figures });
        log(`  ${system.name} ${next.name}: ${formatResult(figures)}`);
      }
      measurement = IDLE.name;
      const cpuPercent = chosen.idle ? ((await running.idle?.()) ?? null) : null;
      if (cpuPercent !== null) {
        idle.push({ round, cpuPercent });
        log(`  ${system.name} ${IDLE.name}: ${cpuPercent.toFixed(2)} % of a core`);
      }
    } catch (error) {
      const message = failed(`  ${system.name} ${measurement ?? 'start'}`, error);
      failures.push({ round, system: system.name, measurement, message });
    } finally {
      await running?.stop();
      await processes.stopServers();
    }
  }

  for (let round = 1; round <= options.rounds; round += 1) {
    for (const system of rotateForRound(systems, round)) {
      stopped.throwIfAborted();
      log(`round ${round} of ${options.rounds}: ${system.name}`);
      const directory = join(context.directory, `${system.name}-${round}`);
      mkdirSync(directory);
      try {
        await measureSystem(system, round, directory);
      } finally {
        rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
      }
    }
  }
  return { measured, idle, failures };
}
