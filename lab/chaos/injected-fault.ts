/** One fault of a round, from its injection until it is undone: its evidence, and the probes of the nodes that it cuts off. */
import { RingkeepError } from '#src/common/errors.ts';
import type { ActiveFault, FaultDriver } from './faults/index.ts';
import type { MinorityProbes } from './workload/index.ts';

/** The properties of a `FaultDriver` that are still needed once its fault has been injected. */
export type FaultKind = Pick<FaultDriver, 'kind' | 'family' | 'planned' | 'destroys' | 'damages'>;

/** Tracks a fault that was injected in the current round. */
export class InjectedFault {
  readonly driver: FaultKind;
  readonly active: ActiveFault;
  /** When the injection began, in µs on the clock of `nowUs`. */
  readonly from: number;
  readonly probes: MinorityProbes | null;
  /** The evidence that the fault took effect (`proof`), or the reason why there is none (`problem`). */
  evidence = { proof: '', problem: 'it was undone before there was any evidence' };
  /** Resolves when the fault has given its evidence, or has failed to. */
  readonly settled: Promise<void>;
  #undone: Promise<void> | null = null;

  constructor(driver: FaultKind, active: ActiveFault, from: number, probes: MinorityProbes | null) {
    this.driver = driver;
    this.active = active;
    this.from = from;
    this.probes = probes;
    this.settled = active.confirmed.then(
      (proof) => {
        this.evidence = { proof, problem: '' };
        // Messages that were sent before the cut may arrive until there is evidence of it.
        probes?.start();
      },
      (error: unknown) => {
        this.evidence = { proof: '', problem: String(error) };
      },
    );
  }

  /** True if the fault is known to have taken effect, and `undo` has not been called. */
  get isInEffect(): boolean {
    return this.evidence.proof !== '' && this.#undone === null;
  }

  /**
   * Undoes the fault, once. A failure to restart a process is ignored here, because the following wait for a healthy
   * cluster reports it.
   */
  undo(): Promise<void> {
    this.#undone ??= this.#undo();
    return this.#undone;
  }

  async #undo(): Promise<void> {
    await this.probes?.stop();
    if ((await this.active.isActive?.()) === false)
      this.evidence = { proof: '', problem: 'it was healed from outside the run, or `up` did not answer' };
    else this.probes?.judge();
    try {
      await this.active.undo();
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
    }
  }
}
