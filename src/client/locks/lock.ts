/**
 * Defines how leases and locks are stored. A lease is a key and value chosen by the caller. A lock consists
 * of the two rows described in calls/fence.ts, which are written and removed together. The lease row names
 * the holder and expires. The fence row, whose version is the fencing token, remains when a holder dies,
 * until the next holder overwrites it.
 * Leases and locks bypass the near cache and always use the acknowledgement level `quorum`, regardless of the
 * default. At the level `leader`, the result of a condition would be unknown, and at the level `all`, one
 * unavailable voter would cause every lock to be lost.
 * INVARIANT: between the write that acquires a lock and the log entry that ends it, no other write acquires
 * it. A valid fence therefore belongs to exactly one holder.
 */

import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { detached } from '../../common/bytes/bytes.ts';
import { assert } from '../../common/errors.ts';
import {
  asEntry,
  type BatchConditions,
  type BatchOperation,
  batchSpec,
  type CallDefaults,
  type CallOptions,
  CODEC_TAGS,
  encodeKey,
  encodeValue,
  type Fence,
  getSpec,
  type Key,
  type LeaseOptions,
  lockKeys,
  type PutOptions,
  putSpec,
  type TouchOptions,
  writeSpec,
} from '../calls/index.ts';
import type { KeyspaceContext } from '../context/index.ts';
import { withPriority } from '../context/index.ts';
import { acquire, type LeaseTarget } from './acquire.ts';
import type { HeldRow, Lease } from './lease.ts';

/**
 * A lock that this process holds: a lease with a `fence`.
 *
 * @example
 * const lock = await db.lock('report', { ttlMs: 10_000 });
 * try {
 *   const { applied, fenced } = await db.put('report', 'all is well', { ifFence: lock.fence });
 *   if (fenced) console.warn('somebody else writes the report by now');
 * } finally {
 *   await lock.release();
 * }
 */
export type Lock = Lease<Fence>;

/**
 * Returns a unique name for a lock holder. It contains the host and process id, so that operators can find
 * the holder, and a random suffix.
 */
export function holderName(): string {
  return `${hostname()}/${process.pid}/${randomBytes(8).toString('hex')}`;
}

function takeCondition(staleVersion: number): BatchConditions {
  return staleVersion === 0 ? { ifAbsent: true } : { ifVersion: staleVersion };
}

function describeExpiry(expiresAt: number | null): string {
  return expiresAt === null
    ? 'with no expiry'
    : `until ${new Date(expiresAt).toISOString()} unless it is renewed`;
}

/**
 * Returns the row operations that leases and locks use. They bypass the near cache and write with
 * `ack: 'quorum'`.
 */
function rowOperations(context: KeyspaceContext) {
  // A renewal that yields could come too late, and others may wait for a release.
  const { runner } = withPriority(context, 'normal');
  const defaults: CallDefaults = { ...context, codec: 'string', ack: 'quorum' };
  return {
    getEntry: (key: Key, options: CallOptions = {}) =>
      runner.submit(getSpec(defaults, asEntry, key, options)),
    put: (key: Key, value: Uint8Array, options: PutOptions) =>
      runner.submit(putSpec(defaults, key, value, CODEC_TAGS[context.codec], options)),
    expire: (key: Key, ttlMs: number, options: TouchOptions) =>
      runner.submit(writeSpec(defaults, 'touch', key, options, { ttlMs })),
    delete: (key: Key, options: PutOptions) => runner.submit(writeSpec(defaults, 'delete', key, options)),
    batch: (items: BatchOperation[], options?: CallOptions) =>
      runner.submit(batchSpec(defaults, items, options)),
  };
}

/**
 * Returns the storage operations for acquiring a lease, which is a key that holds a value as long as it is
 * renewed.
 */
export function leaseTarget(
  context: KeyspaceContext,
  key: Key,
  value: Uint8Array,
  ttlMs: number,
): LeaseTarget<null> {
  const rows = rowOperations(context);
  // `encodeKey` copies a key that was passed as bytes, so the caller cannot modify it later.
  const row = detached(encodeKey(key));
  return {
    take: (staleVersion, options) =>
      rows.put(row, value, { ...options, ttlMs, ...takeCondition(staleVersion) }),
    read: (options) => rows.getEntry(row, options),
    isOrphaned: () => false,
    describe: ({ expiresAt }) => `the key has a value ${describeExpiry(expiresAt)}`,
    heldRow: () => ({
      fence: null,
      renew: (ifVersion, timeoutMs) => rows.expire(row, ttlMs, { ifVersion, timeoutMs }),
      remove: (ifVersion, timeoutMs) => rows.delete(row, { ifVersion, timeoutMs }),
    }),
    // After an acquisition with an unknown outcome, the stored value cannot be told apart from an equal value
    // of another holder, so it is not removed but left to expire.
    abandon: () => Promise.resolve(),
  };
}

/**
 * Returns the storage operations for acquiring a lock, which is stored as an expiring row that names the
 * holder and a row whose version is the fencing token.
 */
function lockTarget(context: KeyspaceContext, lock: Key, ttlMs: number): LeaseTarget<Fence> {
  const rows = rowOperations(context);
  const { lease, fence } = lockKeys(lock);
  const name = typeof lock === 'string' ? lock : encodeKey(lock);
  const holder = holderName();
  const heldRow = (token: number): HeldRow<Fence> => ({
    fence: Object.freeze({ keyspace: context.name, lock: name, token }),
    renew: (ifVersion, timeoutMs) => rows.expire(lease, ttlMs, { ifVersion, timeoutMs }),
    remove: async (_version, timeoutMs) => {
      const receipt = await rows.batch(
        [
          { type: 'delete', key: lease, ifExists: true },
          { type: 'delete', key: fence, ifVersion: token },
        ],
        { timeoutMs },
      );
      // The lock's lease row has expired, but the row with the fencing token is still this holder's, so
      // nobody has acquired the lock since. Delete that leftover row.
      if (!receipt.applied && !receipt.results[1]!.failed) await rows.delete(fence, { ifVersion: token });
      return receipt;
    },
  });
  return {
    take: (staleVersion, options) => {
      const condition = takeCondition(staleVersion);
      const putLease: BatchOperation = { type: 'put', key: lease, value: holder, ttlMs, ...condition };
      return rows.batch([putLease, { type: 'put', key: fence, value: '' }], options);
    },
    read: (options) => rows.getEntry(lease, options),
    // A lock row without a time to live has no holder: it was imported from a file in export format 1, which
    // does not record expiry times.
    isOrphaned: ({ expiresAt }) => expiresAt === null,
    describe: ({ value, expiresAt }) => `the lock is held by ${value} ${describeExpiry(expiresAt)}`,
    heldRow,
    abandon: async () => {
      // Find out whether the acquiring write took effect. Use a batch with a `check` item instead of a read,
      // because it goes through the log and so is ordered after every write that already reached the leader.
      const { applied } = await rows.batch([{ type: 'check', key: lease, ifAbsent: true }]);
      const entry = applied ? undefined : await rows.getEntry(lease);
      if (entry?.value === holder) await heldRow(entry.version).remove(entry.version);
    },
  };
}

/** Implements `Keyspace.lease`. */
export async function takeLease(
  context: KeyspaceContext,
  key: Key,
  value: unknown,
  options: LeaseOptions,
): Promise<Lease> {
  // Encode the value now, so that later changes to it have no effect while the call waits for the key.
  const bytes = detached(encodeValue(context.codec, value));
  return assertAcquired(
    await acquire(context, 'lease', options, (ttlMs) => leaseTarget(context, key, bytes, ttlMs)),
  );
}

/** Implements `Keyspace.lock`. */
export async function takeLock(context: KeyspaceContext, name: Key, options: LeaseOptions): Promise<Lock> {
  return assertAcquired(await acquire(context, 'lock', options, (ttlMs) => lockTarget(context, name, ttlMs)));
}

/** Implements `Keyspace.tryLock`. */
export function tryLock(context: KeyspaceContext, name: Key, options: LeaseOptions): Promise<Lock | null> {
  return acquire(context, 'tryLock', options, (ttlMs) => lockTarget(context, name, ttlMs));
}

function assertAcquired<L>(lease: L | null): L {
  assert(lease !== null, 'a waiting acquire returns a lease or throws');
  return lease;
}
