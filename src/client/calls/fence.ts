/**
 * Implements fenced writes, which take effect only while a lock is held. A lock consists of two rows in its
 * keyspace, both with the hash tag of the lock's name. The lease row exists only as long as it is renewed.
 * The fence row is written once, together with the lease row, so its version serves as the fencing token. A
 * fenced write is a batch that also checks both rows. The partition's leader, not the client, therefore
 * determines whether the lock is still held, at the write's position in the log. locks/lock.ts acquires,
 * renews and releases locks.
 * INVARIANT: the last two items of a fenced batch are the checks of the lock's two rows, and callers see
 * their result only as the `fenced` flag of the receipt.
 */

import { hashTag } from '../../common/cluster/hash.ts';
import { RingkeepError } from '../../common/errors.ts';
import { FENCE_PREFIX, LOCK_PREFIX } from '../../common/keyspaces/internal-keys.ts';
import type { BatchItem, Condition, Reply } from '../../wire/protocol/index.ts';
import { encodeKey, type Key } from './codec.ts';
import { withCounter } from './counter-values.ts';
import { invalid } from './invalid.ts';
import {
  type AnsweredOperation,
  type OperationSpec,
  type ResultOf,
  throwUnexpectedReply,
} from './operation-spec.ts';
import type { CounterReceipt, Receipt } from './results.ts';

/**
 * Identifies one acquisition of a lock. Pass it as `ifFence` to make a write depend on that lock. It is plain
 * data and can be sent to other processes.
 */
export interface Fence {
  /** The lock's keyspace. Empty for the default keyspace. */
  readonly keyspace: string;
  /** Name of the lock. */
  readonly lock: Key;
  /**
   * The fencing token, which is greater for each holder of the lock than for all earlier holders. External
   * systems can reject requests whose token is smaller than one that they have already seen.
   */
  readonly token: number;
}

/** The number of `check` items that `ifFence` adds to a batch: one for each of the lock's two rows. */
export const FENCE_CHECKS = 2;

/** The keys of the two rows that store a lock. */
export interface LockKeys {
  /** The key of the row that exists while the lock is held. */
  readonly lease: Uint8Array;
  /** The key of the row whose version is the fencing token. */
  readonly fence: Uint8Array;
}

/**
 * Returns the keys of a lock's rows: the lock's name prefixed with `@lock:` and `@fence:`. A name without a
 * hash tag is wrapped in braces, so that the whole name becomes the tag.
 * @throws RingkeepError INVALID_ARGUMENT or KEY_TOO_LARGE
 */
export function lockKeys(name: Key): LockKeys {
  const bytes = encodeKey(name);
  const lacksTag = hashTag(bytes).length === bytes.length;
  if (lacksTag && bytes.includes(0x7d)) {
    throw invalid('the name of the lock contains a } but no hash tag; add a {tag} to the name');
  }
  const tagged = lacksTag ? Buffer.concat([Buffer.from('{'), bytes, Buffer.from('}')]) : bytes;
  const row = (prefix: string): Uint8Array => encodeKey(Buffer.concat([Buffer.from(prefix), tagged]));
  return { lease: row(LOCK_PREFIX), fence: row(FENCE_PREFIX) };
}

/**
 * Returns the two checks of a lock's rows that hold while the lock is held under `fence`.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function lockChecks(fence: Fence): [lease: BatchItem, fence: BatchItem] {
  const token = fence?.token;
  if (!Number.isSafeInteger(token) || token < 1) throw invalid('ifFence must be the `fence` of a lock');
  const keys = lockKeys(fence.lock);
  return [checkItem(keys.lease, 'CONDITION_EXISTS', 0), checkItem(keys.fence, 'CONDITION_VERSION', token)];
}

/**
 * Returns the two batch items that make a write of `key` take effect only while the lock is still held under
 * `fence`.
 * @throws RingkeepError INVALID_ARGUMENT, or CROSS_PARTITION if the lock and the key have different hash tags
 */
export function fenceChecks(fence: Fence, keyspace: string, key: Uint8Array): BatchItem[] {
  const checks = lockChecks(fence);
  if (fence.keyspace !== keyspace) {
    throw invalid(
      `the lock is in keyspace "${fence.keyspace}" and cannot guard keys in keyspace "${keyspace}"`,
    );
  }
  if (Buffer.compare(hashTag(key), hashTag(checks[0].key)) !== 0) {
    const text =
      'the lock guards only keys with its own hash tag, which this key does not have; ' +
      'use the same {tag} in the key and in the name of the lock, or use a transaction';
    throw new RingkeepError('CROSS_PARTITION', text);
  }
  return checks;
}

function checkItem(key: Uint8Array, kind: Condition['kind'], version: number): BatchItem {
  return { key, condition: { kind, version }, operation: 'check', check: {} };
}

/**
 * Converts a single-key write into a batch that also checks that the lock is still held under `fence`.
 * `receiptOf` parses the reply to that batch.
 * @throws RingkeepError the same errors as `fenceChecks`
 */
export function toFencedBatch(
  spec: OperationSpec,
  fence: Fence,
  receiptOf: ResultOf<Receipt>,
): OperationSpec<Receipt> {
  const { key, condition, put, delta, ttlMs } = spec;
  if (spec.unread)
    throw invalid('add does not support ifFence, because it may write to any sub-counter; use increment');
  const item: BatchItem =
    spec.kind === 'increment'
      ? { key, operation: 'increment', increment: { delta, ttlMs } }
      : put === null
        ? { key, condition, operation: 'delete', delete: {} }
        : { key, condition, operation: 'put', put };
  const batch = [item, ...fenceChecks(fence, spec.keyspace, key)];
  const resultOf: ResultOf<Receipt | CounterReceipt> = (reply, operation) => {
    const receipt = receiptOf(reply, operation);
    const fenced = isFencedOff(reply, operation);
    const { version, counter } = reply.receipt!.items[0]!;
    const singleReceipt = { ...receipt, version: receipt.applied ? receipt.version : version, fenced };
    if (spec.kind !== 'increment') return singleReceipt;
    if (!receipt.applied) return { ...singleReceipt, value: Number.NaN, exact: 0n };
    return withCounter(singleReceipt, counter);
  };
  return { ...spec, kind: 'batch', resultOf, condition: null, put: null, delta: 0, ttlMs: 0, batch };
}

/** Returns whether the reply to a fenced batch reports that the lock was no longer held. */
export function isFencedOff(reply: Reply, operation: AnsweredOperation): boolean {
  const items = reply.receipt?.items ?? [];
  if (items.length !== operation.spec.batch?.length) throwUnexpectedReply(reply, operation);
  return items.slice(-FENCE_CHECKS).some(({ conditionFailed }) => conditionFailed);
}
