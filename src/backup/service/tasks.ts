/** Repeats the tasks of the backup service, and keeps track of those that fail. */
import { RingkeepError } from '../../common/errors.ts';
import type { Log } from '../../common/log.ts';
import { pause } from '../pacing/index.ts';

/** The pause after the first failure of a task. */
export const RETRY_MS = 1_000;

type Task = 'archive' | 'backup' | 'report';

/** The tasks of one service. */
export class Tasks {
  readonly #log: Log;
  readonly #signal: AbortSignal;
  readonly #problems = new Map<Task, string>();

  constructor(log: Log, signal: AbortSignal) {
    this.#log = log;
    this.#signal = signal;
  }

  /** Returns the current error of a task. */
  problemOf(task: Task): string | undefined {
    return this.#problems.get(task);
  }

  /** Runs `step`, which resolves with the pause that follows it, until the service stops. */
  async repeat(
    task: Task,
    retryMsMax: number,
    step: () => Promise<number>,
    problem = (): RingkeepError | null => null,
  ): Promise<void> {
    const signal = this.#signal;
    for (let retryMs = RETRY_MS; !signal.aborted; ) {
      try {
        const pauseMs = await step();
        this.#setProblem(task, problem());
        retryMs = RETRY_MS;
        await pause(pauseMs, signal);
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
        if (!signal.aborted) this.#setProblem(task, error);
        await pause(retryMs, signal);
        retryMs = Math.min(2 * retryMs, retryMsMax);
      }
    }
  }

  /** Logs when a task starts to fail, and when it works again. */
  #setProblem(task: Task, error: RingkeepError | null): void {
    const log = this.#log;
    if (error === null) {
      if (this.#problems.delete(task)) log.info(`${task}_recovered`);
      return;
    }
    if (!this.#problems.get(task)?.startsWith(error.code))
      log.warn(`${task}_failed`, { code: error.code, reason: error.message });
    this.#problems.set(task, error.message);
  }
}
