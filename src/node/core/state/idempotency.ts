/**
 * Implements application-supplied idempotency keys. The first write that is decided with a key stores a
 * record of its result. While the record is retained, a later write with the same key receives that result
 * and has no effect. Records are ordinary values under internal keys that clients cannot access, so they are
 * stored, expired and transferred like all other values.
 * INVARIANT: a record is written by the same log entry as the effects that it describes.
 */

import { asBuffer } from '../../../common/bytes.ts';
import { hashTag } from '../../../common/hash.ts';
import { hashBytes } from '../../../common/native-hash.ts';
import type { Request } from '../../../wire/protocol/index.ts';
import { FINGERPRINT_BYTES } from './entry.ts';
import { INTERNAL_KEY_PREFIX, userKey } from './layout.ts';
import { decodeResult, encodeResult, type WriteResult } from './result.ts';

/**
 * Returns the user key of an idempotency record. An idempotency key is scoped to the keyspace and the hash
 * tag of the written keys, or to the whole key if it has no tag. `key` is any key that the request writes.
 * Layout: u8 0xff, u8 idempotency key length, idempotency key, u8 keyspace length, keyspace, hash tag.
 */
export function recordKey(idempotencyKey: Uint8Array, keyspace: string, key: Uint8Array): Buffer {
  const header = Buffer.of(INTERNAL_KEY_PREFIX, idempotencyKey.byteLength);
  return Buffer.concat([header, idempotencyKey, userKey(keyspace, hashTag(key))]);
}

/**
 * Computes the hash that distinguishes requests with the same idempotency key. It covers the requested
 * operations, but not the request's timing or acknowledgement level.
 */
export function fingerprintOf({ operation, keyspace, batch, ...request }: Request): Buffer {
  const parts: Buffer[] = [];
  const add = (...values: (Uint8Array | string | number | bigint | null | undefined)[]): void => {
    for (const value of values) {
      const bytes = ArrayBuffer.isView(value) ? asBuffer(value) : Buffer.from(String(value ?? ''));
      parts.push(Buffer.from(`${bytes.byteLength}:`), bytes);
    }
  };
  const addOperation = (
    name: string,
    item: Pick<Request, 'key' | 'condition' | 'put' | 'increment' | 'touch'>,
  ) => {
    add(name, item.key, item.condition?.kind, item.condition?.version);
    add(item.put?.value, item.put?.codec, item.put?.ttlMs);
    add(item.increment?.delta, item.increment?.ttlMs, item.touch?.ttlMs);
    // An increment that asks for the counter's new value must not match an earlier increment that did not ask
    // for it.
    if (item.increment?.unread) add('unread');
    if (item.put?.keepTtl) add('keepTtl');
  };
  // Include the operation, because a batch of one item has another kind of result than that item on its own.
  add(operation, keyspace);
  if (batch) for (const item of batch.items) addOperation(item.operation, item);
  else addOperation(operation, request);
  const fingerprint = Buffer.alloc(FINGERPRINT_BYTES);
  fingerprint.writeBigUInt64LE(hashBytes(Buffer.concat(parts)), 0);
  return fingerprint;
}

/** Encodes an idempotency record from the request's fingerprint and its result. */
export function encodeRecord(fingerprint: Uint8Array, result: WriteResult): Buffer {
  return Buffer.concat([fingerprint, encodeResult(result)]);
}

/**
 * Returns the result for a write whose idempotency record already exists: the recorded result, or
 * `IDEMPOTENCY_CONFLICT` if the fingerprints differ.
 */
export function replayRecord(record: Uint8Array, fingerprint: Uint8Array): WriteResult {
  const bytes = asBuffer(record);
  if (!bytes.subarray(0, FINGERPRINT_BYTES).equals(fingerprint)) {
    return { kind: 'refused', code: 'IDEMPOTENCY_CONFLICT' };
  }
  const result = decodeResult(bytes.subarray(FINGERPRINT_BYTES));
  return result.kind === 'applied' || result.kind === 'condition' ? { ...result, repeated: true } : result;
}
