/**
 * Decides on a partition's leader which writes and which parts of transactions may be appended now. It checks
 * them against the locks, the reservations and the recent writes, and makes plain writes wait.
 * INVARIANT: no entry that may change a locked key is appended, other than the lock's own `finish`.
 * INVARIANT: the object is an active hook of the leader whenever it has a lock, a reservation or a list of recent
 * writes. Otherwise writes bypass it.
 */

import { fromLatin1, toLatin1 } from '../../../common/bytes/bytes.ts';
import { assert } from '../../../common/errors.ts';
import {
  LOCK_WAITERS_MAX,
  OVERLOADED_RETRY_AFTER_MS,
  REQUEST_TIMEOUT_MS_MAX,
} from '../../../common/limits.ts';
import type { PlainItems } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Proposal, WriteHook } from '../replication/index.ts';
import {
  type Command,
  type Conflict,
  coversName,
  type Footprint,
  FootprintIndex,
  isSaltCommand,
  keyCommands,
  type Overlap,
  touchedKeys,
} from '../state/index.ts';
import type { TransactionContext } from './context.ts';
import { LockTable } from './lock-table.ts';
import { type GiveUpReason, LockWaiters } from './lock-waiters.ts';
import type { Part, ReadSet } from './parts.ts';
import { REPLY_MARGIN_MS } from './receipts.ts';
import { KeptWrites, RecentWrites } from './recent-writes.ts';
import { Reservation, Reservations } from './reservations.ts';
import { findSplitConflict } from './split-checks.ts';

/** The longest wait of a plain call for one blocker, after which its client retries. It outlasts a failover. */
const WAIT_MS_MAX = 5_000;
/** A locked key whose value has expired takes no new lock for this long, which covers the next search. */
const EXPIRY_PRIORITY_MS = 250;

/** The conflict that keeps a part from being appended. `blocker` is null if waiting cannot help. */
export interface Obstacle {
  readonly conflict: Conflict;
  readonly blocker: object | null;
}

function toConflict({ name }: Overlap<unknown>, reason: Conflict['reason']): Conflict {
  return { key: fromLatin1(name), reason };
}

/** The concurrency control of one leadership. */
export class ConcurrencyControl implements WriteHook {
  readonly preventsQuiescence = false;
  #isActive = false;
  readonly #context: TransactionContext;
  readonly locks: LockTable;
  readonly waiters: LockWaiters;
  readonly reservations: Reservations;
  #recentWrites: RecentWrites | null = null;
  /** When a transaction last read or validated in this partition, in ms on the core's clock. */
  #lastReadAt = 0;
  /** The locked keys that wait to be expired, and their footprints. */
  readonly #expiring = new Map<string, { readonly footprint: Footprint; readonly endsAt: number }>();
  readonly #expiringFootprints = new FootprintIndex<{ readonly footprint: Footprint }>();

  constructor(context: TransactionContext) {
    this.#context = context;
    this.locks = new LockTable(context);
    this.waiters = new LockWaiters(context.host);
    this.reservations = new Reservations(context, this.locks, this.waiters);
    if (!this.locks.isEmpty) this.enable();
  }

  /** Makes all further writes pass through this object. Call it before a lock or a reservation is taken. */
  enable(): void {
    this.#isActive = true;
  }

  get isActive(): boolean {
    return this.#isActive;
  }

  /** True if there is no lock and no reservation, and nothing waits. */
  get isIdle(): boolean {
    return this.locks.isEmpty && this.reservations.size + this.waiters.size + this.#expiring.size === 0;
  }

  // ---------------------------------------------------------------- transactions

  /** Lists all writes after the decided index from now on, so that a read that starts now can be validated. */
  trackWrites(): RecentWrites {
    const { host, replica, usage } = this.#context;
    this.#lastReadAt = host.now;
    if (this.#recentWrites !== null) return this.#recentWrites;
    this.enable();
    usage.recentWriteLists++;
    const { decidedIndex } = replica.machine;
    const list = new RecentWrites(decidedIndex, usage);
    for (const { command, index } of replica.log.entriesAbove(decidedIndex)) this.#list(list, command, index);
    this.#recentWrites = list;
    return list;
  }

  /** Returns the list of recent writes for the replica's next leadership, if there is one. Call it before `end`. */
  keepWrites(): KeptWrites | null {
    return this.#recentWrites && new KeptWrites(this.#recentWrites, this.#context.replica.log);
  }

  /** Continues the list of the replica's previous leadership. Call it before the first entry is appended. */
  continueWrites({ list }: KeptWrites): void {
    if (list === null) return;
    this.#lastReadAt = this.#context.host.now;
    this.enable();
    this.#context.usage.recentWriteLists++;
    this.#recentWrites = list;
  }

  #list(list: RecentWrites, command: Command, index: number): void {
    if (command.kind === 'finish') for (const name of this.locks.writesOfFinish(index)) list.add(name, index);
    else if ('key' in command) list.add(toLatin1(command.key), index);
    else if (command.kind !== 'prepare') {
      // A plain batch removes the expired keys that it only checks. A transaction does not.
      const isBatch = command.kind === 'batch' || command.kind === 'once';
      const keys = isBatch ? keyCommands(command).map(({ key }) => key) : touchedKeys(command);
      for (const key of keys) list.add(toLatin1(key), index);
    }
  }

  /** Returns a conflict if something has written a key or range since it was read, or is about to. */
  checkReads(reads: ReadSet): Conflict | null {
    if (reads.keys.size + reads.ranges.length === 0) return null;
    const moved = findSplitConflict(this.#context, reads);
    if (moved !== null) return moved;
    const written = this.trackWrites().findConflict(reads);
    if (written !== null || this.locks.footprints.size === 0) return written;
    const locked = this.locks.footprints.findConflict({
      writes: [],
      reads: [...reads.keys.keys()],
      ranges: reads.ranges,
    });
    return locked && toConflict(locked, 'locked');
  }

  /** Returns true if a footprint covers a counter that is salted or being salted. */
  coversSaltedCounter(footprint: Footprint): boolean {
    for (const name of this.#context.saltedCounters()) if (coversName(footprint, name)) return true;
    return false;
  }

  /** Returns the obstacle that keeps the home's part from committing now, or null. */
  checkCommit({ reads, footprint, reservation }: Part): Obstacle | null {
    const conflict = this.checkReads(reads);
    if (conflict !== null) return { conflict, blocker: null };
    // The home takes no locks, so its reads cannot disturb a reservation.
    return this.#findBlocker(footprint, { writes: footprint.writes, reads: [], ranges: [] }, reservation);
  }

  /** Returns the obstacle that keeps a participant's part from being locked now, or null. */
  checkPrepare({ reads, footprint, reservation }: Part): Obstacle | null {
    const conflict = this.checkReads(reads);
    if (conflict !== null) return { conflict, blocker: null };
    const blocked = this.#findBlocker(footprint, footprint, reservation);
    if (blocked !== null || this.reservations.isGranted(reservation)) return blocked;
    const overdue =
      this.waiters.footprints.findConflict(footprint) ?? this.#expiringFootprints.findConflict(footprint);
    return overdue && { conflict: toConflict(overdue, 'locked'), blocker: null };
  }

  #findBlocker(againstLocks: Footprint, againstReservations: Footprint, own = ''): Obstacle | null {
    const locked = this.locks.footprints.findConflict(againstLocks);
    if (locked !== null) return { conflict: toConflict(locked, 'locked'), blocker: locked.holder };
    const reserved = this.reservations.findConflict(againstReservations, own);
    return reserved && { conflict: toConflict(reserved, 'reserved'), blocker: reserved.holder };
  }

  // ---------------------------------------------------------------- plain calls

  admit(proposal: Proposal): Command | null {
    const { handle, command } = proposal;
    // The coordinator checks a commit itself, with `checkCommit`.
    if (command.kind === 'commit' || this.passesPlainWrites) return command;
    const footprint = { writes: keyCommands(command).map(({ key }) => toLatin1(key)), reads: [], ranges: [] };
    // The last step of a link may still have locked the record.
    if (command.kind === 'once') footprint.writes.push(toLatin1(command.record));
    const blocker = this.#findBlocker(footprint, footprint)?.blocker;
    if (!blocker) return command;
    const { replica, writes } = this.#context;
    // One stuck lock would delay all other keys of a coalesced request. After this refusal, the client sends
    // the writes individually.
    if (handle.calls > 1)
      replica.refuse(handle, 'BATCH_TOO_LARGE', 'a locked key cannot be written in a coalesced request');
    else this.wait(handle, blocker as { id: string }, footprint, () => writes.submit(proposal));
    return null;
  }

  /** Makes a plain call wait until `blocker` ends, and fails it with a retryable error if that takes too long. */
  wait(
    handle: RequestHandle,
    blocker: { readonly id: string },
    footprint: Footprint,
    resume: () => void,
  ): void {
    const { host, replica } = this.#context;
    const giveUp = (reason: GiveUpReason): void => {
      if (reason === 'leaderChange') return replica.refuse(handle, 'NOT_LEADER', 'the leader is changing');
      if (reason === 'limit')
        return replica.refuse(
          handle,
          'OVERLOADED',
          'too many requests are waiting for the locks of transactions; retry later',
          OVERLOADED_RETRY_AFTER_MS,
        );
      const text =
        blocker instanceof Reservation
          ? 'a transaction has reserved the key'
          : `transaction ${blocker.id} has locked the key and has not finished; see \`ringkeep transactions\``;
      replica.refuse(handle, 'UNAVAILABLE', text);
    };
    const deadline = Math.min(host.now + WAIT_MS_MAX, handle.deadline - REPLY_MARGIN_MS);
    const since = handle.receivedAt ?? host.now;
    handle.waitingSince = host.now;
    this.waiters.add({
      blocker,
      footprint,
      since,
      deadline,
      isWanted: () => host.isOpen(handle),
      resume,
      giveUp,
    });
  }

  mayExpire(key: Uint8Array): boolean {
    if (this.locks.footprints.size + this.#expiring.size === 0) return true;
    const name = toLatin1(key);
    this.#endExpiryPriority(name);
    if (this.locks.footprints.holderOf(name) === undefined) return true;
    if (this.#expiring.size >= LOCK_WAITERS_MAX) return false;
    const priority = {
      footprint: { writes: [name], reads: [], ranges: [] },
      endsAt: this.#context.host.now + EXPIRY_PRIORITY_MS,
    };
    this.#expiring.set(name, priority);
    this.#expiringFootprints.add(priority);
    return false;
  }

  #endExpiryPriority(name: string): void {
    const priority = this.#expiring.get(name);
    if (priority === undefined) return;
    this.#expiring.delete(name);
    this.#expiringFootprints.delete(priority);
  }

  onAppended(command: Command, index: number): void {
    assert(
      !this.#changesLockedKey(command),
      'no entry changes a locked key, other than the `finish` of its lock',
    );
    this.locks.onAppended(command, index);
    if (this.#recentWrites !== null) this.#list(this.#recentWrites, command, index);
  }

  get passesPlainWrites(): boolean {
    return this.locks.footprints.size + this.reservations.size === 0;
  }

  onPlainAppended(items: PlainItems, index: number): void {
    for (let at = 0; at < items.count; at++)
      this.#recentWrites?.add(
        items.bytes.toString('latin1', items.userKeyStart(at), items.keyEnd(at)),
        index,
      );
  }

  #changesLockedKey(command: Command): boolean {
    const { footprints } = this.locks;
    if (footprints.size === 0 || isSaltCommand(command)) return false;
    return touchedKeys(command).some((key) => footprints.holderOf(toLatin1(key)) !== undefined);
  }

  // ---------------------------------------------------------------- timers

  tick(): void {
    const { host, leader } = this.#context;
    const hasGuardedKeys = !this.locks.isEmpty || this.reservations.size > 0 || this.#recentWrites !== null;
    assert(this.#isActive || !hasGuardedKeys, 'writes pass the gate of a partition that transactions use');
    if (leader.isPaused) this.waiters.end();
    else this.waiters.tick();
    this.reservations.tick();
    for (const [name, { endsAt }] of this.#expiring) if (endsAt <= host.now) this.#endExpiryPriority(name);
    // No transaction is open for longer than the longest timeout.
    if (host.now - this.#lastReadAt > REQUEST_TIMEOUT_MS_MAX) this.#stopTracking();
    this.#recentWrites?.trim();
    if (this.isIdle && this.#recentWrites === null) this.#isActive = false;
  }

  #stopTracking(): void {
    if (this.#recentWrites !== null) this.#context.usage.recentWriteLists--;
    this.#recentWrites = null;
  }

  end(): void {
    this.waiters.end();
    this.reservations.end();
    this.locks.end();
    this.#stopTracking();
  }
}
