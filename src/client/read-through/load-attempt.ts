/**
 * Sends the requests of one attempt to load a key. A lease keeps other clients from loading it too. The key is read
 * and written as in a transaction, because a condition could not notice that an absent key was deleted.
 * INVARIANT: a value is stored only if nothing has written or deleted the key since `begin`, and the lease has lasted
 * all that time, because `clear` finds a load by its lease (features/running-loads.ts).
 */

import type { TransactionItem, TransactionRead } from '../../wire/protocol/index.ts';
import { ackName, type StoredEntry } from '../calls/index.ts';
import {
  acquire,
  admitted,
  holderName,
  ignoreRingkeepError,
  type Lease,
  type LeaseTarget,
  leaseTarget,
} from '../features/index.ts';
import { getTracked, type LoadTarget, requestsOf } from './load-target.ts';
import { missingReport } from './missing-record.ts';
import type { LoadSettings } from './options.ts';

/** An encoded value with its codec tag. */
export type Encoded = Pick<StoredEntry, 'value' | 'codec'>;

/** One attempt to load a key. Always call `end`. */
export class LoadAttempt {
  readonly #target: LoadTarget;
  readonly #leaseKey: Uint8Array;
  #lease: Lease | null = null;
  /** The read that has found the key absent. Null unless the attempt may still store a value. */
  #read: TransactionRead | null = null;
  #isRefreshing = false;
  /** The write that takes the place of the lease's removal, given its version. Resolves with whether it was applied. */
  #commit: ((leaseVersion: number) => Promise<boolean>) | null = null;
  /** The time of `begin`, in ms on the clock of leases. */
  #beganAt = 0;
  /** The log index of the write that has taken the lease. */
  #takenIndex = 0;

  constructor(target: LoadTarget) {
    this.#target = target;
    this.#leaseKey = target.leaseKey();
  }

  /** Returns whether the two entries of another load fit into the log between `index` and the taking of the lease. */
  mayFollowLoad(index: number): boolean {
    return this.#takenIndex - index > 2;
  }

  /** Takes the lease. Resolves with false if another client holds it, or if the key has a value or another lease by now. */
  async begin(): Promise<boolean> {
    const { context, leaseTerm, timeoutMs } = this.#target;
    const options = { timeoutMs: timeoutMs(), ttlMs: leaseTerm.take() };
    this.#beganAt = context.clock().now();
    this.#lease = await acquire(admitted(context), 'tryLock', options, (ttlMs) => this.#leaseTarget(ttlMs));
    if (this.#lease !== null) this.#read = await this.#readAbsent();
    // After a split, the other clients may not look at this lease.
    if (this.#target.leaseKey() !== this.#leaseKey) this.#read = null;
    return this.#read !== null;
  }

  /**
   * Stores a value, or with null reports that there is none, and removes the lease. Resolves with false if the key may
   * have been written or cleared since `begin`.
   */
  async store(encoded: Encoded | null, { ttlMs, ack }: LoadSettings): Promise<boolean> {
    const { context, key, leaseTerm } = this.#target;
    const [lease, read] = [this.#lease!, this.#read];
    const isHeld = lease.held;
    if (!isHeld) leaseTerm.recordLoss(context.clock().now() - this.#beganAt);
    if (!isHeld || read === null) return false;
    this.#read = null;
    const keyspace = context.name;
    const write: TransactionItem =
      encoded === null
        ? missingReport(this.#target)
        : { keyspace, key, operation: 'put', put: { ...encoded, ttlMs } };
    let isStored = false;
    this.#commit = async (version) => {
      this.#commit = null;
      const condition = { kind: 'CONDITION_VERSION', version } as const;
      const { transaction, conditionFailed } = await requestsOf(this.#target).commit(
        [write, { keyspace, key: this.#leaseKey, condition, operation: 'delete', delete: {} }],
        [read],
        ackName(encoded === null ? 'quorum' : ack),
      );
      isStored = !transaction!.conflict && !conditionFailed;
      return isStored;
    };
    // Each renewal changes the lease's version, and only `release` ends the renewals.
    await lease.release();
    return isStored;
  }

  /** Resolves with true if nothing has written or deleted the key since `begin`. */
  async #isUnchanged(): Promise<boolean> {
    return this.#read !== null && (await requestsOf(this.#target).validate([this.#read])) === null;
  }

  /** Releases the lease. Never rejects, because the lease also expires by itself. */
  async end(): Promise<void> {
    this.#read = null;
    await this.#lease?.release().catch(ignoreRingkeepError);
  }

  async #readAbsent(): Promise<TransactionRead | null> {
    const { context, key } = this.#target;
    const { found, seenIndex } = await getTracked(this.#target, key);
    return found ? null : { keyspace: context.name, key, index: seenIndex };
  }

  /**
   * Replaces the read with a newer one. A leader remembers a limited number of writes, so in a busy partition it
   * could otherwise never accept the value of a slow loader.
   */
  async #refreshRead(): Promise<void> {
    if (this.#isRefreshing) return;
    this.#isRefreshing = true;
    const refresh = async (): Promise<void> => {
      if (this.#read === null) return;
      // In this order, the validation covers all writes up to the newer read.
      const newer = await this.#readAbsent();
      this.#read = (await this.#isUnchanged()) ? newer : null;
    };
    await this.#target.steps.run('later', refresh).catch(ignoreRingkeepError);
    this.#isRefreshing = false;
  }

  #leaseTarget(ttlMs: number): LeaseTarget<null> {
    const { context } = this.#target;
    const plain = leaseTarget(
      { ...context, codec: 'string' },
      this.#leaseKey,
      Buffer.from(holderName()),
      ttlMs,
    );
    return {
      ...plain,
      // A program that copies a whole keyspace may have dropped the time to live.
      isOrphaned: ({ expiresAt }) => expiresAt === null,
      heldRow: (takenVersion) => {
        this.#takenIndex = takenVersion;
        const row = plain.heldRow(takenVersion);
        return {
          fence: null,
          renew: (version, timeoutMs) => {
            void this.#refreshRead();
            return row.renew(version, timeoutMs);
          },
          remove: async (version) => {
            if (!(await this.#commit?.(version))) await row.remove(version).catch(ignoreRingkeepError);
            return { applied: true };
          },
        };
      },
    };
  }
}
