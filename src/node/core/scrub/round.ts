/**
 * The leader's part of the scrub: proposes one now and then and when it is asked to, collects what the voters tell, and
 * judges. It never waits for ever: who is not heard of any more is left out, and the verdict says so.
 * INVARIANT: a replica is called damaged by its peers only against equal hashes of a quorum of voters; without one, the
 * disagreement is reported and nothing else happens.
 * INVARIANT: one round at a time; who asks meanwhile is told of that one.
 */

import { SCRUB_PROGRESS_TIMEOUT_MS, SCRUB_PROTOCOL } from '../../../common/limits.ts';
import type { Replica as ReplicaName } from '../../../common/topology.ts';
import {
  blankScrub,
  type PartitionScrub,
  type Scrub,
  type ScrubState,
} from '../../../wire/protocol/index.ts';
import type { Host } from '../host/index.ts';
import type { Leader, Replica } from '../replication/index.ts';
import type { Machine } from '../state/index.ts';
import type { ScrubScheduler } from './scheduler.ts';

/** A voter that sends nothing at all for so long does not scrub either. */
const VOTER_TIMEOUT_MS = 3_000;
/** A verdict is told again this often, in case it was lost. */
const DAMAGE_NOTICE_RETRY_MS = 1_000;
/** Whoever is still heard of so long after a verdict has not taken it: it was restarted, and knows of no scrub any more. */
const DAMAGE_NOTICE_TIMEOUT_MS = 5_000;
/** A voter that speaks an earlier version says nothing before its end: it gets so many times what the first to end has taken. */
const LEGACY_TIMEOUT_FACTOR = 4;

/** What a voter has told of the present round. */
interface VoterResult {
  readonly voter: ReplicaName;
  /** Empty until it is known. */
  hash: string;
  damaged: boolean;
  lastUpdateAt: number;
}

function nodesOf(replicas: readonly ReplicaName[]): string {
  return replicas.map(({ node }) => node).join(', ');
}

/** The rounds of one leadership, one after the other. */
export class ScrubRound {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #scheduler: ScrubScheduler;
  #nextAt: number;
  #running = false;
  #beganAt = 0;
  /** What the first voter to end has taken, ms; Infinity: none has. */
  #fastestMs = Number.POSITIVE_INFINITY;
  #index = 0;
  #results = new Map<string, VoterResult>();
  /** Of the present round, or of the last one. */
  #status: PartitionScrub | null = null;
  /** Asked for and not begun. */
  #requested: PartitionScrub | null = null;
  /** Since when what was asked for cannot begin; Infinity: it can. */
  #blockedAt = Number.POSITIVE_INFINITY;
  /** Voters of the last round that differ, and the hash that they should have. */
  #diverged: readonly ReplicaName[] = [];
  #noticeRetryAt = 0;
  #noticeDeadline = 0;

  constructor(replica: Replica, leader: Leader, scheduler: ScrubScheduler) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
    this.#scheduler = scheduler;
    const { now, options } = this.#host;
    // Spread from the start, so that the partitions of a node never scrub in step.
    this.#nextAt = now + options.random() * options.scrubIntervalMs;
  }

  /** Asks for a scrub now. Returns what will be known of it, here and later on: it changes as the round goes on. */
  request(): PartitionScrub {
    const status = this.#status;
    // Those that it has found are being replaced, which ends this leadership: nothing new can be learned before.
    const found = status !== null && status.damaged.length + status.differing.length > 0;
    if (status !== null && (this.#running || found)) return status;
    this.#requested ??= blankScrub(this.#replica.partition);
    this.#replica.markDirty();
    return this.#requested;
  }

  get isIdle(): boolean {
    return !this.#running && this.#requested === null && this.#diverged.length === 0;
  }

  tick(): void {
    if (this.#running) this.#checkTimeouts();
    if (this.#running) return;
    if (this.#diverged.length > 0) this.#retryDamageNotice();
    if (this.#requested === null && this.#host.now < this.#nextAt) return;
    const reason = this.#blockingReason();
    if (reason !== '') return this.#postpone(reason);
    this.#blockedAt = Number.POSITIVE_INFINITY;
    if (this.#scheduler.tryBeginRound()) this.#begin();
    else if (this.#requested !== null) this.#requested.reason = 'waiting for other scrubs to finish';
  }

  #blockingReason(): string {
    if (!this.#leader.serving) return 'its leader has committed nothing yet';
    if (this.#leader.isPaused) return 'its leader is about to change';
    return this.#host.diskFull ? 'the disk of its leader is full' : '';
  }

  #postpone(reason: string): void {
    const requested = this.#requested;
    const { now } = this.#host;
    if (requested === null) return;
    requested.reason = reason;
    this.#blockedAt = Math.min(this.#blockedAt, now);
    if (now - this.#blockedAt < SCRUB_PROGRESS_TIMEOUT_MS) return;
    requested.state = 'SCRUB_UNDECIDED';
    this.#requested = null;
    this.#blockedAt = Number.POSITIVE_INFINITY;
  }

  #begin(): void {
    const { voters } = this.#leader;
    const { now, options } = this.#host;
    this.#nextAt = now + options.scrubIntervalMs;
    this.#results = new Map(
      voters.map((voter) => [voter.id, { voter, hash: '', damaged: false, lastUpdateAt: now }] as const),
    );
    this.#diverged = [];
    this.#status = this.#requested ?? blankScrub(this.#replica.partition);
    this.#requested = null;
    this.#running = true;
    this.#beganAt = now;
    this.#fastestMs = Number.POSITIVE_INFINITY;
    this.#index = this.#leader.append({ kind: 'scrub' });
    Object.assign(this.#status, { index: this.#index, voters: voters.length, reason: '' });
  }

  /** Takes what a replica tells of the present round. */
  onReport(from: string, scrub: Scrub): void {
    const voterResult = this.#results.get(from);
    const index = scrub.index === 0 ? scrub.underWay : scrub.index;
    const status = this.#status;
    if (!this.#running || index !== this.#index || voterResult === undefined || status === null) return;
    if (voterResult.hash !== '' || voterResult.damaged) return;
    const { now } = this.#host;
    voterResult.lastUpdateAt = now;
    voterResult.hash = scrub.hash;
    voterResult.damaged = scrub.damaged;
    if (voterResult.hash !== '') this.#fastestMs = Math.min(this.#fastestMs, now - this.#beganAt);
    status.rows = Math.max(status.rows, scrub.rows);
    status.bytes = Math.max(status.bytes, scrub.bytes);
    if (this.#pendingVoters().length === 0) this.#conclude();
  }

  #pendingVoters(): VoterResult[] {
    return [...this.#results.values()].filter(({ hash, damaged }) => hash === '' && !damaged);
  }

  /** Ends a round in which nothing more is to be expected. */
  #checkTimeouts(): void {
    const { now } = this.#host;
    for (const voterResult of this.#pendingVoters()) {
      const { isReachable, hasStarted } = this.#voterState(voterResult.voter);
      const timeoutMs = this.#timeoutFor(voterResult.voter);
      // It has the entry still before it.
      if (isReachable && !hasStarted) voterResult.lastUpdateAt = now;
      if (isReachable && now - voterResult.lastUpdateAt < timeoutMs) return;
    }
    this.#conclude();
  }

  /** So long a voter that has begun may say nothing. */
  #timeoutFor({ node }: ReplicaName): number {
    const extraMs =
      this.#host.protocols.versionOf(node) < SCRUB_PROTOCOL ? LEGACY_TIMEOUT_FACTOR * this.#fastestMs : 0;
    return Math.min(SCRUB_PROGRESS_TIMEOUT_MS + extraMs, this.#host.options.scrubIntervalMs);
  }

  #voterState({ id }: ReplicaName): { isReachable: boolean; hasStarted: boolean } {
    const other = this.#leader.progress.get(id);
    if (other === undefined) {
      const isReachable = this.#leader.hasQuorumContact();
      return { isReachable, hasStarted: this.#machine.decidedIndex >= this.#index };
    }
    return {
      isReachable: this.#host.now - other.lastSeenAt < VOTER_TIMEOUT_MS,
      hasStarted: other.appliedIndex >= this.#index,
    };
  }

  /** Judges by what has come; who has not answered is left out. */
  #conclude(): void {
    const status = this.#status;
    if (status === null) return;
    this.#stop();
    const results = [...this.#results.values()];
    const hashed = results.filter(({ hash }) => hash !== '');
    const counts = new Map<string, number>();
    for (const { hash } of hashed) counts.set(hash, (counts.get(hash) ?? 0) + 1);
    const quorumHash = [...counts].find(([, count]) => count >= this.#leader.quorum)?.[0];
    const mismatched = quorumHash === undefined ? [] : hashed.filter(({ hash }) => hash !== quorumHash);
    const damaged = results.filter((voterResult) => voterResult.damaged).map(({ voter }) => voter);
    const silent = this.#pendingVoters().map(({ voter }) => voter);
    status.hash = quorumHash ?? '';
    status.damaged = damaged;
    status.differing = mismatched.map(({ voter }) => voter);
    const reasons = [];
    if (counts.size > 1 && quorumHash === undefined)
      reasons.push(`${counts.size} different hashes, and no quorum`);
    if (silent.length > 0)
      reasons.push(`no answer from ${nodesOf(silent)}; ${hashed.length} of ${results.length} compared`);
    this.#finish(status, stateOf(status, counts.size, silent.length), reasons.join('; '));
    this.#diverged = status.differing;
    this.#noticeDeadline = this.#host.now + DAMAGE_NOTICE_TIMEOUT_MS;
    this.#sendDamageNotices();
  }

  /** Repeats the verdict; where it does not arrive, the next round begins at once. */
  #retryDamageNotice(): void {
    const lastSeenTimes = this.#diverged.map(({ id }) => this.#leader.progress.get(id)?.lastSeenAt ?? 0);
    if (Math.max(...lastSeenTimes) > this.#noticeDeadline) {
      this.#diverged = [];
      this.#nextAt = this.#host.now;
    } else if (this.#host.now >= this.#noticeRetryAt) this.#sendDamageNotices();
  }

  #stop(): void {
    this.#running = false;
    this.#scheduler.endRound();
  }

  #finish(status: PartitionScrub, state: ScrubState, reason: string): void {
    status.state = state;
    status.reason = reason;
    const { partition, index, rows, bytes, differing, damaged } = status;
    const { level, event } = EVENTS[state];
    const result = state.replace('SCRUB_', '').toLowerCase();
    const found = [...damaged, ...differing].map(({ id }) => id).join(' ');
    this.#host.event({ level, event, partition, index, result, rows, bytes, replicas: found, reason });
  }

  /** Tells those that differ, and ends the own replica if it is one of them. */
  #sendDamageNotices(): void {
    const status = this.#status;
    if (status === null) return;
    this.#noticeRetryAt = this.#host.now + DAMAGE_NOTICE_RETRY_MS;
    const { index, hash } = status;
    for (const voter of this.#diverged) {
      const scrub = { index, hash, damaged: true, underWay: 0, rows: 0, bytes: 0 };
      if (voter.id !== this.#replica.meta.replica) this.#leader.send(voter, { body: 'scrub', scrub });
    }
    if (this.#diverged.some(({ id }) => id === this.#replica.meta.replica))
      this.#replica.markDamaged(`its rows at ${index} differ from those of a quorum`);
  }

  /** The leadership has ended. What its own replica has met by then stands; the rest is not decided. */
  end(): void {
    const requested = this.#requested;
    const status = this.#status;
    this.#requested = null;
    this.#diverged = [];
    if (requested !== null)
      Object.assign(requested, { state: 'SCRUB_UNDECIDED', reason: 'its leader has changed' });
    if (!this.#running || status === null) return;
    if ([...this.#results.values()].some(({ damaged }) => damaged)) return this.#conclude();
    this.#stop();
    this.#finish(status, 'SCRUB_UNDECIDED', 'its leader has changed');
  }
}

const EVENTS: Readonly<Record<ScrubState, { level: 'info' | 'warn' | 'error'; event: string }>> = {
  SCRUB_RUNNING: { level: 'info', event: 'scrub_running' },
  SCRUB_AGREED: { level: 'info', event: 'scrub_agreed' },
  SCRUB_DIFFERS: { level: 'error', event: 'scrub_differs' },
  SCRUB_DAMAGED: { level: 'error', event: 'scrub_damaged' },
  SCRUB_NO_QUORUM: { level: 'error', event: 'scrub_differs' },
  SCRUB_UNDECIDED: { level: 'warn', event: 'scrub_undecided' },
  SCRUB_UNAVAILABLE: { level: 'warn', event: 'scrub_undecided' },
};

function stateOf(status: PartitionScrub, distinctHashes: number, silent: number): ScrubState {
  if (status.damaged.length > 0) return 'SCRUB_DAMAGED';
  if (status.differing.length > 0) return 'SCRUB_DIFFERS';
  if (distinctHashes > 1) return 'SCRUB_NO_QUORUM';
  return silent > 0 ? 'SCRUB_UNDECIDED' : 'SCRUB_AGREED';
}
