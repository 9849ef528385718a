/**
 * The time by which leases, locks and what is cached grow old. It is the process's, unless the cluster runs in this process, inside a
 * test that steers it. Deadlines of requests never go by it.
 */

export interface LeaseClock {
  /** How often it has leapt: what was read before says nothing of now. */
  readonly leaps: number;
  /** Monotonic ms. */
  now(): number;
  /** Runs something once, and keeps no process alive for it. The function that it returns prevents that. */
  after(ms: number, run: () => void | Promise<void>): () => void;
}

/** The process's. */
export const processLeaseClock: LeaseClock = {
  leaps: 0,
  now: () => performance.now(),
  after: (ms, run) => {
    const timer = setTimeout(run, Math.max(0, ms)).unref();
    return () => clearTimeout(timer);
  },
};

const TEST_CLOCKS = Symbol.for('ringkeep.steeredClocks');
/** Global, since a runner may load the package anew for the program under test. */
const shared = globalThis as { [TEST_CLOCKS]?: Map<string, LeaseClock> };

/** Returns those of the clusters in this process, by each of their addresses. */
export function testClocks(): Map<string, LeaseClock> {
  shared[TEST_CLOCKS] ??= new Map();
  return shared[TEST_CLOCKS];
}

/** Returns the clock of the cluster that is at these addresses now. */
export function leaseClockFor(endpoints: readonly string[]): LeaseClock {
  const clocks = shared[TEST_CLOCKS];
  if (clocks === undefined) return processLeaseClock;
  for (const [address, clock] of clocks) if (endpoints.includes(address)) return clock;
  return processLeaseClock;
}
