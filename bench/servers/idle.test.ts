import { describe, expect, it } from 'vitest';
import { measureIdle, readThreadTimes, usedMs } from './idle.ts';

const PACE = { settleSeconds: 0, seconds: 0.01 };
const running = new AbortController().signal;

describe('the CPU of idle servers', () => {
  it('counts all CPU time of new threads, and is not reduced by threads that have ended', () => {
    const times = (byThread: Record<string, number>) => new Map(Object.entries(byThread));
    expect(usedMs(times({ main: 10, ended: 500 }), times({ main: 10.25, fresh: 2 }))).toBe(2.25);
  });

  it.runIf(process.platform === 'linux')('is read from the threads of a process', async () => {
    expect(usedMs(new Map(), readThreadTimes(process.pid)!)).toBeGreaterThan(0);
    expect(await measureIdle([{ pid: process.pid }], PACE, running)).toBeGreaterThanOrEqual(0);
  });

  it('is unknown if one server cannot be observed', async () => {
    expect(await measureIdle([{ pid: process.pid }, { pid: 2 ** 22 + 1 }], PACE, running)).toBeNull();
    expect(await measureIdle([{ pid: null }], PACE, running)).toBeNull();
  });

  it('is not awaited when the study is stopped', async () => {
    await expect(measureIdle([], { ...PACE, seconds: 3_600 }, AbortSignal.abort())).rejects.toThrow();
  });
});
