/**
 * Whether a router is the controller, from what etcd last told it. Pure; times are monotonic ms. Safety does not rest on this, but on
 * the term that every write names: this keeps a controller that cannot write from pausing leaders, and a deaf one from keeping the seat.
 * INVARIANT: a term is held only until one lease after the moment at which its renewal was asked for, and only if a linearizable read
 * after that renewal has shown the seat on this lease. etcd counts from a later moment.
 */
import type { StoreState } from '../store/index.ts';

/** What one look at etcd has shown. */
export interface ElectionView {
  /** When the renewal of the lease was sent; the read came after its answer. */
  readonly renewSentAt: number;
  readonly leaseMs: number;
  /** The term of the seat, if it is on this router's lease. */
  readonly holder: number | 'another' | 'nobody';
  /** False while the store is being moved. */
  readonly isOpen: boolean;
  /** How many nodes this router hears, and how many the other one that hears most. */
  readonly reachableNodes: number;
  readonly reachableByOthers: number;
}

/** `claim`: write the controller's key if there is none. `resign`: give the lease up. */
export type ElectionStep = 'claim' | 'hold' | 'resign' | 'wait';

/** A controller is outdone for so long before it resigns. */
const RESIGN_AFTER_MS = 500;
/** A router that has the seat and cannot read the store so many times leaves it to others for a lease. */
const FAILED_STARTS_MAX = 3;

/** Returns the pause between two looks, and the time of a call: a member that is cut off costs one, which leaves time for another. */
export function electionTimings(leaseMs: number): { pollMs: number; callMs: number; storeCallMs: number } {
  return { pollMs: leaseMs / 4, callMs: leaseMs / 3, storeCallMs: leaseMs / 2 };
}

type StoreVersion = Pick<StoreState, 'storeId' | 'revision'>;

/**
 * Returns between which revisions the store has gone back, given what was `known` of it before `head` was asked for; null: it has not.
 * etcd's own revision does not tell: after a restore, leases that run out raise it before anybody looks.
 */
export function detectRollback(
  head: StoreVersion | null,
  known: readonly (StoreVersion | null | undefined)[],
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
  #outrankedSince: number | null = null;
  #failedStarts = 0;
  #ineligibleUntil = Number.NEGATIVE_INFINITY;

  /** Returns the term that is certainly held at `now`; 0: none. */
  term(now: number): number {
    return now < this.#until ? this.#term : 0;
  }

  /** The lease is over, or etcd is not the one that it was. */
  clearTerm(): void {
    this.#term = 0;
  }

  /** A controller run has read the store. */
  onStarted(): void {
    this.#failedStarts = 0;
  }

  /** A controller run could not read the store. */
  onStartFailed(now: number, leaseMs: number): void {
    if (++this.#failedStarts % FAILED_STARTS_MAX === 0) this.#ineligibleUntil = now + leaseMs;
  }

  /** False while the seat is left to others for runs that have failed. */
  isEligible(now: number): boolean {
    return now >= this.#ineligibleUntil;
  }

  /** Takes a look at etcd; returns what to do. */
  observe(
    now: number,
    { renewSentAt, leaseMs, holder, isOpen, reachableNodes, reachableByOthers }: ElectionView,
  ): ElectionStep {
    // One node more or less is no reason to change; half of them is.
    const isOutranked = reachableByOthers > 0 && reachableNodes * 2 <= reachableByOthers;
    this.#outrankedSince = isOutranked ? (this.#outrankedSince ?? now) : null;
    this.#term = 0;
    const canLead = isOpen && this.isEligible(now);
    if (holder === 'another') return 'wait';
    if (holder === 'nobody') return canLead && !isOutranked ? 'claim' : 'wait';
    if (!canLead || now - (this.#outrankedSince ?? now) >= RESIGN_AFTER_MS) return 'resign';
    this.#term = holder;
    this.#until = renewSentAt + leaseMs;
    return 'hold';
  }
}
