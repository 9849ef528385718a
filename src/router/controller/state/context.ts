/**
 * The state that the parts of the controller share, and the one way to write a partition's record. Each partition has a
 * record (confirmed by the store) and what this controller run remembers about the present attempt; the latter may be
 * lost at any time without harm.
 */
import type { Random } from '../../../common/random.ts';
import type {
  Leader,
  Membership,
  MoveSettings,
  PartitionRecord,
  Replica,
  StoredAccess,
} from '../../../common/topology.ts';
import type { AckName, SealReply, StuckVoter } from '../../../wire/protocol/index.ts';
import { type ControllerEvent, Outbox } from './effects.ts';
import { NodeRegistry } from './nodes.ts';
import type { ControllerOptions } from './options.ts';
import { checkTransition } from './record-rules.ts';
import type { Goal, VoterMove } from './store-entries.ts';
import { StoreView } from './store-view.ts';

/** When something was last sent to a node, on which of its streams, and how long to wait before sending it again. */
export interface LastSend {
  readonly at: number;
  readonly stream: number;
  readonly backoffMs: number;
}

/** A planned change under way. From the first Prepare on, a new epoch always follows. */
export interface PlannedChange {
  readonly reason: 'drain' | 'balance' | 'outside' | 'repair' | 'move' | 'resume';
  /** The epoch and leader that it starts from. */
  readonly epoch: number;
  readonly leader: Leader;
  /** Replica that is brought level. */
  readonly target: string;
  /** Replica that should lead afterwards. */
  readonly preferred: string;
  /** The new voters, or null for a hand-over. */
  readonly voters: readonly Replica[] | null;
  readonly startedAt: number;
  lastPrepare: LastSend | undefined;
  /** The reservation that was sent for it, and when it was confirmed: then the old leader's Seal answer is waited for. */
  reservationId: string;
  reservedAt: number | null;
  /** The old leader did not answer: what follows is an unplanned failover. */
  unplanned: boolean;
}

/** Everything about one partition. Times are monotonic ms. */
export class PartitionState {
  readonly partition: number;
  record: PartitionRecord | null = null;
  /** Since when the record has its present epoch and leader, and its present configuration, for this controller. */
  recordSince = 0;
  configurationSince = 0;
  readonly sealReplies = new Map<string, SealReply>();
  readonly sealsSent = new Map<string, LastSend>();
  quorumAt: number | null = null;
  change: PlannedChange | null = null;
  /** Highest promise heard of; `refused` is the (epoch, reservation) that some replica would not seal. */
  highestPromise = 0;
  refusedReservation = '';
  /** Record revision that a fresh read has confirmed although promises contradict it. */
  verifiedRevision = 0;
  rebuilding = false;
  /** Since when a rebuild has lacked evidence, and what was last logged of that. */
  fenced: { readonly since: number; loggedReason: string } | null = null;
  /** Records of this partition known from elsewhere: nodes' topologies, a store that went back. Newest by epoch. */
  unverifiedRecords: PartitionRecord[] = [];
  /** The reservation was found, not made, at the start: it is not joined (a restored store may have forgotten its leader). */
  loadedLeaderless = false;
  /** The record was found at the start, and not compared yet with what a quorum of its sets has sworn to (`stale-records.ts`). */
  needsQuorumCheck = false;
  lastLeader: Leader | null = null;
  /** Since when the leader has been paused although no change of ours is under way. */
  pausedSince: number | null = null;
  failures = 0;
  changeFailures = 0;
  changeNotBefore = 0;
  /** The move that is under way or is to begin. */
  move: VoterMove | null = null;
  /** Node that this partition is counted for in `leaderCounts`. */
  countedLeader: string | null = null;
  unavailableReason = 'not led yet';

  constructor(partition: number) {
    this.partition = partition;
  }
}

/** What operators change of how replicas are placed and moved. */
export type MoveConfiguration = Partial<MoveSettings & { readonly replicationFactor: number }>;

/** What operators have asked for and the store does not have yet. */
class PendingCommands {
  /** Default levels by keyspace; the empty one is the cluster. */
  readonly acks = new Map<string, AckName>();
  readonly membership = new Map<string, Membership>();
  configuration: MoveConfiguration = {};
  /** The latest policy that was offered. */
  access: StoredAccess | null = null;
  /** To plan at once, also after an abort; to end the plan that runs. */
  planRequested = false;
  abortRequested = false;
}

/** What this run knows of moves beside the stored plan. */
class MovePlannerState {
  /** When it was last looked whether anything is to be moved, and as of which configurations. */
  checkedAt = Number.NEGATIVE_INFINITY;
  checkedKey = '';
  /** The goal as text, and since when it is that. */
  goalKey = '';
  goalSince = 0;
  /** The last goal that nothing had to be moved for. */
  settledGoal: Goal | null = null;
  /** Grows with every change of a partition's voters. */
  configurationChanges = 0;
  /** Voters that should go and have nowhere to go, and as of which configurations and nodes. */
  stuck: readonly StuckVoter[] = [];
  stuckKey = '';
  /** Nodes whose disk got full while something was copied to them: until when nothing is, and how often it has happened. */
  readonly full = new Map<string, { readonly until: number; readonly times: number }>();
  /** Of moves that do not go on: why. */
  readonly waiting = new Map<VoterMove, string>();
}

/** What the parts work on. */
export class Context {
  readonly options: ControllerOptions;
  readonly random: Random;
  readonly nodes: NodeRegistry;
  readonly store = new StoreView();
  readonly partitions = new Map<number, PartitionState>();
  readonly leaderCounts = new Map<string, number>();
  /** Since when no failover was needed and no node came or went. */
  stableSince = 0;
  /** When it was last looked at what leaders take. */
  loadCheckedAt = Number.NEGATIVE_INFINITY;
  /** Confirmed since the last push. */
  readonly dirtyRecords = new Set<number>();
  readonly dirtyNodes = new Set<string>();
  dirtyCluster = false;
  readonly pending = new PendingCommands();
  readonly moves = new MovePlannerState();
  outbox = new Outbox();

  constructor(options: ControllerOptions, random: Random) {
    this.options = options;
    this.random = random;
    this.nodes = new NodeRegistry(options.detector);
  }
}

/** Adds a structured log line. */
export function emit(
  context: Context,
  level: ControllerEvent['level'],
  event: string,
  fields: Readonly<Record<string, string | number | boolean>>,
): void {
  context.outbox.events.push({ level, event, ...fields });
}

/** Sends the compare-and-swap of a partition's record, after checking that the rules allow it. */
export function writeRecord(context: Context, state: PartitionState, next: PartitionRecord): void {
  checkTransition(state.record, next);
  context.store.write([{ key: `partition/${state.partition}`, revision: next.revision, value: next }]);
}

/** Counts the partition's leadership for `node` (null: nobody), so that ties can go to the node with the fewest. */
export function updateLeaderCount(context: Context, state: PartitionState, node: string | null): void {
  const add = (id: string | null, by: number): void => {
    if (id !== null) context.leaderCounts.set(id, (context.leaderCounts.get(id) ?? 0) + by);
  };
  add(state.countedLeader, -1);
  add(node, 1);
  state.countedLeader = node;
}

/** Returns whether a message is due again: never sent, sent on an older stream, or unanswered for its pause. */
export function isResendDue(sent: LastSend | undefined, now: number, stream: number): boolean {
  return sent?.stream !== stream || now - sent.at >= sent.backoffMs;
}

/** Returns the note for a message sent now: its pause doubles up to the longest one. */
export function recordSend(
  context: Context,
  sent: LastSend | undefined,
  now: number,
  stream: number,
): LastSend {
  const { resendMs, resendMsMax } = context.options;
  const isResend = sent?.stream === stream;
  return { at: now, stream, backoffMs: isResend ? Math.min(sent.backoffMs * 2, resendMsMax) : resendMs };
}

/** Returns `first` doubled `times` times, at most `most`. */
export function backoff(initialMs: number, maxMs: number, doublings: number): number {
  return Math.min(maxMs, initialMs * 2 ** Math.min(doublings, 30));
}

/** Remembers a promise. A higher one than before makes an earlier check of the store worthless. */
export function recordPromise(state: PartitionState, epoch: number): void {
  if (epoch <= state.highestPromise) return;
  state.highestPromise = epoch;
  if (state.record === null || epoch > state.record.epoch) state.verifiedRevision = 0;
}
