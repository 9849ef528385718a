/**
 * Fits the load of a chaos run to the machine. The test runner has all clients and proxies every link, so once it is
 * saturated, a run measures the runner and not the cluster. The utilization of its event loop includes the time that
 * it waits for a core, and therefore also rises if the servers or other programs use up the machine.
 * INVARIANT: the slowdown changes only while no fault is active, so that the load never eases in response to one.
 */
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import type { WorkloadHarness } from './workload/index.ts';

/** The utilization to aim at. The rest is for what faults add: restarts, catching up, and timed writes. */
const UTILIZATION = 0.4;
const SAMPLE_MS = 500;
/** The largest change after one sample, as a factor. */
const CHANGE_MAX = 1.5;
/** A run begins with this slowdown. With a lighter load, a fault would meet too few operations to test anything. */
export const SLOWDOWN_MAX = 32;

/** The warm-up ends once the machine bears this slowdown, or after WARM_UP_MS_MAX. */
const WARM_SLOWDOWN = 16;
const WARM_UP_MS_MAX = 15_000;
const WARM_UP_STEP_MS = 1_500;

/** Returns the slowdown to use after a sample in which the event loop had `utilization`, from 0 to 1. */
export function nextSlowdown(slowdown: number, utilization: number): number {
  const change = Math.min(CHANGE_MAX, Math.max(1 / CHANGE_MAX, utilization / UTILIZATION));
  return Math.min(SLOWDOWN_MAX, Math.max(1, slowdown * change));
}

/**
 * Returns the further factor for all pauses while a split of a partition is timed, from 1 to 4. The split's copy and its
 * timed writers cost the same on every machine, so a slow one has to make room for them.
 */
export function reliefForSplit(slowdown: number): number {
  return Math.max(1, (4 * slowdown) / SLOWDOWN_MAX);
}

/** Adjusts the harness's slowdown for `ms`, or until `signal` is aborted. */
export async function fitLoad(
  harness: Pick<WorkloadHarness, 'slowdown'>,
  ms: number,
  signal?: AbortSignal,
): Promise<void> {
  const samples = Math.ceil(ms / SAMPLE_MS);
  for (let taken = 0; taken < samples && signal?.aborted !== true; taken += 1) {
    const before = performance.eventLoopUtilization();
    await delay(ms / samples);
    harness.slowdown = nextSlowdown(harness.slowdown, performance.eventLoopUtilization(before).utilization);
  }
}

/** Returns the longest warm-up. `slack` widens the time bounds, so they need less of it. */
export function warmUpMsMax(slack: number): number {
  return Math.max(2, Math.ceil(WARM_UP_MS_MAX / slack / WARM_UP_STEP_MS)) * WARM_UP_STEP_MS;
}

/**
 * Fits the load before the first round. Until V8 has compiled the code, even the lightest load saturates a slow
 * machine, and a time bound would measure the compiler.
 */
export async function warmUp(
  harness: Pick<WorkloadHarness, 'slowdown'>,
  slack: number,
  signal?: AbortSignal,
): Promise<void> {
  const msMax = warmUpMsMax(slack);
  for (let ms = WARM_UP_STEP_MS; ms < msMax && harness.slowdown > WARM_SLOWDOWN; ms += WARM_UP_STEP_MS)
    await fitLoad(harness, WARM_UP_STEP_MS, signal);
  await fitLoad(harness, WARM_UP_STEP_MS, signal);
}
