/**
 * What servers cost while nobody asks them anything. Read from Linux's /proc alone, since a question over the network would be
 * work; by the scheduler's nanoseconds, since an idle process uses only a few ticks of 10 ms in a whole measurement.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { monotonicMs } from '../load/monotonic.ts';
import { readProcessStats, type Server } from './sampler.ts';

/** CPU time so far in ms, by thread. */
export type ThreadTimes = ReadonlyMap<string, number>;

const NS_PER_MS = 1e6;

/** Returns the times of a process's threads, or its ticks as one thread where the kernel keeps none; null: it is not to be seen. */
export function readThreadTimes(pid: number): ThreadTimes | null {
  const ticks = readProcessStats(pid);
  if (ticks === null) return null;
  const times = new Map<string, number>();
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      const ns = Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'), 10);
      if (ns > 0) times.set(thread, ns / NS_PER_MS);
    } catch {
      // The thread has ended, or the kernel has no such file.
    }
  }
  return times.size > 0 ? times : new Map([['all', ticks.cpuMs]]);
}

/** Returns the CPU between two looks in ms. A thread that has ended takes nothing away; a new one counts whole. */
export function usedMs(before: ThreadTimes, after: ThreadTimes): number {
  return [...after].reduce((sum, [thread, ms]) => sum + ms - (before.get(thread) ?? 0), 0);
}

/**
 * Lets servers settle, then resolves with the CPU of all of them together in percent of one core; null if one of them cannot be
 * seen (not on Linux, or ended). The caller has disconnected its clients. Rejects when stopped.
 */
export async function measureIdle(
  servers: readonly Pick<Server, 'pid'>[],
  { settleSeconds, seconds }: { readonly settleSeconds: number; readonly seconds: number },
  stopped: AbortSignal,
): Promise<number | null> {
  const sampleAfter = async (waitSeconds: number) => {
    await delay(waitSeconds * 1_000, undefined, { signal: stopped });
    return {
      at: monotonicMs(),
      times: servers.map(({ pid }) => (pid === null ? null : readThreadTimes(pid))),
    };
  };
  const first = await sampleAfter(settleSeconds);
  const last = await sampleAfter(seconds);
  let cpuMs = 0;
  for (const [at, before] of first.times.entries()) {
    const after = last.times[at];
    if (!before || !after) return null;
    cpuMs += usedMs(before, after);
  }
  return (100 * cpuMs) / (last.at - first.at);
}
