/**
 * What leases and locks are in the store. A lease is a key with a value that its caller has named. A lock is the two rows of fence.ts, written
 * and removed together: the first says who holds it and expires, the second stays behind when a holder dies, until the next one writes it anew.
 * Both are given their keyspace for text (`rows`), which acknowledges at `quorum`, whatever is the default: at `leader` nothing would be known, and at `all` one
 * voter that is away would cost every lock.
 * INVARIANT: between the write that takes a lock and the entry that ends it, no other one takes it; so a fence that holds is that of one holder.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { assert } from '../../common/errors.ts';
import { keyText } from '../../common/text.ts';
import type { PutOperation } from '../../wire/protocol/index.ts';
import { acquire, type Claim } from './claim.ts';
import { type Fence, lockKeys } from '../calls/fence.ts';
import type { Keyspace } from '../api/keyspace.ts';
import type { Key, KeyspaceContext } from './context.ts';
import type { HeldRow, Lease } from './lease.ts';
import {
  checkLeaseTtl,
  checkNames,
  checkTimeout,
  encodeKey,
  LEASE_NAMES,
  type LeaseOptions,
} from '../calls/options.ts';
import { Patience } from './call-deadline.ts';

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

function when(expiresAt: number | null): string {
  return expiresAt === null ? 'and stays' : `until ${new Date(expiresAt).toISOString()} unless it is renewed`;
}

/** A value as it was when its lease was asked for, however long that has to wait. */
export type Encoded = Pick<PutOperation, 'value' | 'codec'>;

/** The claim to a key that holds a value as long as it is renewed. */
function leaseClaim(rows: Keyspace<string>, key: Key, { value, codec }: Encoded, ttlMs: number): Claim<null> {
  // A copy, if it was given as bytes.
  const row = encodeKey(key);
  return {
    take: (_over, options) => rows.putEncoded(row, value, codec, { ...options, ttlMs, ifAbsent: true }),
    look: (options) => rows.getEntry(row, options),
    isNobodys: () => false,
    describe: ({ expiresAt }) => `${keyText(row)} has a value ${when(expiresAt)}`,
    held: () => ({
      fence: null,
      renew: (ifVersion, timeoutMs) => rows.expire(row, ttlMs, { ifVersion, timeoutMs }),
      remove: (ifVersion) => rows.delete(row, { ifVersion }),
    }),
    // Nothing tells its value from another one that is equal: it goes when its time is over.
    disown: () => Promise.resolve(),
  };
}

/** The claim to a lock. */
function lockClaim(rows: Keyspace<string>, lock: Key, ttlMs: number): Claim<Fence> {
  const { lease, fence } = lockKeys(lock);
  const name = typeof lock === 'string' ? lock : encodeKey(lock);
  const holder = holderName();
  const held = (token: number): HeldRow<Fence> => ({
    fence: Object.freeze({ keyspace: rows.name, lock: name, token }),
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
    take: (over, options) =>
      rows.batch(
        [
          {
            type: 'put',
            key: lease,
            value: holder,
            ttlMs,
            ...(over === 0 ? { ifAbsent: true } : { ifVersion: over }),
          },
          { type: 'put', key: fence, value: '' },
        ],
        options,
      ),
    look: (options) => rows.getEntry(lease, options),
    // Rows from an export of format 1 have no time to live.
    isNobodys: ({ expiresAt }) => expiresAt === null,
    describe: ({ value, expiresAt }) => `the lock is held by ${value} ${when(expiresAt)}`,
    held,
    disown: async () => {
      // Decided behind whatever has reached the leader before, which a read is not.
      const { applied } = await rows.batch([{ type: 'check', key: lease, ifAbsent: true }]);
      const entry = applied ? undefined : await rows.getEntry(lease);
      if (entry?.value === holder) await held(entry.version).remove(entry.version);
    },
  };
}

/** Checks the options of a call; returns the time of what it takes, and its own. */
function times(what: string, options: LeaseOptions, requestTimeoutMs: number): [number, Patience] {
  checkNames(what, options, LEASE_NAMES);
  const timeoutMs = checkTimeout('timeoutMs', options.timeoutMs, requestTimeoutMs);
  return [checkLeaseTtl(options.ttlMs), new Patience(options, performance.now() + timeoutMs)];
}

/** See `Keyspace.lease`. */
export async function takeLease(
  rows: Keyspace<string>,
  key: Key,
  value: Encoded,
  options: LeaseOptions,
  { requestTimeoutMs, clock }: KeyspaceContext,
): Promise<Lease> {
  const [ttlMs, patience] = times('lease', options, requestTimeoutMs);
  return acquired(await acquire(leaseClaim(rows, key, value, ttlMs), ttlMs, clock(), patience, true));
}

/** See `Keyspace.lock`. */
export async function takeLock(
  rows: Keyspace<string>,
  name: Key,
  options: LeaseOptions,
  { requestTimeoutMs, clock }: KeyspaceContext,
): Promise<Lock> {
  const [ttlMs, patience] = times('lock', options, requestTimeoutMs);
  return acquired(await acquire(lockClaim(rows, name, ttlMs), ttlMs, clock(), patience, true));
}

/** See `Keyspace.tryLock`. */
export async function tryLock(
  rows: Keyspace<string>,
  name: Key,
  options: LeaseOptions,
  { requestTimeoutMs, clock }: KeyspaceContext,
): Promise<Lock | null> {
  const [ttlMs, patience] = times('tryLock', options, requestTimeoutMs);
  return acquire(lockClaim(rows, name, ttlMs), ttlMs, clock(), patience, false);
}

function acquired<L>(lease: L | null): L {
  assert(lease !== null, 'who waits has it in the end, or is told why not');
  return lease;
}
