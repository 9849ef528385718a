/** The output of a chaos run: its progress events, the record of each fault, and the final result. */
import type { HistoryEvent } from '#src/common/history.ts';
import type { CheckReport } from '../check/index.ts';
import type { FaultRequirements } from './bounds.ts';
import type { ClusterSize, RenewalStats } from './cluster/index.ts';
import type { MonitorReport } from './monitor.ts';
import type { Window } from './stats.ts';
import type { LeaderAckWrites, WorkloadHarness } from './workload/index.ts';

/** The options of a run that its result repeats. */
export interface ReportedOptions {
  readonly seed: number;
  /** Time for rounds; a round that has begun is ended. */
  readonly seconds: number;
  /** Part of the rounds with several faults at once. */
  readonly mixed: number;
  readonly clients: number;
  readonly paceMs: number;
  /** The cluster is in zones: every client is kept at work, and bounds are judged. */
  readonly zones?: boolean;
}

/** Something that happened in a run. */
export type ChaosEvent =
  | {
      readonly event: 'started';
      readonly url: string;
      /** Of data and logs; empty: they are somebody else's. */
      readonly directory: string;
      /** Where the run writes; empty: in the default keyspace. */
      readonly keyspace: string;
    }
  | { readonly event: 'fault'; readonly round: number; readonly kind: string; readonly target: string }
  | { readonly event: 'skipped'; readonly round: number; readonly kind: string; readonly reason: string }
  | { readonly event: 'over'; readonly round: number; readonly fault: FaultRecord }
  /** Something of the run is left: in a cluster that is not its own, or the logs of one in which something was broken. */
  | { readonly event: 'left'; readonly text: string }
  | { readonly event: 'checking'; readonly operations: number };

/** One fault of a run. */
export interface FaultRecord {
  readonly round: number;
  readonly kind: string;
  readonly family: string;
  readonly planned: boolean;
  readonly destroys: boolean;
  /** It has damaged bytes, and a node or the scrub has found that out. */
  readonly damaged: boolean;
  readonly target: string;
  /** From the injection to the end of its undoing, µs of the history's clock. */
  readonly window: Window;
  /** What showed that it took effect; empty: nothing did. */
  readonly proof: string;
  /** Why nothing did. */
  readonly problem: string;
  /** From its end until every replica was whole again, ms. */
  readonly wholeMs: number;
  /** The longest time that a partition acknowledged no write, and answered no quorum read of a key that nobody writes, ms. */
  readonly writeGapMs: number;
  readonly readGapMs: number;
}

/** All that a run has shown. */
export interface ChaosRun {
  readonly options: ReportedOptions & ClusterSize;
  /** µs of the history's clock. */
  readonly whole: Window;
  readonly faults: readonly FaultRecord[];
  readonly history: readonly HistoryEvent[];
  readonly check: CheckReport;
  readonly harness: WorkloadHarness;
  readonly monitor: MonitorReport;
  readonly leaderAckWrites: LeaderAckWrites;
  readonly minorityProbes: number;
  /** Rounds of planned changes alone in which nothing was lost. */
  readonly plannedRounds: number;
  /** Requests of abusive clients, and those of them that were refused with OVERLOADED. */
  readonly floodRequests: number;
  readonly floodRefused: number;
  /** Partitions whose replicas could not be compared at the end. */
  readonly uncompared: number;
  /** Faults that could not be injected, by kind. */
  readonly skipped: Readonly<Record<string, number>>;
  /** Faults that have demanded something, and kinds of those that have bounds and could not be injected or confirmed. */
  readonly faultRequirements: readonly FaultRequirements[];
  readonly unconfirmedKinds: readonly string[];
  /** Null: it has renewed no certificates. */
  readonly certificates: RenewalStats | null;
  /** Whether one lane alone writes a key, again and again. */
  isProbed(key: string): boolean;
}
