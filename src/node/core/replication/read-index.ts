/**
 * Linearizable reads at the leader (ReadIndex of Raft):
 * note the commit index, confirm the epoch with a quorum by messages sent after the
 * read arrived (one round serves every waiting read), wait until that index is decided, answer. No clock takes part.
 * Only after an entry of the own epoch has committed (`Leader.serving`).
 */

import type { Replica as ReplicaName } from '../../../common/topology.ts';
import type { ConfirmReply } from '../../../wire/protocol/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import type { Machine } from '../state/index.ts';
import type { Leader } from './leader.ts';
import type { Replica } from './replica.ts';

/** Rounds that may be under way at once; what arrives meanwhile waits for the next. */
const ROUNDS_MAX = 4;
/** Idle questions whose answers are still looked for. */
const PROBES_MAX = 64;
/** A confirmation that no client waits for is given up after this, ms. */
const CONFIRM_TIMEOUT_MS = 2_000;
/** A round whose answers are missing is asked again after this, ms. */
const ROUND_RETRY_MS = 200;

interface Read {
  /** Of the client who asks; null: nobody does. */
  readonly handle: RequestHandle | null;
  /** On the core's clock, ms. */
  readonly deadline: number;
  /** Reads and replies, once the read point is decided. */
  readonly onReady: () => void;
}

interface Round {
  readonly round: number;
  readonly reads: Read[];
  readonly readIndex: number;
  readonly grants: Set<string>;
  /** When it was first asked: a grant may answer that message, whatever was sent again since. */
  readonly startedAt: number;
  sentAt: number;
}

/** Confirms and answers the reads of one leadership. */
export class ReadIndex {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  #waiting: Read[] = [];
  readonly #rounds = new Map<number, Round>();
  /** Confirmed, but their index is not decided yet; ascending by index. */
  #confirmed: { readonly readIndex: number; readonly reads: Read[] }[] = [];
  #nextRound = 1;
  /** When idle questions were asked, by their round, oldest first; no read waits for them. */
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

  /** Queues a read; `answer` runs once it may look at the state. */
  read(handle: RequestHandle, onReady: () => void): void {
    if (!this.#leader.hasQuorumContact()) {
      return this.#replica.refuse(handle, 'NO_QUORUM', 'no quorum of voters is responding', 250);
    }
    this.#enqueue({ handle, deadline: handle.deadline, onReady });
  }

  /** Runs `done` once a quorum has confirmed this leader by answers to messages sent from now on, if one does so in time. */
  confirm(done: () => void): void {
    const deadline = this.#host.now + CONFIRM_TIMEOUT_MS;
    this.#enqueue({ handle: null, deadline, onReady: done });
  }

  #enqueue(read: Read): void {
    this.#waiting.push(read);
    this.#replica.hasReads = true;
    this.#replica.markDirty();
  }

  /** Starts a round for the reads that wait. */
  flush(): void {
    if (!this.#leader.serving || this.#waiting.length === 0 || this.#rounds.size >= ROUNDS_MAX) return;
    const reads = this.#waiting;
    this.#waiting = [];
    const readIndex = this.#replica.log.commitIndex;
    const round: Round = {
      round: this.#nextRound++,
      reads,
      readIndex,
      grants: new Set(),
      startedAt: this.#host.now,
      sentAt: this.#host.now,
    };
    if (this.#leader.isSelfVoter) round.grants.add(this.#replica.meta.replica);
    this.#rounds.set(round.round, round);
    this.#sendConfirms(round);
    this.#tryCompleteRound(round);
  }

  #sendConfirms(round: Round): void {
    for (const progress of this.#leader.progress.values()) {
      if (!progress.isVoter || round.grants.has(progress.replica.id)) continue;
      this.#leader.send(progress.replica, {
        body: 'confirm',
        confirm: { round: round.round, commitIndex: this.#replica.log.commitIndex },
      });
    }
  }

  /** Asks a replica for a confirmation that no read waits for: a heartbeat where an append would ask for too much. */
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
    if (granted) progress.contactAt = Math.max(progress.contactAt, this.#recordGrant(from, round));
    else if (promiseEpoch > this.#leader.epoch) this.#leader.onHigherPromise(progress, promiseEpoch);
  }

  /** A voter confirmed that it has promised no higher epoch since the round was first asked. Returns when that was, ms. */
  #recordGrant(replica: string, number: number): number {
    const round = this.#rounds.get(number);
    if (round === undefined) return this.#probes.get(number) ?? Number.NEGATIVE_INFINITY;
    round.grants.add(replica);
    this.#tryCompleteRound(round);
    return round.startedAt;
  }

  #tryCompleteRound(round: Round): void {
    if (round.grants.size < this.#leader.quorum) return;
    this.#rounds.delete(round.round);
    this.#confirmed.push({ readIndex: round.readIndex, reads: round.reads });
    this.serve();
    if (this.#waiting.length > 0) this.#replica.markDirty();
  }

  /** Answers the reads whose index is decided. */
  serve(): void {
    if (this.#confirmed.length === 0) return;
    const decided = this.#machine.decidedIndex;
    const ready = this.#confirmed.filter(({ readIndex }) => readIndex <= decided);
    if (ready.length === 0) return;
    this.#confirmed = this.#confirmed.filter(({ readIndex }) => readIndex > decided);
    for (const { reads } of ready) for (const read of reads) read.onReady();
  }

  /** Asks again where answers are missing, and ends what is past its deadline. */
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
      else if (reads.length < round.reads.length) round.reads.splice(0, round.reads.length, ...reads);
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

  /** The leadership ends: nothing that waits may be answered. */
  end(): void {
    const rounds = [...this.#rounds.values()].flatMap((round) => round.reads);
    const confirmed = this.#confirmed.flatMap(({ reads }) => reads);
    for (const read of [...this.#waiting, ...rounds, ...confirmed]) this.#fail(read, 'NOT_LEADER', 'deposed');
    this.#waiting = [];
    this.#rounds.clear();
    this.#confirmed = [];
  }
}
