/**
 * Sends the requests of one attempt to load a key. A lease keeps other clients from loading it too. The key is read
 * and written as in a transaction, because a condition could not notice that an absent key was deleted.
 * INVARIANT: a value is stored only if nothing has written or deleted the key since `begin`. This does not depend on
 * the lease, so a loader that has lost its lease may still store its value.
 * INVARIANT: a value is stored only if the load's *running row* has existed since `begin`, because `clear` finds the
 * load by it (bulk/running-loads.ts). Unlike the lease, it needs no renewal, and so outlasts an overload.
 */

import { detached, NO_BYTES } from '../../common/bytes/bytes.ts';
import { sliceOfKey } from '../../common/cluster/partition-map.ts';
import { REQUEST_TIMEOUT_MS_MAX } from '../../common/limits.ts';
import type { TransactionItem, TransactionRead } from '../../wire/protocol/index.ts';
import { ackName, CODEC_TAGS, putSpec, type StoredEntry, writeSpec } from '../calls/index.ts';
import { admitted } from '../context/index.ts';
import {
  acquire,
  holderName,
  ignoreRingkeepError,
  type Lease,
  type LeaseTarget,
  leaseTarget,
} from '../locks/index.ts';
import { newRunningKeyOf } from './lease-key.ts';
import { getTracked, type LoadTarget, requestsOf } from './load-target.ts';
import { missingReport } from './missing-record.ts';
import type { LoadSettings } from './options.ts';

/** An encoded value with its codec tag. */
export type Encoded = Pick<StoredEntry, 'value' | 'codec'>;

/** The time to live of a running row, in ms. It covers the longest load, and the storing of its value. */
const RUNNING_TTL_MS = 2 * REQUEST_TIMEOUT_MS_MAX;

/** One attempt to load a key. Always call `end`. */
export class LoadAttempt {
  readonly #target: LoadTarget;
  readonly #leaseKey: Uint8Array;
  #lease: Lease | null = null;
  /** The read that has found the key absent. Null unless the attempt may still store a value. */
  #read: TransactionRead | null = null;
  /** The key of the running row, from when it may exist. */
  #runningKey: Uint8Array | null = null;
  #isRefreshing = false;
  #isStored = false;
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
    const { context, timeoutMs } = this.#target;
    this.#lease = await acquire(admitted(context), 'tryLock', { timeoutMs: timeoutMs() }, (ttlMs) =>
      this.#leaseTarget(ttlMs),
    );
    if (this.#lease !== null) [this.#read] = await Promise.all([this.#readAbsent(), this.#markRunning()]);
    // After a split, the other clients may not look at this lease.
    if (this.#target.leaseKey() !== this.#leaseKey) this.#read = null;
    return this.#read !== null;
  }

  /**
   * Stores a value, or with null reports that there is none, and removes the lease. Resolves with false if the key may
   * have been written since `begin`.
   */
  async store(encoded: Encoded | null, { ttlMs, ack }: LoadSettings): Promise<boolean> {
    if (this.#read === null) return false;
    const { context, key } = this.#target;
    const reads = [this.#read];
    const items: TransactionItem[] = [
      encoded === null
        ? missingReport(this.#target)
        : { keyspace: context.name, key, operation: 'put', put: { ...encoded, ttlMs } },
      // If the lease has passed to another loader, this write makes that one obsolete.
      { keyspace: context.name, key: this.#leaseKey, operation: 'delete', delete: {} },
      {
        keyspace: context.name,
        key: this.#runningKey!,
        condition: { kind: 'CONDITION_EXISTS', version: 0 },
        operation: 'delete',
        delete: {},
      },
    ];
    this.#read = null;
    const { transaction, conditionFailed } = await requestsOf(this.#target).commit(
      items,
      reads,
      ackName(encoded === null ? 'quorum' : ack),
    );
    this.#isStored = !transaction!.conflict && !conditionFailed;
    return this.#isStored;
  }

  /** Resolves with true if nothing has written or deleted the key since `begin`. */
  async #isUnchanged(): Promise<boolean> {
    return this.#read !== null && (await requestsOf(this.#target).validate([this.#read])) === null;
  }

  /** Removes the lease and the running row. Never rejects, because both also expire by themselves. */
  async end(): Promise<void> {
    this.#read = null;
    const removals = [this.#lease?.release(), this.#unmarkRunning()];
    await Promise.all(removals.map((removal) => removal?.catch(ignoreRingkeepError)));
  }

  async #markRunning(): Promise<void> {
    const { context, key, timeoutMs } = this.#target;
    this.#runningKey = detached(newRunningKeyOf(key, sliceOfKey(key, context.cluster).modulus));
    const options = { ack: 'quorum', ttlMs: RUNNING_TTL_MS, timeoutMs: timeoutMs() } as const;
    await context.runner.submit(putSpec(context, this.#runningKey, NO_BYTES, CODEC_TAGS.bytes, options));
  }

  async #unmarkRunning(): Promise<void> {
    const { context } = this.#target;
    if (this.#runningKey === null || this.#isStored) return;
    await context.runner.submit(writeSpec(context, 'delete', this.#runningKey, { ack: 'quorum' }));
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
    const lease = leaseTarget(
      { ...context, codec: 'string' },
      this.#leaseKey,
      detached(Buffer.from(holderName())),
      ttlMs,
    );
    return {
      ...lease,
      // A program that copies a whole keyspace may have dropped the time to live.
      isOrphaned: ({ expiresAt }) => expiresAt === null,
      heldRow: (takenVersion) => {
        this.#takenIndex = takenVersion;
        const row = lease.heldRow(takenVersion);
        return {
          fence: null,
          renew: (version, timeoutMs) => {
            void this.#refreshRead();
            return row.renew(version, timeoutMs);
          },
          remove: async (version) => (this.#isStored ? { applied: true } : row.remove(version)),
        };
      },
    };
  }
}
