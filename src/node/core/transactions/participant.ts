/**
 * Plays the participant of two-phase commit on a partition's leader: prepares the parts that other partitions'
 * leaders send, votes, and finishes them. If a lock is held for long, it asks the transaction's home whether
 * the transaction was aborted. Requests may be late, duplicated or sent by a deposed leader, and ignoring one
 * is always safe, because it is resent.
 * INVARIANT: a vote is sent only for a decided `prepare` entry, and a commit is confirmed only once the vote and
 * the `finish` entry are decided.
 * INVARIANT: a lock ends only on the word of its home, or of an operator who settles the transaction.
 * INVARIANT: a part is locked only if the log owns all its keys, and never while the partition is being split.
 */

import { detachFields } from '../../../common/bytes/bytes.ts';
import { assert, type ErrorCode } from '../../../common/errors.ts';
import { NODE_LOCK_BYTES_MAX, PARTITION_LOCK_BYTES_MAX } from '../../../common/limits.ts';
import { checkDiskSpace, stepLeadMs, toReceiptItem } from '../replication/index.ts';
import {
  type Conflict,
  dependsOnLostKey,
  type Entry,
  LOST_PART_INDEX,
  type Lock,
  parseTransactionId,
  type TransactionCommand,
  type WriteResult,
} from '../state/index.ts';
import type { ConcurrencyControl, Obstacle } from './concurrency-control.ts';
import type { TransactionContext } from './context.ts';
import type { HeldLock } from './lock-table.ts';
import { NO_FOOTPRINT } from './lock-waiters.ts';
import { type Part, toPart } from './parts.ts';
import type { Incoming, PeerRequests, ReplyFields } from './peer-requests.ts';
import { toSentConflict } from './receipts.ts';
import { isHinderedBySplit } from './split-checks.ts';

/** A participant asks the home after it has held a lock for this long, and again at this interval. */
const ASK_MS = 200;
/** The longest that a part waits for the locks of others. It is half of the time in which all must vote. */
export const PART_WAIT_MS = 500;

/** The inquiry about a lock that has been held for long. */
interface Inquiry {
  /** The number of the unanswered request to the home, or 0. */
  request: number;
  nextAt: number;
  /** True if the home has answered that it lost its decisions through damage. */
  isHomeLost: boolean;
}

/** The participant role of one leadership. */
export class Participant {
  readonly #context: TransactionContext;
  readonly #control: ConcurrencyControl;
  readonly #peers: PeerRequests;
  /** The latest request for each part that waits for a lock, or for its `prepare` entry, by transaction id. */
  readonly #preparing = new Map<string, Incoming>();
  /** Identifies the current wait of each part that waits for a lock, by transaction id. */
  readonly #waitTokens = new Map<string, object>();
  /** The commit requests that wait for the `finish` entry, by transaction id. */
  readonly #committing = new Map<string, Incoming[]>();
  /** The commit requests that wait until every voter has the entry at `index`, and when they arrived. */
  #replicating: { readonly incoming: Incoming; readonly index: number; readonly since: number }[] = [];
  readonly #inquiries = new Map<HeldLock, Inquiry>();

  constructor(context: TransactionContext, control: ConcurrencyControl, peers: PeerRequests) {
    this.#context = context;
    this.#control = control;
    this.#peers = peers;
  }

  get isIdle(): boolean {
    return this.#replicating.length + this.#inquiries.size === 0;
  }

  /** Returns true if the home of a transaction with a lock here has lost the record of its outcome. */
  isHomeLost(id: string): boolean {
    const lock = this.#control.locks.get(id);
    return lock !== undefined && this.#inquiries.get(lock)?.isHomeLost === true;
  }

  // ---------------------------------------------------------------- the first phase

  onPrepare(incoming: Incoming): void {
    const { id, part } = incoming.request;
    const { leader, replica, host } = this.#context;
    const held = this.#control.locks.get(id);
    const decided = replica.machine.transactions.locks.get(id);
    if (decided?.index === LOST_PART_INDEX) return this.#peers.reply(incoming, { code: 'DAMAGED' });
    if (held !== undefined && held.index === decided?.index)
      return this.#peers.reply(incoming, this.#voteOf(decided));
    const isInProgress = held !== undefined || this.#preparing.has(id);
    if (!part) return;
    this.#preparing.set(id, incoming);
    // The part may wait for a lock, and shares its message with the log entries of all partitions.
    if (incoming.request.mayWait) detachFields(part);
    if (!isInProgress)
      this.#prepare(id, toPart(part, leader.clock, stepLeadMs(replica)), host.now + PART_WAIT_MS);
  }

  #prepare(id: string, part: Part, waitUntil: number): void {
    const { leader, writes, host } = this.#context;
    const { written, mayWait } = this.#preparing.get(id)!.request;
    const { items, footprint } = part;
    const command: TransactionCommand = {
      kind: 'prepare',
      id,
      written,
      items,
      reads: footprint.reads,
      ranges: footprint.ranges,
    };
    const code = this.#findRefusal(command, part);
    if (code !== null) return this.#answer(id, { code });
    const obstacle = this.#control.checkPrepare(part);
    if (obstacle?.blocker && mayWait) return this.#wait(id, part, obstacle, waitUntil);
    if (obstacle !== null) return this.#refuse(id, obstacle.conflict);
    // Ask about every key, so that the copies of all of them are dropped before the request is resent.
    const withCopies = items.filter(({ kind, key }) => kind !== 'check' && !this.#context.mayLock(key));
    if (leader.isPaused || withCopies.length > 0 || writes.throttle?.tryAcquire(host.now) === false) {
      this.#preparing.delete(id);
      return;
    }
    this.#control.enable();
    leader.append(command);
    this.#control.reservations.release(part.reservation);
  }

  #findRefusal(command: TransactionCommand, part: Part): ErrorCode | null {
    const { host, leader, replica, usage } = this.#context;
    const { lost } = replica.meta;
    if (isHinderedBySplit(this.#context, part)) return 'PARTITION_SPLIT';
    if (this.#control.coversSaltedCounter(part.footprint)) return 'COUNTER_SALTED';
    if (lost !== undefined && dependsOnLostKey(lost, command)) return 'DAMAGED';
    if (checkDiskSpace(leader, command) !== null) return 'DISK_FULL';
    if (!leader.hasQuorumContact()) return 'NO_QUORUM';
    const isFull =
      this.#control.locks.bytes >= PARTITION_LOCK_BYTES_MAX || usage.lockBytes >= NODE_LOCK_BYTES_MAX;
    return isFull || host.overloaded || !host.disk.admitsWrite(command) ? 'OVERLOADED' : null;
  }

  #wait(id: string, part: Part, { blocker, conflict }: Obstacle, deadline: number): void {
    // An abort ends the wait. A later request for the same transaction starts a new one.
    const token = {};
    this.#waitTokens.set(id, token);
    this.#control.waiters.add({
      blocker: blocker!,
      footprint: NO_FOOTPRINT,
      since: this.#context.host.now,
      deadline,
      isWanted: () => this.#waitTokens.get(id) === token,
      resume: () => {
        this.#waitTokens.delete(id);
        this.#prepare(id, part, deadline);
      },
      giveUp: () => {
        this.#waitTokens.delete(id);
        if (isHinderedBySplit(this.#context, part)) this.#answer(id, { code: 'PARTITION_SPLIT' });
        else this.#refuse(id, conflict);
      },
    });
  }

  #voteOf({ index, items }: Lock): ReplyFields {
    assert(index <= this.#context.replica.machine.decidedIndex, 'a vote follows a decided `prepare` entry');
    return { index, items: items.map(toReceiptItem) };
  }

  #refuse(id: string, conflict: Conflict): void {
    this.#answer(id, { conflict: toSentConflict(conflict) });
  }

  #answer(id: string, fields: ReplyFields): void {
    const incoming = this.#preparing.get(id);
    this.#preparing.delete(id);
    if (incoming !== undefined) this.#peers.reply(incoming, fields);
  }

  /** Votes on a part whose `prepare` entry has been decided, and releases its keys if it was refused. */
  onPrepareDecided(id: string, { index }: Entry, result: WriteResult): void {
    const held = this.#control.locks.get(id);
    // The part was aborted while its entry was undecided.
    if (held?.index !== index) return;
    if (result.kind === 'applied')
      return this.#answer(id, this.#voteOf(this.#context.replica.machine.transactions.locks.get(id)!));
    if (result.kind === 'refused') this.#answer(id, { code: result.code });
    else if (result.kind === 'condition' && result.transaction?.conflict)
      this.#refuse(id, result.transaction.conflict);
    else if (result.kind === 'condition')
      this.#answer(id, { items: (result.items ?? []).map(toReceiptItem) });
    this.#control.locks.delete(held);
    this.#control.waiters.wake(held);
  }

  // ---------------------------------------------------------------- the second phase

  onCommit(incoming: Incoming): void {
    const { id, vote = 0, commitIndex = 0 } = incoming.request;
    const { machine } = this.#context.replica;
    if (machine.decidedIndex < vote) return;
    // A part whose vote is decided and that is no longer locked has been finished.
    if (machine.transactions.locks.get(id)?.index !== vote) return this.#confirm(incoming);
    const others = (this.#committing.get(id) ?? []).filter(
      ({ request }) => request.allVoters !== incoming.request.allVoters,
    );
    this.#committing.set(id, [...others, incoming]);
    if (this.#control.locks.get(id)?.index === vote) this.#finish(id, vote, commitIndex);
  }

  /** Unlocks a part without applying it, and ends the wait of a part that is not locked yet. */
  abort(id: string): void {
    this.#preparing.delete(id);
    this.#waitTokens.delete(id);
    this.#finish(id, 0, 0);
  }

  /**
   * Ends the lock that the entry at `index` has taken, on an operator's order. Does nothing if that lock has ended.
   * A home that returns finds the part finished, whatever it has decided.
   */
  settle(id: string, index: number, commit: boolean): void {
    const { leader, replica } = this.#context;
    const held = this.#control.locks.get(id);
    const isDecided = replica.machine.transactions.locks.get(id)?.index === index;
    if (held?.index !== index || !isDecided || leader.isPaused) return;
    replica.event('warn', 'transaction_settled', { transaction: id, outcome: commit ? 'commit' : 'abort' });
    // A part that only reads has no future values to apply.
    this.#finish(id, commit && held.footprint.writes.length > 0 ? index : 0, 0);
  }

  /**
   * Appends the `finish` entry of a held lock, also on a full disk, because reads and writes wait for it. A
   * paused leader leaves that to its successor.
   */
  #finish(id: string, vote: number, commitIndex: number): void {
    const { leader } = this.#context;
    const held = this.#control.locks.get(id);
    if (held === undefined || leader.isPaused) return;
    leader.append({ kind: 'finish', id, vote, commitIndex, items: [] });
    this.#control.waiters.wake(held);
  }

  /** Confirms the commit of a part whose `finish` entry has been decided. */
  onFinishDecided(id: string): void {
    const waiting = this.#committing.get(id) ?? [];
    this.#committing.delete(id);
    for (const incoming of waiting) this.onCommit(incoming);
  }

  #confirm(incoming: Incoming): void {
    const { leader, replica, host } = this.#context;
    const index = replica.machine.decidedIndex;
    const { id, vote = 0 } = incoming.request;
    assert(
      vote <= index && replica.machine.transactions.locks.get(id)?.index !== vote,
      'a commit is confirmed only after its vote and its `finish` entry are decided',
    );
    if (!incoming.request.allVoters || leader.awaitAllVoters(index)) this.#peers.reply(incoming, { index });
    else this.#replicating.push({ incoming, index, since: host.now });
  }

  /** Confirms the commits that every voter now has. */
  flush(): void {
    if (this.#replicating.length === 0) return;
    const match = this.#context.leader.minVoterMatch();
    for (const { incoming, index } of this.#replicating)
      if (index <= match) this.#peers.reply(incoming, { index });
    this.#replicating = this.#replicating.filter(({ index }) => index > match);
  }

  // ---------------------------------------------------------------- recovery

  /** Asks the homes of the locks that have been held for long. */
  tick(): void {
    const { now } = this.#context.host;
    const { locks } = this.#control;
    // The home resends these requests for as long as its client waits.
    this.#replicating = this.#replicating.filter(({ since }) => now - since < PART_WAIT_MS);
    for (const [lock, { request }] of this.#inquiries) {
      if (locks.get(lock.id) === lock) continue;
      this.#peers.cancel(request);
      this.#inquiries.delete(lock);
    }
    for (const lock of locks.all()) if (now - lock.since >= ASK_MS) this.#ask(lock);
  }

  #ask(lock: HeldLock): void {
    const { host } = this.#context;
    const { id } = lock;
    const inquiry = this.#inquiries.get(lock) ?? { request: 0, nextAt: 0, isHomeLost: false };
    this.#inquiries.set(lock, inquiry);
    if (inquiry.request > 0 || host.now < inquiry.nextAt) return;
    inquiry.request = this.#peers.send(
      parseTransactionId(id).home,
      { step: 'TRANSACTION_ASK', id },
      ({ state }) => {
        inquiry.request = 0;
        inquiry.nextAt = host.now + ASK_MS;
        inquiry.isHomeLost = state === 'lost';
        if (state === 'aborted') this.abort(id);
        // The transaction has ended either way, and its outcome does not matter to a part without writes.
        else if (state === 'lost' && lock.footprint.writes.length === 0) this.abort(id);
      },
    );
  }
}
