/**
 * Decides what a chaos run does after a step has thrown an error, missed its deadline or been interrupted, and
 * whether the cluster or the tool is to blame.
 * INVARIANT: the cluster is blamed only if it does not recover after the faults have been undone.
 */
import type { Interruptions } from './interruptions.ts';
import type { RunFailure } from './run-result.ts';
import { DeadlineError, type Steps } from './steps.ts';
import type { Supervisor } from './supervision.ts';

/** Ends a step after the second Ctrl-C, or after a failure that is recorded already. */
export class GivenUpError extends Error {}

/** The parts of a chaos run that `Failures` uses. */
export interface FailuresContext {
  readonly options: Partial<Interruptions>;
  readonly steps: Steps;
  readonly supervisor: Pick<Supervisor, 'recover'>;
  readonly rounds: { abandon(): Promise<void> };
}

function describe(error: unknown): string {
  return error instanceof DeadlineError ? error.message : String(error);
}

/** Runs the parts of a chaos run, and collects their failures instead of throwing them. */
export class Failures {
  readonly all: RunFailure[] = [];
  readonly #context: FailuresContext;
  #isOnCluster = false;
  /** True during `runStep`. The report and the cleanup need these steps, so Ctrl-C does not end them. */
  #isInOwnStep = false;

  constructor(context: FailuresContext) {
    this.#context = context;
    const { steps, options } = context;
    const { signal, hurry, crash } = options;
    signal?.addEventListener('abort', () => steps.emit({ event: 'interrupted' }));
    hurry?.addEventListener('abort', () => {
      if (!this.#isInOwnStep) steps.giveUp(new GivenUpError('the run was interrupted'));
    });
    crash?.addEventListener('abort', () => {
      this.#blameTool(crash.reason);
      if (this.#isOnCluster) steps.giveUp(new GivenUpError('the tool has failed'));
    });
  }

  get #isGivenUp(): boolean {
    const { hurry, crash } = this.#context.options;
    return hurry?.aborted === true || crash?.aborted === true;
  }

  #blameTool(error: unknown): void {
    if (error instanceof GivenUpError) return;
    const message = describe(error);
    const stack = error instanceof Error && !(error instanceof DeadlineError) ? (error.stack ?? '') : '';
    this.#context.steps.emit({ event: 'failed', message });
    this.all.push({ blame: 'tool', message, stack });
  }

  /**
   * Runs steps that wait for the cluster, and undoes all faults if one of them fails. Resolves with whether none has
   * failed. After a failure the data cannot be verified, because the step may still be changing the cluster.
   */
  async runOnCluster(action: () => Promise<void>): Promise<boolean> {
    if (this.#isGivenUp) return false;
    const { steps, rounds } = this.#context;
    this.#isOnCluster = true;
    try {
      await action();
      return true;
    } catch (error) {
      this.#isOnCluster = false;
      steps.giveUp(new GivenUpError('a concurrent step has failed'));
      if (error instanceof DeadlineError) steps.emit({ event: 'failed', message: error.message });
      else this.#blameTool(error);
      await rounds.abandon();
      if (error instanceof DeadlineError) await this.#assignBlame(error);
      return false;
    } finally {
      this.#isOnCluster = false;
    }
  }

  async #assignBlame({ message }: DeadlineError): Promise<void> {
    try {
      const hasRecovered = (await this.#context.supervisor.recover('a missed deadline')) !== null;
      this.all.push({
        blame: hasRecovered ? 'tool' : 'cluster',
        message: `${message}; without faults, the cluster ${hasRecovered ? 'was healthy' : 'did not recover'}`,
        stack: '',
      });
    } catch (error) {
      this.#blameTool(error);
    }
  }

  /** Runs a step of the tool's own. Resolves with its result, or with null if it has failed. */
  async runStep<T>(name: string, action: () => Promise<T>, deadlineMs?: number): Promise<T | null> {
    this.#isInOwnStep = true;
    try {
      return await this.#context.steps.run(name, action, deadlineMs);
    } catch (error) {
      this.#blameTool(error);
      return null;
    } finally {
      this.#isInOwnStep = false;
    }
  }
}
