/**
 * The leader's part of the scrub: proposes one now and then and when it is asked to, collects what the voters tell, and
 * judges. It never waits for ever: who is not heard of any more is left out, and the verdict says so.
 * INVARIANT: a replica is called damaged by its peers only against equal hashes of a quorum of voters; without one, the
 * disagreement is reported and nothing else happens.
 * INVARIANT: one round at a time; who asks meanwhile is told of that one.
 */

import { SCRUB_PROTOCOL, SCRUB_SILENT_MS } from '../../../common/limits.ts';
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
const UNHEARD_MS = 3_000;
/** A verdict is told again this often, in case it was lost. */
const REPEAT_MS = 1_000;
/** Whoever is still heard of so long after a verdict has not taken it: it was restarted, and knows of no scrub any more. */
const IGNORED_MS = 5_000;
/** A voter that speaks an earlier version says nothing before its end: it gets so many times what the first to end has taken. */
const QUIET_FACTOR = 4;

/** What a voter has told of the present round. */
interface Ballot {
  readonly voter: ReplicaName;
  /** Empty until it is known. */
  hash: string;
  damaged: boolean;
  newsAt: number;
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
  #firstMs = Number.POSITIVE_INFINITY;
  #index = 0;
  #ballots = new Map<string, Ballot>();
  /** Of the present round, or of the last one. */
  #status: PartitionScrub | null = null;
  /** Asked for and not begun. */
  #asked: PartitionScrub | null = null;
  /** Since when what was asked for cannot begin; Infinity: it can. */
  #blockedAt = Number.POSITIVE_INFINITY;
  /** Voters of the last round that differ, and the hash that they should have. */
  #condemned: readonly ReplicaName[] = [];
  #repeatAt = 0;
  #ignoredAt = 0;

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
  ask(): PartitionScrub {
    const status = this.#status;
    // Those that it has found are being replaced, which ends this leadership: nothing new can be learned before.
    const found = status !== null && status.damaged.length + status.differing.length > 0;
    if (status !== null && (this.#running || found)) return status;
    this.#asked ??= blankScrub(this.#replica.partition);
    this.#replica.touch();
    return this.#asked;
  }

  get isIdle(): boolean {
    return !this.#running && this.#asked === null && this.#condemned.length === 0;
  }

  tick(): void {
    if (this.#running) this.#watch();
    if (this.#running) return;
    if (this.#condemned.length > 0) this.#insist();
    if (this.#asked === null && this.#host.now < this.#nextAt) return;
    const obstacle = this.#obstacle();
    if (obstacle !== '') return this.#wait(obstacle);
    this.#blockedAt = Number.POSITIVE_INFINITY;
    if (this.#scheduler.takeTurn()) this.#begin();
    else if (this.#asked !== null) this.#asked.reason = 'others come first';
  }

  #obstacle(): string {
    if (!this.#leader.serving) return 'its leader has committed nothing yet';
    if (this.#leader.isPaused) return 'its leader is about to change';
    return this.#host.diskFull ? 'the disk of its leader is full' : '';
  }

  #wait(obstacle: string): void {
    const asked = this.#asked;
    const { now } = this.#host;
    if (asked === null) return;
    asked.reason = obstacle;
    this.#blockedAt = Math.min(this.#blockedAt, now);
    if (now - this.#blockedAt < SCRUB_SILENT_MS) return;
    asked.state = 'SCRUB_UNDECIDED';
    this.#asked = null;
    this.#blockedAt = Number.POSITIVE_INFINITY;
  }

  #begin(): void {
    const { voters } = this.#leader;
    const { now, options } = this.#host;
    this.#nextAt = now + options.scrubIntervalMs;
    this.#ballots = new Map(
      voters.map((voter) => [voter.id, { voter, hash: '', damaged: false, newsAt: now }] as const),
    );
    this.#condemned = [];
    this.#status = this.#asked ?? blankScrub(this.#replica.partition);
    this.#asked = null;
    this.#running = true;
    this.#beganAt = now;
    this.#firstMs = Number.POSITIVE_INFINITY;
    this.#index = this.#leader.append({ kind: 'scrub' });
    Object.assign(this.#status, { index: this.#index, voters: voters.length, reason: '' });
  }

  /** Takes what a replica tells of the present round. */
  answer(from: string, scrub: Scrub): void {
    const ballot = this.#ballots.get(from);
    const index = scrub.index === 0 ? scrub.underWay : scrub.index;
    const status = this.#status;
    if (!this.#running || index !== this.#index || ballot === undefined || status === null) return;
    if (ballot.hash !== '' || ballot.damaged) return;
    const { now } = this.#host;
    ballot.newsAt = now;
    ballot.hash = scrub.hash;
    ballot.damaged = scrub.damaged;
    if (ballot.hash !== '') this.#firstMs = Math.min(this.#firstMs, now - this.#beganAt);
    status.rows = Math.max(status.rows, scrub.rows);
    status.bytes = Math.max(status.bytes, scrub.bytes);
    if (this.#unanswered().length === 0) this.#conclude();
  }

  #unanswered(): Ballot[] {
    return [...this.#ballots.values()].filter(({ hash, damaged }) => hash === '' && !damaged);
  }

  /** Ends a round in which nothing more is to be expected. */
  #watch(): void {
    const { now } = this.#host;
    for (const ballot of this.#unanswered()) {
      const { heard, begun } = this.#stateOf(ballot.voter);
      const silentMs = this.#silentMs(ballot.voter);
      // It has the entry still before it.
      if (heard && !begun) ballot.newsAt = now;
      if (heard && now - ballot.newsAt < silentMs) return;
    }
    this.#conclude();
  }

  /** So long a voter that has begun may say nothing. */
  #silentMs({ node }: ReplicaName): number {
    const quietMs = this.#host.protocols.of(node) < SCRUB_PROTOCOL ? QUIET_FACTOR * this.#firstMs : 0;
    return Math.min(SCRUB_SILENT_MS + quietMs, this.#host.options.scrubIntervalMs);
  }

  #stateOf({ id }: ReplicaName): { heard: boolean; begun: boolean } {
    const other = this.#leader.progress.get(id);
    if (other === undefined) {
      const heard = this.#leader.hasQuorumContact();
      return { heard, begun: this.#machine.decidedIndex >= this.#index };
    }
    return {
      heard: this.#host.now - other.lastHeardAt < UNHEARD_MS,
      begun: other.appliedIndex >= this.#index,
    };
  }

  /** Judges by what has come; who has not answered is left out. */
  #conclude(): void {
    const status = this.#status;
    if (status === null) return;
    this.#stop();
    const ballots = [...this.#ballots.values()];
    const hashed = ballots.filter(({ hash }) => hash !== '');
    const counts = new Map<string, number>();
    for (const { hash } of hashed) counts.set(hash, (counts.get(hash) ?? 0) + 1);
    const right = [...counts].find(([, count]) => count >= this.#leader.quorum)?.[0];
    const odd = right === undefined ? [] : hashed.filter(({ hash }) => hash !== right);
    const damaged = ballots.filter((ballot) => ballot.damaged).map(({ voter }) => voter);
    const silent = this.#unanswered().map(({ voter }) => voter);
    status.hash = right ?? '';
    status.damaged = damaged;
    status.differing = odd.map(({ voter }) => voter);
    const reasons = [];
    if (counts.size > 1 && right === undefined)
      reasons.push(`${counts.size} different hashes, and no quorum`);
    if (silent.length > 0)
      reasons.push(`no answer from ${nodesOf(silent)}; ${hashed.length} of ${ballots.length} compared`);
    this.#finish(status, stateOf(status, counts.size, silent.length), reasons.join('; '));
    this.#condemned = status.differing;
    this.#ignoredAt = this.#host.now + IGNORED_MS;
    this.#condemn();
  }

  /** Repeats the verdict; where it does not arrive, the next round begins at once. */
  #insist(): void {
    const heardAt = this.#condemned.map(({ id }) => this.#leader.progress.get(id)?.lastHeardAt ?? 0);
    if (Math.max(...heardAt) > this.#ignoredAt) {
      this.#condemned = [];
      this.#nextAt = this.#host.now;
    } else if (this.#host.now >= this.#repeatAt) this.#condemn();
  }

  #stop(): void {
    this.#running = false;
    this.#scheduler.endTurn();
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
  #condemn(): void {
    const status = this.#status;
    if (status === null) return;
    this.#repeatAt = this.#host.now + REPEAT_MS;
    const { index, hash } = status;
    for (const voter of this.#condemned) {
      const scrub = { index, hash, damaged: true, underWay: 0, rows: 0, bytes: 0 };
      if (voter.id !== this.#replica.meta.replica) this.#leader.send(voter, { body: 'scrub', scrub });
    }
    if (this.#condemned.some(({ id }) => id === this.#replica.meta.replica))
      this.#replica.markDamaged(`its rows at ${index} differ from those of a quorum`);
  }

  /** The leadership has ended. What its own replica has met by then stands; the rest is not decided. */
  end(): void {
    const asked = this.#asked;
    const status = this.#status;
    this.#asked = null;
    this.#condemned = [];
    if (asked !== null) Object.assign(asked, { state: 'SCRUB_UNDECIDED', reason: 'its leader has changed' });
    if (!this.#running || status === null) return;
    if ([...this.#ballots.values()].some(({ damaged }) => damaged)) return this.#conclude();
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

function stateOf(status: PartitionScrub, kinds: number, silent: number): ScrubState {
  if (status.damaged.length > 0) return 'SCRUB_DAMAGED';
  if (status.differing.length > 0) return 'SCRUB_DIFFERS';
  if (kinds > 1) return 'SCRUB_NO_QUORUM';
  return silent > 0 ? 'SCRUB_UNDECIDED' : 'SCRUB_AGREED';
}
