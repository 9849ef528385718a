/**
 * Whether a router is the controller, from what etcd last told it. Pure; times are monotonic ms. Safety does not rest on this, but on
 * the term that every write names: this keeps a controller that cannot write from pausing leaders, and a deaf one from keeping the seat.
 * INVARIANT: a term is held only until one lease after the moment at which its renewal was asked for, and only if a linearizable read
 * after that renewal has shown the seat on this lease. etcd counts from a later moment.
 */

/** What one look at etcd has shown. */
export interface SeatView {
  /** When the renewal of the lease was sent; the read came after its answer. */
  readonly askedAt: number;
  readonly leaseMs: number;
  /** The term of the seat, if it is on this router's lease. */
  readonly holder: number | 'another' | 'nobody';
  /** Whether this router could write the store: it is not being moved, and has not failed to open. */
  readonly isOpen: boolean;
  /** How many nodes this router hears, and how many the other one that hears most. */
  readonly hears: number;
  readonly othersHear: number;
}

/** `claim`: write the controller's key if there is none. `resign`: give the lease up. */
export type SeatStep = 'claim' | 'hold' | 'resign' | 'wait';

/** A controller is outdone for so long before it resigns. */
const OUTDONE_MS = 500;

/** One router's standing. */
export class Candidacy {
  #term = 0;
  #until = Number.NEGATIVE_INFINITY;
  #outdoneSince: number | null = null;

  /** Returns the term that is certainly held at `now`; 0: none. */
  term(now: number): number {
    return now < this.#until ? this.#term : 0;
  }

  /** The lease is over, or etcd is not the one that it was. */
  forget(): void {
    this.#term = 0;
  }

  /** Takes a look at etcd; returns what to do. */
  observe(now: number, { askedAt, leaseMs, holder, isOpen, hears, othersHear }: SeatView): SeatStep {
    // One node more or less is no reason to change; half of them is.
    const isOutdone = othersHear > 0 && hears * 2 <= othersHear;
    this.#outdoneSince = isOutdone ? (this.#outdoneSince ?? now) : null;
    this.#term = 0;
    if (holder === 'another') return 'wait';
    if (holder === 'nobody') return isOpen && !isOutdone ? 'claim' : 'wait';
    if (!isOpen || now - (this.#outdoneSince ?? now) >= OUTDONE_MS) return 'resign';
    this.#term = holder;
    this.#until = askedAt + leaseMs;
    return 'hold';
  }
}
