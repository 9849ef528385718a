/**
 * Fences: how a write is made to depend on a lock. A lock is two rows of its keyspace that have the hash tag of its name: one that stays
 * only as long as it is renewed, and one that is written together with it and then left alone, so that its version is the fencing token.
 * A fenced write is a batch that also checks both rows; so it is the store that decides, where the write stands in the log, whether the
 * lock is still held. Who takes, renews and releases locks is lock.ts.
 * INVARIANT: the last two items of a fenced batch are the checks, and callers are told nothing of them but `fenced`.
 */

import { RingkeepError } from '../../common/errors.ts';
import { hashTag } from '../../common/hash.ts';
import { keyText } from '../../common/text.ts';
import type { BatchItem, Condition, Reply } from '../../wire/protocol/index.ts';
import { encodeKey, type Key } from './codec.ts';
import { invalid } from './invalid.ts';
import {
  type AnsweredOperation,
  type OperationSpec,
  type ResultOf,
  throwUnexpectedReply,
} from './operation-spec.ts';
import type { CounterReceipt, Receipt } from './results.ts';

/** What writes are made to depend on, as `ifFence`. Plain data: it can be handed to other processes. */
export interface Fence {
  /** Keyspace of the lock; empty: the default one. */
  readonly keyspace: string;
  /** Name of the lock. */
  readonly lock: Key;
  /**
   * The fencing token: greater for each holder of the lock than for all before. Systems outside of the store can refuse whoever comes with
   * a smaller one than they have seen.
   */
  readonly token: number;
}

/** Items that a fence adds to a batch. */
export const FENCE_CHECKS = 2;

/** Keys of the rows of a lock. */
export interface LockKeys {
  /** Is there while the lock is held. */
  readonly lease: Uint8Array;
  /** Has the fencing token as its version. */
  readonly fence: Uint8Array;
}

/**
 * Returns the keys of a lock's rows: `@lock:` and `@fence:` before its name, which is put into braces if it has no hash tag, so that it is one.
 * @throws RingkeepError INVALID_ARGUMENT or KEY_TOO_LARGE
 */
export function lockKeys(name: Key): LockKeys {
  const bytes = encodeKey(name);
  const isTag = hashTag(bytes).length === bytes.length;
  if (isTag && bytes.includes(0x7d)) {
    throw invalid(`the name of the lock ${keyText(bytes)} has a } and no hash tag: write a {tag} into it`);
  }
  const tagged = isTag ? Buffer.concat([Buffer.from('{'), bytes, Buffer.from('}')]) : bytes;
  const row = (prefix: string): Uint8Array => encodeKey(Buffer.concat([Buffer.from(prefix), tagged]));
  return { lease: row('@lock:'), fence: row('@fence:') };
}

/**
 * Returns the checks that make a write of `key` depend on a fence.
 * @throws RingkeepError INVALID_ARGUMENT, or CROSS_PARTITION if the lock has another hash tag than the key
 */
export function fenceChecks(fence: Fence, keyspace: string, key: Uint8Array): BatchItem[] {
  const token = fence?.token;
  if (!Number.isSafeInteger(token) || token < 1) throw invalid('ifFence must be the `fence` of a lock');
  const keys = lockKeys(fence.lock);
  if (fence.keyspace !== keyspace) {
    throw invalid(
      `the lock is in keyspace "${fence.keyspace}" and cannot guard keys in keyspace "${keyspace}"`,
    );
  }
  const tag = keyText(hashTag(keys.lease));
  if (keyText(hashTag(key)) !== tag) {
    const text =
      `the lock guards keys with the hash tag {${tag}}, which ${keyText(key)} does not have; ` +
      'write the same {tag} into the key and the name of the lock';
    throw new RingkeepError('CROSS_PARTITION', text);
  }
  return [checkItem(keys.lease, 'CONDITION_EXISTS', 0), checkItem(keys.fence, 'CONDITION_VERSION', token)];
}

function checkItem(key: Uint8Array, kind: Condition['kind'], version: number): BatchItem {
  return { key, condition: { kind, version }, operation: 'check', check: {} };
}

/**
 * Makes the write of one key depend on a fence. `receiptOf` reads the answer to the batch that it becomes.
 * @throws RingkeepError as `fenceChecks`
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
    return { ...singleReceipt, value: Number(counter), exact: BigInt(counter) };
  };
  return { ...spec, kind: 'batch', resultOf, condition: null, put: null, delta: 0, ttlMs: 0, batch };
}

/** Reads from the answer to a fenced batch whether the lock was not held any more. */
export function isFencedOff(reply: Reply, operation: AnsweredOperation): boolean {
  const items = reply.receipt?.items ?? [];
  if (items.length !== operation.spec.batch?.length) throwUnexpectedReply(reply, operation);
  return items.slice(-FENCE_CHECKS).some(({ conditionFailed }) => conditionFailed);
}
