/**
 * What one call of the benchmark is to do: YCSB's parameters with the options of this one, all defaults filled in.
 */

import type { ClusterEndpoint } from '#src/cli/shared/index.ts';
import type { RequestedShape } from '#src/cli/up/layout.ts';
import type { AccessOptions, Ack, ReadLevel } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import type { ArrivalKind } from './load/arrivals.ts';
import type { Variant } from './load/messages.ts';
import type { SweepPlan } from './report/knee.ts';
import type { KillPlan } from './servers/failover.ts';
import type { Server } from './servers/sampler.ts';
import type { Parameters } from './workload/parameters.ts';
import type { Workload } from './workload/workload.ts';

export interface Settings {
  /** Null: one is started, of the shape `spawn`. It has no credentials. */
  readonly url: string | null;
  /** The way into the cluster at `url`, and what its clients connect with if that is something else. Default: it is open. Never shown. */
  readonly reach?: ClusterEndpoint;
  readonly access?: AccessOptions;
  readonly spawn: RequestedShape;
  readonly workload: Workload;
  /** `a` to `f`; null: made up of parameters. */
  readonly workloadName: string | null;
  readonly mode: 'routed' | 'direct';
  readonly ack: Ack;
  readonly read: ReadLevel;
  /** Write the records before the first run. */
  readonly load: boolean;
  readonly processes: number;
  readonly runs: number;
  readonly warmUpMs: number;
  /** Of the measured part; null: until `operations` have ended. */
  readonly durationMs: number | null;
  /** Null: until the time is up. */
  readonly operations: number | null;
  /** Operations per second; null: a closed loop. Of a sweep, it is not used. */
  readonly rate: number | null;
  readonly arrival: ArrivalKind;
  /** Over all processes. */
  readonly inFlightMax: number;
  readonly requestTimeoutMs: number;
  readonly drainMs: number;
  readonly spin: boolean;
  readonly seed: number;
  readonly sweep: SweepPlan | null;
  readonly kill: KillPlan | null;
  /** Servers that are asked over HTTP. */
  readonly servers: readonly Server[];
  readonly variant?: Variant;
}

const SECOND_MS = 1_000;
const DURATION_MS = 10 * SECOND_MS;
const CLOSED_IN_FLIGHT = 64;
/** Per process, in an open loop: a bound for memory, not for speed. */
const OPEN_IN_FLIGHT = 4_096;

/** How long, how fast and how many at once, as YCSB's parameters say it, with defaults that YCSB has not. */
export function paceOf(
  parameters: Parameters,
  processes: number,
  isSweep: boolean,
): Pick<Settings, 'durationMs' | 'operations' | 'rate' | 'inFlightMax'> {
  const { operationCount, maxExecutionTimeS, threadCount, target } = parameters;
  const open = target !== null || isSweep;
  const byTime = maxExecutionTimeS !== null ? maxExecutionTimeS * SECOND_MS : null;
  return {
    durationMs: byTime ?? (operationCount === null ? DURATION_MS : null),
    operations: operationCount,
    rate: target,
    inFlightMax: threadCount ?? (open ? OPEN_IN_FLIGHT * processes : CLOSED_IN_FLIGHT),
  };
}

/** @throws RingkeepError INVALID_ARGUMENT for options that do not go together */
export function checkSettings(settings: Settings): Settings {
  const { kill, sweep, url, durationMs, operations, rate, processes } = settings;
  const refuse = (text: string) => {
    throw new RingkeepError('INVALID_ARGUMENT', text);
  };
  if (kill !== null) {
    if (url !== null) refuse('--kill needs a spawned cluster: use --spawn instead of --url');
    if (sweep !== null) refuse('--kill and --sweep cannot be used together');
    if (durationMs === null || operations !== null)
      refuse('--kill needs a timed run: set maxexecutiontime and omit operationcount');
    else if (kill.second * SECOND_MS >= durationMs) refuse('--kill is after the end of the run');
  }
  if (sweep !== null && rate !== null && sweep.rates.length > 0) {
    refuse('--sweep already lists the rates: omit target');
  }
  if (operations !== null && operations < processes) refuse('operationcount is less than one per process');
  return settings;
}
