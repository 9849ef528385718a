/** The options of a chaos run, shared by `run.ts` and `rounds.ts`. */
import type { ChaosCluster } from './cluster/index.ts';
import type { SupportedFault, Tuning } from './faults/index.ts';
import type { RoundTiming } from './plan.ts';
import type { ChaosEvent, ReportedOptions } from './run-result.ts';

/** What a run is made of. */
export interface ChaosOptions<C extends ChaosCluster> extends ReportedOptions {
  /** At most so many rounds; default: as many as there is time for. */
  readonly rounds?: number;
  readonly drivers: readonly SupportedFault<C>[];
  /** Faults at once at most, two at least; default: TOGETHER_MAX. */
  readonly together?: number;
  readonly paces?: RoundTiming;
  readonly tuning?: Tuning;
  /** Ends the run early, in good order. */
  readonly signal?: AbortSignal;
  /** Told about what happens, as it does. */
  readonly on?: (event: ChaosEvent) => void;
}
