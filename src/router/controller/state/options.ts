/** What a controller can be tuned by: each number with its meaning, its default and the reason for that. */
import { PROTOCOL_MAX, SEAL_GRACE_MS } from '../../../common/limits.ts';
import type { AckLevel, MoveSettings } from '../../../common/topology.ts';
import type { DetectorOptions } from './failure-detector.ts';

/** How a new cluster is made. */
export interface BootstrapOptions {
  /** Number of nodes to wait for before the cluster is formed. */
  readonly initialNodes: number;
  readonly partitions: number;
  readonly replicationFactor: number;
  /** At which level writes are acknowledged that name none; absent: ACK_QUORUM. */
  readonly ack?: AckLevel;
  /** How replicas are moved; absent: MOVE_SETTINGS. */
  readonly moves?: MoveSettings;
}

/** Times in ms. Bootstrap has no default: the operator says how large the cluster is. */
export const CONTROLLER_DEFAULTS = {
  /** First and longest pause between two Seals to a silent replica, and between two Prepares. */
  // Seals are idempotent and small; a lost stream resends at once, so this covers lost messages only.
  resendMs: 100,
  resendMsMax: 1_000,
  /** After a quorum of each set has answered, how long the others are waited for. */
  sealGraceMs: SEAL_GRACE_MS,
  /** A recorded leader that does not lead within this is failed over. */
  // A push and one fsync: a second is long even on a stalled machine.
  leadTimeoutMs: 1_500,
  /** One that leads but has committed nothing within this is failed over; doubled with every failure in a row. */
  // Followers may have to cut and refill their logs first.
  establishMs: 3_000,
  establishMsMax: 60_000,
  /** A reconfiguration that is not established within this is reverted. */
  reconfigureMs: 10_000,
  /** A planned change's target has this long to become level, then the old leader this long to answer the Seal. */
  prepareMs: 3_000,
  requiredSealMs: 1_500,
  /** A leader that is paused for this long without a planned change of ours was forgotten by another controller. */
  // Longer than a healthy change takes, so that two controllers do not cut each other's changes short.
  resumeMs: 1_500,
  /** First and longest pause after a failed planned change of a partition. */
  planBackoffMs: 2_000,
  planBackoffMsMax: 60_000,
  /** Longest pause before something is copied to a node again whose disk got full. */
  // Somebody has to make room.
  fullBackoffMsMax: 600_000,
  /** The cluster has been quiet for this long before leaders are balanced. */
  balanceAfterMs: 3_000,
  /** All leaders have led for this long before they are balanced by the requests that they take, and so many per second make it worth while. */
  // Several looks of the nodes at what they take, every 5 s.
  loadSteadyMs: 20_000,
  // A hundred requests cost a node some 10 ms of a second; a hand-over keeps the partition's writers waiting about as long.
  loadGainMin: 100,
  /** Nodes have neither come nor gone for this long before moves are planned by themselves. */
  // Several nodes that join together are planned for together.
  settleMs: 3_000,
  /** Between two looks at whether anything is to be moved, and before a move whose target is away is given up. */
  planEveryMs: 1_000,
  /** Moves in one plan; what is left comes in the next one. */
  planMovesMax: 2_000,
  /** Planned changes at the same time, for balance and repairs, and for drains. */
  plannedMax: 2,
  drainMax: 16,
  /** Before a failed read of the store is repeated. */
  storeRetryMs: 1_000,
  /** Nothing has been done for this long before ticks become rare. */
  // Longer than `settleMs` and `balanceAfterMs`: what follows a change is not delayed.
  quiesceAfterMs: 4_000,
  /** Keys in one compare-and-swap while the cluster is formed (etcd allows 128 operations). */
  bootstrapChunk: 100,
  /** The highest protocol version that the router speaks. The protocol gate is never above it. */
  protocolMax: PROTOCOL_MAX as number,
};

/** All that a controller goes by. */
export interface ControllerOptions extends Readonly<typeof CONTROLLER_DEFAULTS> {
  readonly bootstrap: BootstrapOptions;
  readonly detector?: Partial<DetectorOptions>;
}
