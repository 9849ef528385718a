/**
 * Detects conditions that make benchmark results unreliable, such as a client bottleneck, data stored in
 * memory instead of on disk, or reads that found no value.
 */

import { maxOf } from '#src/common/arrays.ts';
import type { ClusterInfo } from '../experiment.ts';
import { latencyOf } from '../load/histogram.ts';
import type { Environment, Machine } from '../servers/machine.ts';
import type { Settings } from '../settings.ts';
import type { Step } from './merge.ts';
import type { RunResult } from './run-result.ts';

/** The event loop utilization above which operations queue in the client, making it the bottleneck. */
export const BUSY_MAX = 0.9;
/** The p99 delay between scheduled and actual starts above which the client is reported as lagging. */
const START_DELAY_MS_MAX = 10;
/**
 * The fraction of a run's operations that may be overdue but not yet started when the run ends, without
 * causing a warning. It allows for timer granularity.
 */
const BACKLOG_SHARE_MAX = 0.01;
/** The highest load average per core at which the machine counts as idle. */
const IDLE_LOAD_MAX = 0.25;

function rateSuffix(rate: number | null): string {
  return rate === null ? '' : ` at ${rate} operations per second`;
}

function runWarnings(run: RunResult, rate: number | null, settings: Settings): string[] {
  const { counts, clients } = run;
  const startDelay = run.startDelay === null ? null : latencyOf(run.startDelay);
  const warnings: string[] = [];
  const busiest = maxOf(clients.map(({ busy }) => busy));
  if (!settings.spin && busiest > BUSY_MAX) {
    const share = `${Math.round(100 * busiest)} %`;
    warnings.push(
      `a client process was busy ${share} of the time${rateSuffix(rate)}: it was the bottleneck; ` +
        'use more --processes or another machine',
    );
  }
  const isBacklog = counts.backlog > counts.started * BACKLOG_SHARE_MAX;
  if (isBacklog) {
    warnings.push(
      `${counts.backlog} operations were due and had not started at the end${rateSuffix(rate)}; ${counts.abandoned} never started and are not included in the percentiles`,
    );
  } else if (startDelay !== null && startDelay.p99 > START_DELAY_MS_MAX) {
    warnings.push(
      `operations started up to ${startDelay.p99.toFixed(1)} ms late (p99)${rateSuffix(rate)}: the ` +
        'latencies include this delay',
    );
  }
  if (settings.load && counts.absent > 0) warnings.push(`${counts.absent} reads found no value`);
  return warnings;
}

/** Returns the warnings of all runs, without duplicates. */
export function warningsOf(steps: readonly Step[], settings: Settings, cluster: ClusterInfo): string[] {
  const warnings = steps.flatMap(({ rate, runs }) => runs.flatMap((run) => runWarnings(run, rate, settings)));
  if (cluster.fileSystem === 'tmpfs') {
    warnings.push(
      'the data is in memory (tmpfs): syncs cost nothing there; set TMPDIR to a folder on a disk',
    );
  }
  if (cluster.sampled.length === 0) {
    warnings.push('no server process was found to sample; give their metrics URLs with --prometheus');
  }
  if (cluster.spawned) warnings.push('servers and clients shared one machine');
  if (settings.kill !== null && settings.rate === null) {
    warnings.push(
      'in a closed loop, gaps include times when all operations were waiting on other partitions: ' +
        'use --target',
    );
  }
  return [...new Set(warnings)];
}

/**
 * Returns warnings about the environment of a study whose clusters and load generators share this machine.
 */
export function machineWarnings({
  fileSystem,
  loadAverage,
  machine,
}: Pick<Environment, 'fileSystem' | 'loadAverage'> & { readonly machine: Machine }): string[] {
  const warnings: string[] = [];
  if (fileSystem === 'tmpfs')
    warnings.push('the data is in memory (tmpfs), where syncs cost nothing: use --data');
  if (loadAverage > IDLE_LOAD_MAX * machine.cores) {
    warnings.push(`the machine was not idle: its load average was ${loadAverage.toFixed(1)} at the start`);
  }
  return [...warnings, 'servers and load generators shared one machine'];
}
