/** Defines the controller's tuning options, with their defaults and the reasons for those defaults. */
import { PROTOCOL_MAX, SEAL_GRACE_MS } from '../../../common/limits.ts';
import type { AckLevel, MoveSettings } from '../../../common/topology.ts';
import type { DetectorOptions } from './failure-detector.ts';

/** The parameters for forming a new cluster. */
export interface BootstrapOptions {
  /** Number of nodes to wait for before the cluster is formed. */
  readonly initialNodes: number;
  readonly partitions: number;
  readonly replicationFactor: number;
  /** The acknowledgement level for writes that do not specify one. Defaults to ACK_QUORUM. */
  readonly ack?: AckLevel;
  /** The initial settings for replica moves. Defaults to MOVE_SETTINGS. */
  readonly moves?: MoveSettings;
}

/**
 * The default controller options. Times are in ms. `bootstrap` has no default, because the operator must
 * specify the size of the cluster.
 */
export const CONTROLLER_DEFAULTS = {
  /** The initial delay before an unanswered Seal or Prepare is resent. It doubles up to `resendMsMax`. */
  // Seals are small and idempotent. A reconnect triggers an immediate resend, so this delay only covers lost
  // messages.
  resendMs: 100,
  resendMsMax: 1_000,
  /** How long to wait for the remaining Seal replies after a quorum of each voter set has answered. */
  sealGraceMs: SEAL_GRACE_MS,
  /** A recorded leader is failed over if it does not report that it leads within this time. */
  // Taking the lead needs one topology push and one fsync, so a second is generous even on a stalled machine.
  leadTimeoutMs: 1_500,
  /**
   * A new leader is failed over if it commits nothing within this time. The time doubles with each
   * consecutive failure, up to `establishMsMax`.
   */
  // Followers may have to truncate and refill their logs before the leader can commit.
  establishMs: 3_000,
  establishMsMax: 60_000,
  /** A change of voters is reverted if its epoch is not established within this time. */
  reconfigureMs: 10_000,
  /**
   * How long the target of a planned change has to catch up with the leader. After that, the old leader has
   * `requiredSealMs` to answer the Seal.
   */
  prepareMs: 3_000,
  requiredSealMs: 1_500,
  /**
   * If a leader stays paused this long without a planned change by this controller, another controller is
   * assumed to have abandoned its change, and a new epoch is started.
   */
  // This is longer than a healthy planned change takes, so that two controllers do not interrupt each other's
  // changes.
  resumeMs: 1_500,
  /** The initial delay after a partition's planned change has failed. It doubles up to `planBackoffMsMax`. */
  planBackoffMs: 2_000,
  planBackoffMsMax: 60_000,
  /** The maximum delay before replicas are again transferred to a node whose disk filled up. */
  // The delay is long because an operator has to free disk space.
  fullBackoffMsMax: 600_000,
  /** Leaders are balanced only after this long without a failover or a node joining or leaving. */
  balanceAfterMs: 3_000,
  /** Leaders are balanced by request load only after every leader has been in place for this long. */
  // This covers several of the load samples that nodes take every 5 s.
  loadSteadyMs: 20_000,
  // The minimum gain, in requests per second, that justifies a handover. A hundred requests cost a node about
  // 10 ms per second, and a handover blocks the partition's writers for about as long.
  loadGainMin: 100,
  /** Moves are planned automatically only after the set of nodes has been unchanged for this long. */
  // The delay lets one plan cover several nodes that join at about the same time.
  settleMs: 3_000,
  /**
   * The interval between checks of whether replicas need to move. Also the delay before a move whose target
   * node is unavailable is abandoned.
   */
  planEveryMs: 1_000,
  /** The maximum number of moves in one plan. The remaining moves go into the next plan. */
  planMovesMax: 2_000,
  /**
   * The maximum number of concurrent planned changes for balancing and repairs. `drainMax` is the limit for
   * handovers from draining nodes.
   */
  plannedMax: 2,
  drainMax: 16,
  /** The delay before a failed read of the topology store is retried. */
  storeRetryMs: 1_000,
  /** The controller becomes quiescent and ticks less often after it has been idle for this long. */
  // This exceeds `settleMs` and `balanceAfterMs`, so that quiescence does not delay the moves and balancing
  // that follow a change.
  quiesceAfterMs: 4_000,
  /**
   * The maximum number of keys in one compare-and-swap during cluster formation (etcd allows 128 operations).
   */
  bootstrapChunk: 100,
  /** The highest protocol version that the router supports. The protocol gate never exceeds it. */
  protocolMax: PROTOCOL_MAX as number,
};

/** The complete options of a controller. */
export interface ControllerOptions extends Readonly<typeof CONTROLLER_DEFAULTS> {
  readonly bootstrap: BootstrapOptions;
  readonly detector?: Partial<DetectorOptions>;
}
