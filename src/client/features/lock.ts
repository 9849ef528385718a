/**
 * What leases and locks are in the store. A lease is a key with a value that its caller has named. A lock is the two rows of fence.ts, written
 * and removed together: the first says who holds it and expires, the second stays behind when a holder dies, until the next one writes it anew.
 * Both bypass the near cache, and are acknowledged at `quorum`, whatever is the default: at `leader` nothing would be known, and at `all` one
 * voter that is away would cost every lock.
 * INVARIANT: between the write that takes a lock and the entry that ends it, no other one takes it; so a fence that holds is that of one holder.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { assert } from '../../common/errors.ts';
import { keyText } from '../../common/text.ts';
import {
  asEntry,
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
import { acquire, type Claim } from './claim.ts';
import type { KeyspaceContext } from './context.ts';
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

/** A name for one holder that tells people where to look: host, process, and a random part that no other one has. */
function holderName(): string {
  return `${hostname()}/${process.pid}/${randomBytes(8).toString('hex')}`;
}

function describeExpiry(expiresAt: number | null): string {
  return expiresAt === null
    ? 'with no expiry'
    : `until ${new Date(expiresAt).toISOString()} unless it is renewed`;
}

/** The operations that claims are made of. */
function rowOperations(context: KeyspaceContext) {
  const { runner } = context;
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

/** The claim to a key that holds a value as long as it is renewed. */
function leaseClaim(context: KeyspaceContext, key: Key, value: Uint8Array, ttlMs: number): Claim<null> {
  const rows = rowOperations(context);
  // A copy, if it was given as bytes.
  const row = encodeKey(key);
  return {
    take: (_staleVersion, options) => rows.put(row, value, { ...options, ttlMs, ifAbsent: true }),
    read: (options) => rows.getEntry(row, options),
    isOrphaned: () => false,
    describe: ({ expiresAt }) => `${keyText(row)} has a value ${describeExpiry(expiresAt)}`,
    held: () => ({
      fence: null,
      renew: (ifVersion, timeoutMs) => rows.expire(row, ttlMs, { ifVersion, timeoutMs }),
      remove: (ifVersion) => rows.delete(row, { ifVersion }),
    }),
    // Nothing tells its value from another one that is equal: it goes when its time is over.
    abandon: () => Promise.resolve(),
  };
}

/** The claim to a lock. */
function lockClaim(context: KeyspaceContext, lock: Key, ttlMs: number): Claim<Fence> {
  const rows = rowOperations(context);
  const { lease, fence } = lockKeys(lock);
  const name = typeof lock === 'string' ? lock : encodeKey(lock);
  const holder = holderName();
  const held = (token: number): HeldRow<Fence> => ({
    fence: Object.freeze({ keyspace: context.name, lock: name, token }),
    renew: (ifVersion, timeoutMs) => rows.expire(lease, ttlMs, { ifVersion, timeoutMs }),
    remove: async () => {
      const receipt = await rows.batch([
        { type: 'delete', key: lease, ifExists: true },
        { type: 'delete', key: fence, ifVersion: token },
      ]);
      // Its time was over, and nobody has taken it since: nobody needs the other row.
      if (!receipt.applied && !receipt.results[1]!.failed) await rows.delete(fence, { ifVersion: token });
      return receipt;
    },
  });
  return {
    take: (staleVersion, options) => {
      const condition = staleVersion === 0 ? { ifAbsent: true } : { ifVersion: staleVersion };
      const putLease: BatchOperation = { type: 'put', key: lease, value: holder, ttlMs, ...condition };
      return rows.batch([putLease, { type: 'put', key: fence, value: '' }], options);
    },
    read: (options) => rows.getEntry(lease, options),
    // Rows from an export of format 1 have no time to live.
    isOrphaned: ({ expiresAt }) => expiresAt === null,
    describe: ({ value, expiresAt }) => `the lock is held by ${value} ${describeExpiry(expiresAt)}`,
    held,
    abandon: async () => {
      // Decided behind whatever has reached the leader before, which a read is not.
      const { applied } = await rows.batch([{ type: 'check', key: lease, ifAbsent: true }]);
      const entry = applied ? undefined : await rows.getEntry(lease);
      if (entry?.value === holder) await held(entry.version).remove(entry.version);
    },
  };
}

/** See `Keyspace.lease`. */
export async function takeLease(
  context: KeyspaceContext,
  key: Key,
  value: unknown,
  options: LeaseOptions,
): Promise<Lease> {
  // As it is now, however long the lease has to wait.
  const bytes = encodeValue(context.codec, value);
  return assertAcquired(
    await acquire(context, 'lease', options, (ttlMs) => leaseClaim(context, key, bytes, ttlMs)),
  );
}

/** See `Keyspace.lock`. */
export async function takeLock(context: KeyspaceContext, name: Key, options: LeaseOptions): Promise<Lock> {
  return assertAcquired(await acquire(context, 'lock', options, (ttlMs) => lockClaim(context, name, ttlMs)));
}

/** See `Keyspace.tryLock`. */
export function tryLock(context: KeyspaceContext, name: Key, options: LeaseOptions): Promise<Lock | null> {
  return acquire(context, 'tryLock', options, (ttlMs) => lockClaim(context, name, ttlMs));
}

function assertAcquired<L>(lease: L | null): L {
  assert(lease !== null, 'a waiting acquire returns a lease or throws');
  return lease;
}
