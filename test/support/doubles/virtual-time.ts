/**
 * Provides time that passes only when a test says so, for code that uses the timers and clocks of its
 * process. The in-memory transport of client-network.ts uses neither, so it keeps running.
 */
import { afterEach, beforeEach, vi } from 'vitest';

const STEP_MS = 10;
/** A request and its answer take fewer turns of the event loop. */
const TURNS = 6;

/** Gives every test of a file its own time, from zero. The file's name must end in `.timers.test.ts`. */
export function useVirtualTime(): void {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance', 'Date'] });
  });
  afterEach(() => {
    vi.useRealTimers();
  });
}

/**
 * Like virtual time, but it advances automatically, by a millisecond whenever nothing is pending. So a stall
 * of the process takes no time.
 */
export function useAutoAdvancingTime(): void {
  useVirtualTime();
  beforeEach(() => {
    let isOn = true;
    const passing = (async () => {
      for (await settle(); isOn && vi.isFakeTimers(); await settle()) vi.advanceTimersByTime(1);
    })();
    return () => {
      isOn = false;
      return passing;
    };
  });
}

/** Lets pending work finish, without any time passing. */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < TURNS; turn += 1) await new Promise((resolve) => setImmediate(resolve));
}

/** Lets time pass. */
export async function advanceTime(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += STEP_MS) {
    vi.advanceTimersByTime(Math.min(STEP_MS, ms - passed));
    await settle();
  }
}

/** Resolves with the result of a promise, and advances time as far as that takes. Fails after `limitMs`. */
export async function advanceUntilSettled<T>(promise: Promise<T>, limitMs = 60_000): Promise<T> {
  let ended = false;
  const end = (): void => {
    ended = true;
  };
  promise.then(end, end);
  await settle();
  for (let passed = 0; !ended; passed += STEP_MS) {
    if (passed > limitMs) throw new Error(`not ended within ${limitMs} ms`);
    await advanceTime(STEP_MS);
  }
  return promise;
}
