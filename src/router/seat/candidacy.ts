/**
 * Whether a router is the controller, from what etcd last told it. Pure; times are monotonic ms. Safety does not rest on this, but on
 * the term that every write names: this keeps a controller that cannot write from pausing leaders, and a deaf one from keeping the seat.
 * INVARIANT: a term is held only until one lease after the moment at which its renewal was asked for, and only if a linearizable read
 * after that renewal has shown the seat on this lease. etcd counts from a later moment.
 */
import type { StoreState } from '../store/index.ts';

/** What one look at etcd has shown. */
export interface SeatView {
  /** When the renewal of the lease was sent; the read came after its answer. */
  readonly askedAt: number;
  readonly leaseMs: number;
  /** The term of the seat, if it is on this router's lease. */
  readonly holder: number | 'another' | 'nobody';
  /** False while the store is being moved. */
  readonly isOpen: boolean;
  /** How many nodes this router hears, and how many the other one that hears most. */
  readonly hears: number;
  readonly othersHear: number;
}

/** `claim`: write the controller's key if there is none. `resign`: give the lease up. */
export type SeatStep = 'claim' | 'hold' | 'resign' | 'wait';

/** A controller is outdone for so long before it resigns. */
const OUTDONE_MS = 500;
/** A router that has the seat and cannot read the store so many times leaves it to others for a lease. */
const FAILED_RUNS_MAX = 3;

/** Returns the pause between two looks, and the time of a call: a member that is cut off costs one, which leaves time for another. */
export function timesOf(leaseMs: number): { lookMs: number; callMs: number; storeCallMs: number } {
  return { lookMs: leaseMs / 4, callMs: leaseMs / 3, storeCallMs: leaseMs / 2 };
}

type Revised = Pick<StoreState, 'storeId' | 'revision'>;

/**
 * Returns between which revisions the store has gone back, given what was `known` of it before `head` was asked for; null: it has not.
 * etcd's own revision does not tell: after a restore, leases that run out raise it before anybody looks.
 */
export function setbackOf(
  head: Revised | null,
  known: readonly (Revised | null | undefined)[],
): { from: number; to: number } | null {
  const revisions = known.map((each) =>
    each && (head ?? each).storeId === each.storeId ? each.revision : 0,
  );
  const [from, to] = [Math.max(...revisions), head?.revision ?? 0];
  return to < from ? { from, to } : null;
}

/** One router's standing. */
export class Candidacy {
  #term = 0;
  #until = Number.NEGATIVE_INFINITY;
  #outdoneSince: number | null = null;
  #failedRuns = 0;
  #unfitUntil = Number.NEGATIVE_INFINITY;

  /** Returns the term that is certainly held at `now`; 0: none. */
  term(now: number): number {
    return now < this.#until ? this.#term : 0;
  }

  /** The lease is over, or etcd is not the one that it was. */
  forget(): void {
    this.#term = 0;
  }

  /** A controller run has read the store. */
  began(): void {
    this.#failedRuns = 0;
  }

  /** A controller run could not read the store. */
  failed(now: number, leaseMs: number): void {
    if (++this.#failedRuns % FAILED_RUNS_MAX === 0) this.#unfitUntil = now + leaseMs;
  }

  /** False while the seat is left to others for runs that have failed. */
  isFit(now: number): boolean {
    return now >= this.#unfitUntil;
  }

  /** Takes a look at etcd; returns what to do. */
  observe(now: number, { askedAt, leaseMs, holder, isOpen, hears, othersHear }: SeatView): SeatStep {
    // One node more or less is no reason to change; half of them is.
    const isOutdone = othersHear > 0 && hears * 2 <= othersHear;
    this.#outdoneSince = isOutdone ? (this.#outdoneSince ?? now) : null;
    this.#term = 0;
    const isAble = isOpen && this.isFit(now);
    if (holder === 'another') return 'wait';
    if (holder === 'nobody') return isAble && !isOutdone ? 'claim' : 'wait';
    if (!isAble || now - (this.#outdoneSince ?? now) >= OUTDONE_MS) return 'resign';
    this.#term = holder;
    this.#until = askedAt + leaseMs;
    return 'hold';
  }
}
