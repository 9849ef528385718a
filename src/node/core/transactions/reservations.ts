/**
 * Keeps transactions from starving. A transaction that has conflicted repeatedly reserves its keys before it
 * reads them again. While it holds the reservation, plain writes of those keys wait and other transactions
 * conflict, so its next attempt finds its reads unchanged.
 * Reservations are only advice. They are not replicated, they lapse by themselves, and no guarantee depends on
 * them. They cannot deadlock: a reservation waits for older ones, and revokes younger ones (wound-wait). An id
 * that sorts first is older.
 */

import { LOCK_WAITERS_MAX, NODE_RESERVATION_BYTES_MAX } from '../../../common/limits.ts';
import type { RequestHandle } from '../host/index.ts';
import { type Footprint, FootprintIndex, footprintBytes, type Overlap } from '../state/index.ts';
import type { TransactionContext } from './context.ts';
import type { LockTable } from './lock-table.ts';
import type { LockWaiters } from './lock-waiters.ts';
import { emptyReceipt, REPLY_MARGIN_MS } from './receipts.ts';

/** The longest wait for older reservations. Afterwards the transaction runs without one. */
const QUEUE_MS_MAX = 2_000;

/** The keys that one transaction has reserved, or waits to reserve, in one partition. */
export class Reservation {
  isGranted = false;
  /**
   * The index of the last entry that may write the keys, which must be decided before the transaction reads
   * them. 0 while the keys still have conflicting locks.
   */
  readyIndex = 0;
  readonly id: string;
  readonly footprint: Footprint;
  readonly handle: RequestHandle;
  readonly durationMs: number;
  /** When the reservation stops waiting or lapses, in ms on the core's clock. */
  endsAt: number;

  constructor(id: string, footprint: Footprint, handle: RequestHandle, durationMs: number, now: number) {
    this.id = id;
    this.footprint = footprint;
    this.handle = handle;
    this.durationMs = durationMs;
    this.endsAt = Math.min(now + QUEUE_MS_MAX, handle.deadline - REPLY_MARGIN_MS);
  }
}

/** The reservations of one leadership. */
export class Reservations {
  readonly #context: TransactionContext;
  readonly #locks: LockTable;
  readonly #waiters: LockWaiters;
  readonly #byId = new Map<string, Reservation>();
  readonly #granted = new FootprintIndex<Reservation>();
  /** The reservations that wait for older ones, oldest first, and their footprints. */
  readonly #queue: Reservation[] = [];
  readonly #queued = new FootprintIndex<Reservation>();
  /** The granted reservations whose request is answered once earlier writes of their keys are decided. */
  readonly #draining = new Set<Reservation>();
  /** True if a reservation has begun or ended since the queue was last examined. */
  #hasChanged = false;
  /** The value of `LockWaiters.endedPriorities` at that time. */
  #endedPriorities = 0;

  constructor(context: TransactionContext, locks: LockTable, waiters: LockWaiters) {
    this.#context = context;
    this.#locks = locks;
    this.#waiters = waiters;
  }

  get size(): number {
    return this.#byId.size;
  }

  /** Returns true if the reservation with this id is granted and has not ended. */
  isGranted(id: string): boolean {
    return this.#byId.get(id)?.isGranted === true;
  }

  /** Returns a granted reservation, other than the one with the id `own`, that conflicts with a footprint. */
  findConflict(footprint: Footprint, own = ''): Overlap<Reservation> | null {
    return this.#granted.findConflict(footprint, ({ id }) => id !== own);
  }

  /** Handles a request to reserve keys, which replaces an earlier reservation with the same id. */
  reserve(handle: RequestHandle, id: string, footprint: Footprint, durationMs: number): void {
    const { host, usage, replica } = this.#context;
    this.release(id);
    // A reservation without keys needs no rights, so it must not take up a place.
    const isEmpty = footprint.writes.length + footprint.reads.length + footprint.ranges.length === 0;
    if (isEmpty || this.size >= LOCK_WAITERS_MAX || usage.lockBytes >= NODE_RESERVATION_BYTES_MAX)
      return this.#reply(handle);
    const reservation = new Reservation(id, footprint, handle, durationMs, host.now);
    handle.waitingSince = host.now;
    this.#byId.set(id, reservation);
    usage.lockBytes += footprintBytes(footprint);
    this.#queue.splice(this.#queue.findLastIndex((older) => older.id < id) + 1, 0, reservation);
    this.#queued.add(reservation);
    this.#hasChanged = true;
    replica.markDirty();
  }

  /** Ends a reservation, and resumes the requests that wait for it. Does nothing if the id is unknown. */
  release(id: string): void {
    const reservation = this.#byId.get(id);
    if (reservation === undefined) return;
    this.#byId.delete(id);
    this.#context.usage.lockBytes -= footprintBytes(reservation.footprint);
    if (reservation.isGranted) this.#granted.delete(reservation);
    else this.#dequeue(reservation);
    this.#draining.delete(reservation);
    this.#reply(reservation.handle);
    this.#hasChanged = true;
    this.#context.replica.markDirty();
    this.#waiters.wake(reservation);
  }

  #dequeue(reservation: Reservation): void {
    this.#queue.splice(this.#queue.indexOf(reservation), 1);
    this.#queued.delete(reservation);
  }

  #reply(handle: RequestHandle): void {
    const { host } = this.#context;
    if (host.isOpen(handle)) host.succeed(handle, emptyReceipt(this.#context));
  }

  /** Grants the queued reservations that need not wait any longer, and answers those that are ready. */
  flush(): void {
    while (this.#hasChanged || this.#endedPriorities !== this.#waiters.endedPriorities) {
      this.#hasChanged = false;
      this.#endedPriorities = this.#waiters.endedPriorities;
      for (const reservation of [...this.#queue]) this.#tryGrant(reservation);
    }
    const { log, machine } = this.#context.replica;
    for (const reservation of this.#draining) {
      if (reservation.readyIndex === 0 && this.#locks.footprints.findConflict(reservation.footprint) === null)
        reservation.readyIndex = log.lastIndex;
      if (reservation.readyIndex === 0 || reservation.readyIndex > machine.decidedIndex) continue;
      this.#draining.delete(reservation);
      this.#reply(reservation.handle);
    }
  }

  /**
   * Returns a granted reservation that `reservation` cannot coexist with. That includes one that only shares
   * read keys with it, if a write of these keys is overdue, because the write would otherwise never get a turn.
   */
  #findRival({ footprint }: Reservation, matches: (other: Reservation) => boolean): Reservation | undefined {
    const isRival = (blocker: object): boolean =>
      blocker instanceof Reservation && this.#byId.get(blocker.id) === blocker && matches(blocker);
    return (
      this.#granted.findConflict(footprint, matches)?.holder ??
      (this.#waiters.footprints.findConflict(footprint, ({ blocker }) => isRival(blocker))?.holder.blocker as
        | Reservation
        | undefined)
    );
  }

  #tryGrant(reservation: Reservation): void {
    if (this.#byId.get(reservation.id) !== reservation) return;
    const isOlder = ({ id }: Reservation): boolean => id < reservation.id;
    if (this.#queued.findConflict(reservation.footprint, isOlder) ?? this.#findRival(reservation, isOlder))
      return;
    // An overdue call would never get a turn if each lock were followed at once by the next reservation. Waiting
    // for it cannot deadlock, because a transaction that holds a lock never waits for a reservation.
    if (
      this.#waiters.footprints.findConflict(
        reservation.footprint,
        ({ blocker }) => !(blocker instanceof Reservation),
      )
    )
      return;
    const isYounger = ({ id }: Reservation): boolean => id > reservation.id;
    for (
      let rival = this.#findRival(reservation, isYounger);
      rival;
      rival = this.#findRival(reservation, isYounger)
    )
      this.release(rival.id);
    if (this.#byId.get(reservation.id) !== reservation) return;
    this.#dequeue(reservation);
    this.#granted.add(reservation);
    this.#draining.add(reservation);
    reservation.isGranted = true;
    reservation.endsAt = this.#context.host.now + reservation.durationMs;
  }

  /** Ends the reservations that have lapsed, and those whose client has stopped waiting for them. */
  tick(): void {
    const { host } = this.#context;
    for (const reservation of [...this.#byId.values()]) {
      const { id, handle, endsAt, isGranted } = reservation;
      const isUnanswered = !isGranted || this.#draining.has(reservation);
      const isAbandoned = isUnanswered && (!host.isOpen(handle) || handle.deadline <= host.now);
      if (endsAt <= host.now || isAbandoned) this.release(id);
    }
    // An overdue write that has kept a reservation in the queue may have timed out.
    if (this.#queue.length > 0) this.#context.replica.markDirty();
  }

  end(): void {
    for (const id of [...this.#byId.keys()]) this.release(id);
  }
}
