/**
 * Serves linearizable reads on the leader with Raft's ReadIndex algorithm. The leader records its commit
 * index, confirms its epoch with a quorum using messages sent after the read arrived, waits until that index
 * is decided, and then replies. One confirmation round serves all waiting reads, and correctness does not
 * depend on clocks. Rounds start only after an entry of the leader's own epoch has committed
 * (`Leader.serving`).
 */

import { spliceAll } from '../../../common/arrays.ts';
import type { Replica as ReplicaName } from '../../../common/topology.ts';
import type { ConfirmReply } from '../../../wire/protocol/index.ts';
import { type Host, markAwaitingQuorum, markReplicated, type RequestHandle } from '../host/index.ts';
import type { Machine } from '../state/index.ts';
import type { Leader } from './leader.ts';
import type { Replica } from './replica.ts';

/**
 * The maximum number of concurrent rounds in which the leader asks the voters to confirm its leadership.
 * Further reads wait for the next round.
 */
const ROUNDS_MAX = 4;
/**
 * The maximum number of remembered send times of confirmation requests that only serve as heartbeats (see
 * `ReadIndex.probe`).
 */
const PROBES_MAX = 64;
/**
 * The timeout of a leadership confirmation that the node needs for its own purposes, and that therefore has
 * no client deadline.
 */
const CONFIRM_TIMEOUT_MS = 2_000;
/** A confirmation request is resent to the voters that have not replied within this time. */
const ROUND_RETRY_MS = 200;

interface Read {
  /** The client's request, or null if the node needs the leadership confirmed for its own purposes. */
  readonly handle: RequestHandle | null;
  /** The time at which the read times out, in ms on the core's monotonic clock. */
  readonly deadline: number;
  /** Performs the read and replies. Called once leadership is confirmed and the read index is decided. */
  readonly onReady: () => void;
}

interface Round {
  readonly round: number;
  readonly reads: Read[];
  readonly readIndex: number;
  readonly grants: Set<string>;
  /**
   * The time at which the round's confirmation requests were first sent. A voter's reply may answer that
   * first message rather than a resend, so it proves that the voter accepted this leader only as of this
   * time.
   */
  readonly startedAt: number;
  sentAt: number;
}

/** Confirms leadership for the linearizable reads of one epoch, and runs each read when it is safe. */
export class ReadIndex {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  #waiting: Read[] = [];
  readonly #rounds = new Map<number, Round>();
  /** The reads of confirmed rounds whose read index is not decided yet, in ascending order of that index. */
  #confirmed: { readonly readIndex: number; readonly reads: Read[] }[] = [];
  #nextRound = 1;
  /**
   * The send times of the confirmation requests that only serve as heartbeats, by round number, oldest first.
   * No read waits for their replies.
   */
  readonly #probes = new Map<number, number>();

  constructor(replica: Replica, leader: Leader) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
  }

  get isIdle(): boolean {
    return this.#waiting.length + this.#rounds.size + this.#confirmed.length === 0;
  }

  /** Queues a linearizable read. `onReady` runs once the state can safely be read. */
  read(handle: RequestHandle, onReady: () => void): void {
    if (!this.#leader.hasQuorumContact()) {
      return this.#replica.refuse(handle, 'NO_QUORUM', 'no quorum of voters is responding', 250);
    }
    // Until a new leader serves, its reads wait for that and not for the followers' confirmation.
    if (this.#leader.serving) markAwaitingQuorum(handle, this.#host.now);
    this.#enqueue({ handle, deadline: handle.deadline, onReady });
  }

  /**
   * Calls `done` once a quorum has confirmed this leader in reply to messages sent after this call. If that
   * does not happen in time, `done` is never called.
   */
  confirm(done: () => void): void {
    const deadline = this.#host.now + CONFIRM_TIMEOUT_MS;
    this.#enqueue({ handle: null, deadline, onReady: done });
  }

  #enqueue(read: Read): void {
    this.#waiting.push(read);
    this.#replica.hasReads = true;
    this.#replica.markDirty();
  }

  /** Starts a confirmation round for the waiting reads. */
  flush(): void {
    if (!this.#leader.serving || this.#waiting.length === 0 || this.#rounds.size >= ROUNDS_MAX) return;
    const reads = this.#waiting;
    this.#waiting = [];
    for (const { handle } of reads) if (handle?.appendedAt === 0) markAwaitingQuorum(handle, this.#host.now);
    const readIndex = this.#replica.log.commitIndex;
    const round: Round = {
      round: this.#nextRound++,
      reads,
      readIndex,
      grants: new Set(),
      startedAt: this.#host.now,
      sentAt: this.#host.now,
    };
    if (this.#leader.voters.includesLeader) round.grants.add(this.#replica.meta.replica);
    this.#rounds.set(round.round, round);
    this.#sendConfirms(round);
    this.#tryCompleteRound(round, '');
  }

  #sendConfirms(round: Round): void {
    for (const progress of this.#leader.voters.followers) {
      if (round.grants.has(progress.replica.id)) continue;
      this.#leader.send(progress.replica, {
        body: 'confirm',
        confirm: { round: round.round, commitIndex: this.#replica.log.commitIndex },
      });
    }
  }

  /**
   * Sends a replica a confirmation request that no read waits for. It serves as the heartbeat when an append
   * would refer to entries that the replica lacks.
   */
  probe(to: ReplicaName): void {
    const round = this.#nextRound++;
    this.#probes.set(round, this.#host.now);
    for (const oldest of this.#probes.keys()) {
      if (this.#probes.size <= PROBES_MAX) break;
      this.#probes.delete(oldest);
    }
    const confirm = { round, commitIndex: this.#replica.log.commitIndex };
    this.#leader.send(to, { body: 'confirm', confirm });
  }

  onReply(from: string, { granted, round, promiseEpoch }: ConfirmReply): void {
    const progress = this.#leader.progress.get(from);
    if (progress === undefined || !progress.isVoter) return;
    progress.lastSeenAt = this.#host.now;
    if (granted) this.#leader.voters.recordContact(progress, this.#recordGrant(progress.replica, round));
    else if (promiseEpoch > this.#leader.epoch) this.#leader.onHigherPromise(progress, promiseEpoch);
  }

  /**
   * Records a voter's confirmation that it has promised no higher epoch. Returns the time in ms at which the
   * round was first sent, or -Infinity if the round is no longer known.
   */
  #recordGrant(replica: ReplicaName, number: number): number {
    const round = this.#rounds.get(number);
    if (round === undefined) return this.#probes.get(number) ?? Number.NEGATIVE_INFINITY;
    round.grants.add(replica.id);
    this.#tryCompleteRound(round, replica.node);
    return round.startedAt;
  }

  /** Completes a round if a quorum has confirmed it. `follower` is the node that has just replied, if any. */
  #tryCompleteRound(round: Round, follower: string): void {
    if (round.grants.size < this.#leader.voters.quorum) return;
    for (const { handle } of round.reads)
      if (handle !== null) markReplicated(handle, this.#host.now, follower);
    this.#rounds.delete(round.round);
    this.#confirmed.push({ readIndex: round.readIndex, reads: round.reads });
    this.serve();
    if (this.#waiting.length > 0) this.#replica.markDirty();
  }

  /** Runs the confirmed reads whose read index is decided. */
  serve(): void {
    if (this.#confirmed.length === 0) return;
    const decided = this.#machine.decidedIndex;
    const ready = this.#confirmed.filter(({ readIndex }) => readIndex <= decided);
    if (ready.length === 0) return;
    this.#confirmed = this.#confirmed.filter(({ readIndex }) => readIndex > decided);
    for (const { reads } of ready) for (const read of reads) read.onReady();
  }

  /** Resends unanswered confirmation requests, and fails the reads that are past their deadline. */
  tick(): void {
    const { now } = this.#host;
    for (const round of this.#rounds.values()) {
      if (now - round.sentAt < ROUND_RETRY_MS) continue;
      round.sentAt = now;
      this.#sendConfirms(round);
    }
    this.#waiting = this.#expire(this.#waiting, now);
    for (const [number, round] of this.#rounds) {
      const reads = this.#expire(round.reads, now);
      if (reads.length === 0) this.#rounds.delete(number);
      else if (reads.length < round.reads.length) spliceAll(round.reads, 0, round.reads.length, reads);
    }
    this.#confirmed = this.#confirmed.map(({ readIndex, reads }) => ({
      readIndex,
      reads: this.#expire(reads, now),
    }));
  }

  #expire(reads: Read[], now: number): Read[] {
    if (!reads.some(({ deadline }) => deadline <= now)) return reads;
    const code = this.#leader.hasQuorumContact() ? 'DEADLINE_EXCEEDED' : 'NO_QUORUM';
    const remaining: Read[] = [];
    for (const read of reads) {
      if (read.deadline > now) remaining.push(read);
      else this.#fail(read, code, 'the leadership could not be confirmed in time');
    }
    return remaining;
  }

  #fail(read: Read, code: 'DEADLINE_EXCEEDED' | 'NO_QUORUM' | 'NOT_LEADER', message: string): void {
    if (read.handle !== null) this.#replica.refuse(read.handle, code, message);
  }

  /** Fails all pending reads with `NOT_LEADER` when the leadership ends. */
  end(): void {
    const rounds = [...this.#rounds.values()].flatMap((round) => round.reads);
    const confirmed = this.#confirmed.flatMap(({ reads }) => reads);
    for (const read of [...this.#waiting, ...rounds, ...confirmed])
      this.#fail(read, 'NOT_LEADER', 'this node is no longer the leader');
    this.#waiting = [];
    this.#rounds.clear();
    this.#confirmed = [];
  }
}
