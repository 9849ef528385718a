/**
 * How systems are compared: in every round each system in turn is started from a clean directory, loaded, measured and
 * ended, so that whatever changes on the machine meanwhile is spread over all of them.
 * INVARIANT: one system runs at a time, and none is left, nor its directory, whatever happens.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Context, rotateForRound } from '../study/index.ts';
import {
  IDLE,
  type Measured,
  type MeasurementResult,
  type Pace,
  selectMeasurements,
} from './measurements.ts';
import { Processes } from './processes.ts';
import type { RunningSystem, SystemUnderTest } from './system.ts';

/** What kept a system from being measured in a round. */
export interface RoundFailure {
  readonly round: number;
  readonly system: string;
  /** Null: it was not started. */
  readonly measurement: string | null;
  readonly message: string;
}

export interface Comparison {
  readonly measured: readonly Measured[];
  /** CPU of Ringkeep's idle cluster in percent of one core, of the rounds that have it. */
  readonly idle: readonly { readonly round: number; readonly cpuPercent: number }[];
  readonly failures: readonly RoundFailure[];
}

/** Returns figures as a line of progress. */
function formatResult({ throughput, p50, p99, errors }: MeasurementResult): string {
  const failed = errors === null || errors === 0 ? '' : `, ${errors} errors`;
  const latency = `p50 ${p50.toFixed(2)} ms, p99 ${p99.toFixed(2)} ms`;
  return `${Math.round(throughput)} operations per second, ${latency}${failed}`;
}

/** Runs all rounds of the measurements with these names. What fails is noted, and ends the turn of its system. Rejects with the reason of `stopped` only. */
export async function runComparison(
  systems: readonly SystemUnderTest[],
  names: readonly string[],
  pace: Pace,
  context: Context,
): Promise<Comparison> {
  const { stopped, log, failed } = context;
  const processes = new Processes();
  const measured: Measured[] = [];
  const idle: Comparison['idle'][number][] = [];
  const failures: RoundFailure[] = [];

  async function measureSystem(system: SystemUnderTest, round: number, directory: string): Promise<void> {
    const chosen = selectMeasurements(system.name, names);
    let running: RunningSystem | null = null;
    let measurement: string | null = null;
    try {
      running = await system.start({ directory, processes, pace, seed: round, stopped, log });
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

  for (let round = 1; round <= pace.rounds; round += 1) {
    for (const system of rotateForRound(systems, round)) {
      stopped.throwIfAborted();
      log(`round ${round} of ${pace.rounds}: ${system.name}`);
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
