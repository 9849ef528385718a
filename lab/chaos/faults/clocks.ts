/**
 * Wall clock faults, injected with libfaketime. A node is restarted gracefully with a clock that is
 * controlled by a file. The clock then jumps, runs ahead or behind, or runs at a different rate. Monotonic
 * clocks stay correct, as they do when a real wall clock is set.
 * Safety depends on no clock (assumption A4 in docs/concepts/guarantees.md), but values with a TTL and entries of the
 * dedup table expire by the leaders' wall clocks.
 */
import { existsSync, readdirSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { RingkeepError } from '#src/common/errors.ts';
import { type ClusterProcess, eventually, STEP_TIMEOUT_MS } from '../cluster/index.ts';
import { type ActiveFault, type FaultContext, type FaultDriver, pickNode } from './fault.ts';

const CONFIRM_MS = 10_000;
const MINUTE_MS = 60_000;
/**
 * A node under load responds late, so its clock is sampled up to CLOCK_SAMPLES_MAX times, until a round trip
 * takes at most CLOCK_ROUND_TRIP_MS.
 */
const CLOCK_SAMPLES_MAX = 5;
const CLOCK_ROUND_TRIP_MS = 200;
/**
 * The folders searched for libfaketime. Debian's `faketime` package installs it in an architecture subfolder.
 */
const LIBRARY_FOLDERS = ['/usr/lib', '/usr/lib64', '/usr/local/lib'];
const LIBRARY = 'faketime/libfaketimeMT.so.1';
/**
 * The tolerance of a clock measurement. A node's time is read from the HTTP Date header, which has whole
 * seconds.
 */
const RESOLUTION_MS = 1_500;

/** Returns the path of libfaketime, or null if it is not installed. */
function findLibrary(): string | null {
  for (const folder of LIBRARY_FOLDERS) {
    if (!existsSync(folder)) continue;
    for (const name of ['', ...readdirSync(folder).filter((each) => each.includes('-linux-gnu'))]) {
      const path = join(folder, name, LIBRARY);
      if (existsSync(path)) return path;
    }
  }
  return null;
}

const unsupportedReason = (): string | null => (findLibrary() === null ? 'libfaketime not installed' : null);

/**
 * Measures how far a node's wall clock is ahead of the test runner's, in ms, accurate to about a second. It
 * uses the sample with the shortest round trip.
 */
export async function measureClockOffsetMs(node: ClusterProcess): Promise<number> {
  let bestRoundTripMs = Number.POSITIVE_INFINITY;
  let offset = 0;
  for (let times = 0; times < CLOCK_SAMPLES_MAX && bestRoundTripMs > CLOCK_ROUND_TRIP_MS; times += 1) {
    const before = Date.now();
    const { date } = await node.httpGet('/healthz', CONFIRM_MS);
    const after = Date.now();
    if (after - before >= bestRoundTripMs) continue;
    bestRoundTripMs = after - before;
    // The Date header is rounded down to whole seconds, so add 500 ms. Assume that the node generated it
    // halfway through the request.
    offset = date + 500 - (before + after) / 2;
  }
  return offset;
}

/** Controls the wall clock of one process through libfaketime. */
export class FakeClock {
  readonly #node: ClusterProcess;
  readonly #path: string;
  #removeWrapper = (): void => {};

  constructor(node: ClusterProcess) {
    this.#node = node;
    this.#path = `${node.data}-clock`;
  }

  /** Sets the clock. `spec` uses libfaketime's syntax, such as `+300` or `-60 x2`. */
  async set(spec: string): Promise<void> {
    // Replace the file atomically, because libfaketime may read it at any moment.
    await writeFile(`${this.#path}.new`, `${spec}\n`);
    await rename(`${this.#path}.new`, this.#path);
  }

  /** Restarts the node under libfaketime, with its clock set to `spec` from the start. */
  async install(spec: string): Promise<void> {
    await this.set(spec);
    const node = this.#node;
    const path = this.#path;
    this.#removeWrapper = node.wrapLaunch(({ file, args, env }) => {
      const clock = {
        LD_PRELOAD: findLibrary()!,
        FAKETIME_TIMESTAMP_FILE: path,
        FAKETIME_NO_CACHE: '1',
        DONT_FAKE_MONOTONIC: '1',
        NO_FAKE_STAT: '1',
      };
      return { file, args, env: { ...env, ...clock } };
    });
    await node.restart();
  }

  /** Corrects the clock. The node's next start does not use libfaketime. */
  async remove(): Promise<void> {
    this.#removeWrapper();
    // Set the rate explicitly, because libfaketime would otherwise keep the previous rate.
    if (this.#node.running) await this.set('+0 x1');
    else await rm(this.#path, { force: true });
  }
}

function formatOffset(ms: number): string {
  return `${ms < 0 ? '-' : '+'}${(Math.abs(ms) / 1_000).toFixed(0)} s`;
}

/** Restarts a node with its clock set to the libfaketime spec `first`, and then sets the clock to `next`. */
async function injectClockError(
  context: FaultContext,
  description: string,
  [first, next]: readonly [string, string],
  isWrong: (offsetMs: number) => boolean,
): Promise<ActiveFault> {
  const node = await pickNode(context);
  if (!node.running) throw new RingkeepError('NOT_READY', `${node.name} is not running`);
  const clock = new FakeClock(node);
  const undo = async (): Promise<void> => {
    await clock.remove();
    await node.ensureRunning().catch(() => {});
  };
  try {
    await clock.install(first);
    // Wait until the node can lead partitions again, because only a leader's clock matters.
    if (first !== next) await context.cluster.whenHealthy(STEP_TIMEOUT_MS);
    await clock.set(next);
  } catch (error) {
    await undo();
    throw error;
  }
  const confirmed = eventually(
    `the clock error ${description} to show on ${node.name}`,
    async (notYet) => {
      const offset = await measureClockOffsetMs(node).catch(() => 0);
      return isWrong(offset)
        ? `${node.name} reports a time that is off by ${formatOffset(offset)}`
        : notYet(formatOffset(offset));
    },
    CONFIRM_MS,
  );
  confirmed.catch(() => {});
  return { target: `${node.name}, ${description}`, cutOff: [], confirmed, undo };
}

function toFaketimeOffset(ms: number): string {
  return `${ms < 0 ? '-' : '+'}${Math.abs(ms) / 1_000}`;
}

/** Creates a fault in which a node starts with a correct clock that then jumps while the node runs. */
function clockJumpFault(kind: string, direction: 1 | -1, text: string): FaultDriver {
  const inject = (context: FaultContext): Promise<ActiveFault> => {
    const ms = direction * (1 + context.random.integer(5)) * MINUTE_MS;
    const isWrong = (found: number): boolean => Math.abs(found - ms) < RESOLUTION_MS + 1_000;
    return injectClockError(context, formatOffset(ms), ['+0', toFaketimeOffset(ms)], isWrong);
  };
  return { kind, family: 'clock', group: 'surroundings', text, unsupportedReason, inject };
}

const skew: FaultDriver = {
  kind: 'clock-skew',
  family: 'clock',
  group: 'surroundings',
  text: 'one node is restarted with a clock that is 5 to 60 s ahead or behind',
  unsupportedReason,
  inject: (context) => {
    const ms = (5 + context.random.integer(56)) * 1_000 * (context.random.next() < 0.5 ? 1 : -1);
    return injectClockError(
      context,
      formatOffset(ms),
      [toFaketimeOffset(ms), toFaketimeOffset(ms)],
      (found) => Math.abs(found - ms) < RESOLUTION_MS + 1_000,
    );
  },
};

const rate: FaultDriver = {
  kind: 'clock-rate',
  family: 'clock',
  group: 'surroundings',
  text: 'one node is restarted with a clock that runs at half or twice the rate',
  unsupportedReason,
  inject: (context) => {
    const factor = context.random.next() < 0.5 ? '0.5' : '2';
    const spec = `+0 x${factor}`;
    // The thresholds for a fast and for a slow clock differ, because the node's time is read from a header
    // that is rounded down to whole seconds.
    const isWrong = (found: number): boolean => (factor === '2' ? found > 500 : found < -RESOLUTION_MS - 500);
    return injectClockError(context, `x${factor}`, [spec, spec], isWrong);
  },
};

/** All clock faults. They require libfaketime. */
export const CLOCK_FAULTS: readonly FaultDriver[] = [
  clockJumpFault(
    'clock-forward',
    1,
    'the wall clock of one node jumps forward by 1 to 5 minutes, and back at the end',
  ),
  clockJumpFault(
    'clock-back',
    -1,
    'the wall clock of one node jumps back by 1 to 5 minutes, and forward at the end',
  ),
  skew,
  rate,
];
