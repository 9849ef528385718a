/** Waits for the cluster to recover, runs the final checks, and records their failures as violations of `recovery`. */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '#src/common/errors.ts';
import type { Recovery } from './cluster/index.ts';
import { DeadlineError, STEP_DEADLINE_MS, Steps } from './steps.ts';
import type { WorkloadHarness } from './workload/index.ts';

/** The cluster must be healthy again within this time after a round's faults are undone, in ms. */
export const RECOVERY_TIMEOUT_MS = 60_000;
const POLL_MS = 100;

/** A check that the cluster must answer. It rejects with RingkeepError if the cluster does not. */
export interface Check {
  readonly name: string;
  /** The time that the check may take beyond the usual deadline of a step, in ms. */
  readonly extraDurationMs?: number;
  run(): Promise<void>;
}

type Reporter = Pick<WorkloadHarness, 'addViolation' | 'markExercised'>;

/** Turns a cluster's failures into violations, so that the chaos run still ends with a verdict. */
export class Supervisor {
  readonly #recovery: Recovery;
  readonly #reporter: Reporter;
  readonly #steps: Steps;

  constructor(recovery: Recovery, reporter: Reporter, steps: Steps = new Steps()) {
    this.#steps = steps;
    this.#recovery = recovery;
    this.#reporter = reporter;
  }

  /** Runs a check, and resolves with whether it completed. */
  async check({ name, run, extraDurationMs = 0 }: Check): Promise<boolean> {
    try {
      await this.#steps.run(name, run, STEP_DEADLINE_MS + extraDurationMs);
      return true;
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      this.#reporter.addViolation('recovery', null, `${name}: ${error.message}`);
      return false;
    }
  }

  /** Waits until every replica is healthy. Resolves with the time taken, in ms, or with null on timeout. */
  async recover(after: string): Promise<number | null> {
    try {
      const ms = await this.#steps.run(`the recovery after ${after}`, () =>
        this.#recovery.waitUntilHealthy(RECOVERY_TIMEOUT_MS),
      );
      this.#reportExits();
      this.#reporter.markExercised('recovery');
      return ms;
    } catch (error) {
      if (!(error instanceof RingkeepError || error instanceof DeadlineError)) throw error;
      const text = `not recovered ${RECOVERY_TIMEOUT_MS / 1_000} s after ${after}: ${error.message}`;
      this.#reporter.addViolation('recovery', null, text);
      return null;
    }
  }

  /** Runs the checks that follow the last round. A process that exits meanwhile is reported and restarted. */
  async runFinalChecks(checks: readonly Check[]): Promise<void> {
    const ended = new AbortController();
    const restarts = this.#restartExited(ended.signal);
    const ends = await Promise.allSettled([this.#checkAll(checks).finally(() => ended.abort()), restarts]);
    for (const end of ends) if (end.status === 'rejected') throw end.reason;
    this.#reportExits();
  }

  /** Runs the checks in order until one fails. The rest then run concurrently, so that their timeouts do not add up. */
  async #checkAll(checks: readonly Check[]): Promise<void> {
    for (const [at, check] of checks.entries()) {
      if (await this.check(check)) continue;
      await Promise.all(checks.slice(at + 1).map((each) => this.check(each)));
      return;
    }
  }

  async #restartExited(until: AbortSignal): Promise<void> {
    while (!until.aborted) {
      if (this.#reportExits() && (await this.recover('an unexpected exit')) === null) return;
      await delay(POLL_MS);
    }
  }

  /** Reports the exits that no fault explains, and returns whether there were any. */
  #reportExits(): boolean {
    const exits = new Set(this.#recovery.takeUnexplainedExits());
    for (const text of exits) this.#reporter.addViolation('recovery', null, text);
    return exits.size > 0;
  }
}
