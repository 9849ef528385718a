/**
 * Reads that any voter answers from its own state: at `session`, when it has decided what the session has seen; at `stale`, with a
 * bound of the state's age. They ask nobody, and tell the truth of a past.
 * INVARIANT: a session that has seen an entry is never shown a state without it: an entry of another epoch in its place means that
 * a write which was acknowledged at `leader` is lost, and that is an error.
 */

import type { ErrorCode } from '../../../common/errors.ts';
import type { GetOperation, SessionMark } from '../../../wire/protocol/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import type { Replica } from '../replication/index.ts';
import type { LeaderContext } from './leader-context.ts';
import type { SharedGets } from './shared-gets.ts';

/** A follower that cannot answer within this sends the client elsewhere, ms; the leader goes on to the deadline. */
const FOLLOWER_WAIT_MS = 250;

/** Reads that wait at one replica: more are sent elsewhere. Each is looked at again in every tick. */
const WAITING_MAX = 1_024;

interface LocalRead {
  readonly handle: RequestHandle;
  readonly key: Uint8Array;
  readonly get: GetOperation;
  readonly redirectAt: number;
  /** Those of its marks that are not decided yet. */
  pendingMarks: readonly SessionMark[];
}

type MarkStatus = 'ready' | 'wait' | 'lost';

/** The session and stale reads of one replica. */
export class LocalReads {
  readonly #gets: SharedGets;
  readonly #leaderContext: () => LeaderContext | null;
  readonly #replica: Replica;
  readonly #host: Host;
  #waiting: LocalRead[] = [];
  /** No session read that waits is ready before this is decided. */
  #wakeIndex = Number.POSITIVE_INFINITY;

  constructor(replica: Replica, gets: SharedGets, leaderContext: () => LeaderContext | null) {
    this.#host = replica.host;
    this.#replica = replica;
    this.#gets = gets;
    this.#leaderContext = leaderContext;
  }

  get isIdle(): boolean {
    return this.#waiting.length === 0;
  }

  /** Takes a get of a client at `READ_SESSION` or `READ_STALE`. */
  read(handle: RequestHandle, key: Uint8Array, get: GetOperation): void {
    const read: LocalRead = {
      handle,
      key,
      get,
      redirectAt: this.#host.now + FOLLOWER_WAIT_MS,
      pendingMarks: get.early,
    };
    if (this.#tryComplete(read)) return;
    // At the leader a fresh confirmation is as fast as waiting for one, and says that nothing is missing.
    const context = this.#leaderContext();
    if (context?.leader.serving === true && get.level === 'READ_STALE') {
      return context.readIndex.read(handle, () => this.#gets.add(handle, key, 0, true));
    }
    // Beyond the end of its log: a deposed leader has not heard of it, but one that is confirmed has all that was ever committed.
    if (context?.leader.serving === true && get.sessionIndex > this.#replica.log.lastIndex) {
      return context.readIndex.read(handle, () => this.#onConfirmed(read));
    }
    this.#wait(read);
  }

  #onConfirmed(read: LocalRead): void {
    if (read.get.sessionIndex > this.#replica.log.lastIndex) {
      this.#fail(read, 'WRITE_LOST', 'data that this session has seen no longer exists');
    } else if (!this.#tryComplete(read)) this.#wait(read);
  }

  #wait(read: LocalRead): void {
    if (this.#waiting.length >= WAITING_MAX)
      return this.#fail(read, 'UNAVAILABLE', 'too many reads are waiting on this replica');
    this.#waiting.push(read);
    this.#replica.hasReads = true;
    this.#wakeIndex = Math.min(this.#wakeIndex, requiredIndex(read));
  }

  /** Answers what can be answered now. */
  serve(): void {
    if (this.#waiting.length > 0 && this.#replica.machine.decidedIndex >= this.#wakeIndex)
      this.#retryWaiting();
  }

  #retryWaiting(): void {
    this.#waiting = this.#waiting.filter((read) => !this.#tryComplete(read));
    this.#wakeIndex = this.#waiting.reduce(
      (min, read) => Math.min(min, requiredIndex(read)),
      Number.POSITIVE_INFINITY,
    );
  }

  /** Ends what has waited for too long. */
  tick(): void {
    if (this.#waiting.length === 0) return;
    const { now } = this.#host;
    const mayWait = this.#replica.leading !== null;
    this.#waiting = this.#waiting.filter((read) => {
      if (!this.#host.isOpen(read.handle)) return false;
      if (read.handle.deadline <= now)
        this.#fail(read, 'DEADLINE_EXCEEDED', 'timed out waiting for this replica to catch up');
      else if (!mayWait && read.redirectAt <= now) this.#fail(read, 'UNAVAILABLE', 'this replica is behind');
      else return true;
      return false;
    });
    this.#retryWaiting();
  }

  /** Answers a read or ends it with an error. Returns false if it has to wait. */
  #tryComplete(read: LocalRead): boolean {
    return read.get.level === 'READ_SESSION' ? this.#tryCompleteSession(read) : this.#tryCompleteStale(read);
  }

  #tryCompleteSession(read: LocalRead): boolean {
    const { sessionIndex } = read.get;
    const { machine } = this.#replica;
    const undecided: SessionMark[] = [];
    for (const mark of read.pendingMarks) {
      const status = this.#checkMark(mark);
      if (status === 'lost') {
        this.#fail(read, 'WRITE_LOST', 'a write that this session has seen is lost', mark.epoch);
        return true;
      }
      if (status === 'wait') undecided.push(mark);
    }
    read.pendingMarks = undecided;
    if (undecided.length > 0 || sessionIndex > machine.decidedIndex) return false;
    // A session that has seen nothing would take an empty replica's word for it: one that is filled in the place of a damaged one.
    if (sessionIndex === 0 && this.#replacesVoter()) return false;
    this.#gets.add(read.handle, read.key, 0, true);
    return true;
  }

  /** Routers and clients take it for the voter on its node. */
  #replacesVoter(): boolean {
    const { isLearner, record } = this.#replica;
    return isLearner && record!.voters.some(({ node }) => node === this.#host.options.nodeId);
  }

  #checkMark({ index, epoch }: SessionMark): MarkStatus {
    const { log, machine } = this.#replica;
    const leader = this.#leaderContext()?.leader;
    // What is decided tells for good; where not even the state knows so old an epoch, nobody can say that the write survived.
    if (index <= machine.decidedIndex) return machine.epochs.epochAt(index) === epoch ? 'ready' : 'lost';
    // The log of an established leader has all of lower epochs that can still become committed.
    const isSettled = leader?.serving === true && epoch <= leader.epoch;
    return isSettled && log.epochAt(index) !== epoch ? 'lost' : 'wait';
  }

  #tryCompleteStale(read: LocalRead): boolean {
    const { maxStalenessMs } = read.get;
    const ageMs = this.#stalenessMs();
    if (ageMs === Number.POSITIVE_INFINITY || (maxStalenessMs > 0 && ageMs > maxStalenessMs)) return false;
    if (this.#replica.leading === null && this.#replica.freshness.isBeingRenewed(ageMs, this.#host.now))
      return false;
    // Told as of now: what is read later is as fresh at least, but not known to be fresher.
    this.#gets.add(read.handle, read.key, ageMs, true);
    return true;
  }

  /** Age of the decided state, ms. */
  #stalenessMs(): number {
    const { machine, log, freshness } = this.#replica;
    const leader = this.#leaderContext()?.leader;
    if (leader?.serving === true) freshness.recordBound(log.commitIndex, leader.quorumContactAt());
    return Math.ceil(freshness.ageMs(machine.decidedIndex, this.#host.now));
  }

  /** `epoch`: of the write that is lost. */
  #fail({ handle }: LocalRead, code: ErrorCode, message: string, epoch = 0): void {
    this.#replica.redirect(handle, code, message, { epoch });
  }

  /** This replica answers nothing any more. */
  end(): void {
    for (const read of this.#waiting) this.#fail(read, 'UNAVAILABLE', 'this replica is no longer available');
    this.#waiting = [];
  }
}

/** What has to be decided before a read can be answered; a stale one may become fresh with any entry. */
function requiredIndex({ get, pendingMarks }: LocalRead): number {
  if (get.level === 'READ_STALE') return 0;
  return pendingMarks.reduce((max, { index }) => Math.max(max, index), get.sessionIndex);
}
