/** The options of a chaos run, shared by `run.ts` and `rounds.ts`. */
import type { ChaosCluster } from './cluster/index.ts';
import type { SupportedFault, Tuning } from './faults/index.ts';
import type { Interruptions } from './interruptions.ts';
import type { RoundTiming } from './plan.ts';
import type { ChaosEvent, ReportedOptions } from './run-result.ts';

/** The configuration of a chaos run. */
export interface ChaosOptions<C extends ChaosCluster> extends ReportedOptions, Partial<Interruptions> {
  /** The maximum number of rounds. By default, rounds continue until the time is up. */
  readonly rounds?: number;
  readonly drivers: readonly SupportedFault<C>[];
  /** The maximum number of concurrent faults, at least two. The default is CONCURRENT_FAULTS_MAX. */
  readonly together?: number;
  readonly timing?: RoundTiming;
  readonly tuning?: Tuning;
  /** Called with each progress event as it happens. */
  readonly on?: (event: ChaosEvent) => void;
}
