/**
 * Buffers the writes of one attempt of a transaction. A request may name a key only once, so a later write of a
 * key is combined with the earlier one.
 */

import { asBuffer, ownCopy } from '../../common/bytes/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { CODEC_COUNTER, isInt64, narrowBigInt } from '../../common/text/text.ts';
import type { PutOperation, TransactionItem } from '../../wire/protocol/index.ts';
import { addToCounter, type Content, type Patch } from './patches.ts';

function expiryOf(ttlMs: number): number {
  return ttlMs === 0 ? 0 : Date.now() + ttlMs;
}

/** Returns the effect of a write on the transaction's own reads. */
export function patchOf({ keyspace, key, put, increment }: TransactionItem): Patch {
  const apply = (before: Content | undefined): Content | undefined => {
    if (increment) return addToCounter(key, before, BigInt(increment.delta), expiryOf(increment.ttlMs));
    if (!put) return undefined;
    const expiresAt = put.keepTtl && before !== undefined ? before.expiresAt : expiryOf(put.ttlMs);
    return { value: put.value, codec: put.codec, version: 0, expiresAt };
  };
  return { keyspace, key, apply };
}

/** Returns the expiry of a write that keeps the one which `first` leaves. `ttlMs` applies if that deletes the key. */
function expiryAfter(first: TransactionItem, ttlMs: number): Pick<PutOperation, 'ttlMs' | 'keepTtl'> {
  const expiry = { ttlMs: (first.put ?? first.increment)?.ttlMs ?? ttlMs };
  return first.increment || first.put?.keepTtl ? { ...expiry, keepTtl: true } : expiry;
}

/**
 * Returns one write that has the effect of two writes of a key in sequence.
 * @throws RingkeepError NOT_A_COUNTER or COUNTER_OVERFLOW
 */
export function combineWrites(first: TransactionItem | undefined, second: TransactionItem): TransactionItem {
  const { keyspace, key, put, increment } = second;
  if (first === undefined) return second;
  if (put?.keepTtl)
    return { ...second, put: { value: put.value, codec: put.codec, ...expiryAfter(first, put.ttlMs) } };
  if (!increment) return second;
  if (first.increment) {
    const delta = BigInt(first.increment.delta) + BigInt(increment.delta);
    if (!isInt64(delta))
      throw new RingkeepError(
        'COUNTER_OVERFLOW',
        'the increments of one counter exceed the signed 64-bit range',
        'not_applied',
        { key: ownCopy(asBuffer(key)) },
      );
    return { ...first, increment: { ...first.increment, delta: narrowBigInt(delta) } };
  }
  const { value } = patchOf(second).apply(patchOf(first).apply(undefined))!;
  return {
    keyspace,
    key,
    operation: 'put',
    put: { value, codec: CODEC_COUNTER, ...expiryAfter(first, increment.ttlMs) },
  };
}
