/** Measures how busy the cores of this machine are during a run, with the work of all programs. */
import { availableParallelism, cpus } from 'node:os';
import { monotonicMs } from '../load/monotonic.ts';
import type { Period } from '../load/phases.ts';
import type { CoreUsage } from './sample.ts';

/** The system counts CPU time in ticks of 10 ms, so a shorter period gives no reliable share. */
const PERIOD_MS_MIN = 500;

interface Reading {
  readonly at: number;
  readonly count: number;
  readonly busyMs: number;
}

function read(): Reading {
  const cores = cpus();
  const busyMs = cores.reduce((sum, { times }) => sum + times.user + times.nice + times.sys + times.irq, 0);
  return { at: monotonicMs(), count: cores.length, busyMs };
}

/** Starts measuring. The returned function stops, and gives the usage in the elapsed part of the period, if known. */
export function measureCores({ from, to }: Period): () => CoreUsage | null {
  const readings: Reading[] = [];
  const timers = [from, to]
    .filter(Number.isFinite)
    .map((at) => setTimeout(() => readings.push(read()), Math.max(0, at - monotonicMs())));
  return () => {
    for (const timer of timers) clearTimeout(timer);
    const [first, last = read()] = readings;
    if (first === undefined || last.count === 0 || last.at - first.at < PERIOD_MS_MIN) return null;
    const busy = (last.busyMs - first.busyMs) / (last.at - first.at) / last.count;
    return { count: last.count, available: availableParallelism(), busy: Math.min(1, busy) };
  };
}
