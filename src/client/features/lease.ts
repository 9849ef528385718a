/**
 * What somebody holds as long as it is renewed: a lease or a lock, from the moment on at which it was taken. Here are the renewals, the
 * moment at which it counts as lost, and its return; how it is taken is claim.ts, what a lock has more than a lease is lock.ts.
 * INVARIANT: `signal` is aborted at the latest when `ttlMs` have passed on this process's clock since a renewal was sent that succeeded.
 * INVARIANT: only the row that was taken is renewed or removed, never one that another holder has written since.
 */

import { RingkeepError } from '../../common/errors.ts';
import type { Fence, Receipt } from '../calls/index.ts';
import type { LeaseClock } from './lease-clock.ts';

/** The row in the store that stays only as long as it is renewed. */
export interface HeldRow<F extends Fence | null> {
  /** Of a lock. */
  readonly fence: F;
  /** Gives the row its time again; not applied if it is gone or has another version. Ends within `timeoutMs`. */
  renew(version: number, timeoutMs: number): Promise<Receipt>;
  /** Removes the row, and what belongs to it; not applied if it is gone or another's. */
  remove(version: number): Promise<Receipt>;
}

/** A renewal is sent when this part of the time has passed, and has the rest of it to succeed. */
const RENEW_AFTER_FRACTION = 1 / 3;
/** One that was refused is sent again after this part. */
const RETRY_AFTER_FRACTION = 1 / 10;

/** Lets an operating error pass; anything else is a bug. */
export function ignoreRingkeepError(error: unknown): void {
  if (!(error instanceof RingkeepError)) throw error;
}

/**
 * A lease that this process holds, or with a fence, a lock. `await using` gives it back at the end of the block;
 * that needs Node.js 24, or a compiler such as TypeScript 5.2.
 *
 * @example
 * const lease = await db.lease('service:web:1', { address: '10.0.0.7:80' });
 * try {
 *   lease.signal.addEventListener('abort', () => console.warn('not registered any more', lease.signal.reason));
 * } finally {
 *   await lease.release();
 * }
 */
export class Lease<F extends Fence | null = null> {
  readonly #row: HeldRow<F>;
  readonly #ttlMs: number;
  readonly #clock: LeaseClock;
  readonly #lostController = new AbortController();
  #version = 0;
  /** Monotonic ms; the row may be gone from then on. */
  #expiresAt = 0;
  #cancelExpiry = (): void => {};
  #cancelRenewal = (): void => {};
  #renewing: Promise<void> | null = null;
  #isReleased = false;
  /** The store has said that the row is not there any more. */
  #isRowGone = false;

  /** @internal `takenAt`: when the write was sent that made the row, monotonic ms. Use `db.lease` or `db.lock`. */
  constructor(row: HeldRow<F>, ttlMs: number, version: number, takenAt: number, clock: LeaseClock) {
    this.#clock = clock;
    this.#row = row;
    this.#ttlMs = ttlMs;
    this.#extend(version, takenAt);
  }

  /** Of a lock: what writes are made to depend on, as `ifFence`. Null for a lease. */
  get fence(): F {
    return this.#row.fence;
  }

  /**
   * Aborted when the lease is lost, or can no longer be known to be held; `reason` is a RingkeepError that says why. Not by `release`. It is a
   * hint that comes in time as long as this process runs: only the store knows better, by `ifFence`.
   */
  get signal(): AbortSignal {
    return this.#lostController.signal;
  }

  /** Whether it is held, as far as this process can know now: also right after a pause, before `signal` had a chance. */
  get held(): boolean {
    if (this.#clock.now() >= this.#expiresAt) this.#expire();
    return !this.#isReleased && !this.signal.aborted;
  }

  /**
   * Gives it back, and resolves with whether it was still there: false if it had been lost, and then nothing of another holder is touched. Rejects
   * as `delete` does; its time ends it then. Can be called again.
   */
  async release(): Promise<boolean> {
    this.#isReleased = true;
    this.#cancelTimers();
    // It may give the row another version.
    await this.#renewing;
    if (this.#isRowGone) return false;
    const { applied } = await this.#row.remove(this.#version);
    this.#isRowGone = true;
    return applied;
  }

  /** As `release`, for `await using`. Never rejects: what cannot be given back goes when its time is over. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release().catch(ignoreRingkeepError);
  }

  /** The row has this version, and stays for its time from when that was asked for. */
  #extend(version: number, sentAt: number): void {
    this.#version = version;
    this.#expiresAt = sentAt + this.#ttlMs;
    if (this.#isReleased || this.signal.aborted) return;
    this.#cancelTimers();
    const now = this.#clock.now();
    this.#cancelExpiry = this.#clock.after(this.#expiresAt - now, () => this.#expire());
    this.#renewAfter(sentAt + this.#ttlMs * RENEW_AFTER_FRACTION - now);
  }

  #renewAfter(ms: number): void {
    this.#cancelRenewal = this.#clock.after(ms, async () => {
      if (this.held) this.#renewing = this.#renew();
      await this.#renewing;
    });
  }

  async #renew(): Promise<void> {
    const sentAt = this.#clock.now();
    try {
      const { applied, version } = await this.#row.renew(
        this.#version,
        Math.max(1, this.#expiresAt - sentAt),
      );
      if (applied) return this.#extend(version, sentAt);
      this.#isRowGone = true;
      this.#markLost(new RingkeepError('DEADLINE_EXCEEDED', 'the lease expired or was deleted'));
    } catch (error) {
      ignoreRingkeepError(error);
      const { code, outcome } = error as RingkeepError;
      if (this.#isReleased || this.signal.aborted) return;
      // After an unknown outcome nobody can tell the version of the row, and a closed client will not renew it.
      if (outcome !== 'not_applied' || code === 'CLOSED') this.#markLost(error as RingkeepError);
      else this.#renewAfter(this.#ttlMs * RETRY_AFTER_FRACTION);
    }
  }

  #expire(): void {
    this.#markLost(new RingkeepError('DEADLINE_EXCEEDED', 'the lease could not be renewed in time'));
  }

  #markLost(reason: RingkeepError): void {
    this.#cancelTimers();
    if (!this.#isReleased) this.#lostController.abort(reason);
  }

  #cancelTimers(): void {
    this.#cancelExpiry();
    this.#cancelRenewal();
  }
}
