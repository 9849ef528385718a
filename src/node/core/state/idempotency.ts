/**
 * Writes with an application's own idempotency key: the first one that is decided leaves a record of what it came to, and a later
 * one with the same key is told that instead of taking effect, for as long as the record is kept. Records are values under keys
 * that no client can name, so they are stored, expired and sent along like all others.
 * INVARIANT: a record and the effects that it tells of are of one entry.
 */

import { asBuffer } from '../../../common/bytes.ts';
import { hashTag } from '../../../common/hash.ts';
import { hashBytes } from '../../../common/native-hash.ts';
import type { Request } from '../../../wire/protocol/index.ts';
import { FINGERPRINT_BYTES } from './entry.ts';
import { INTERNAL_KEY_PREFIX, userKey } from './layout.ts';
import { decodeResult, encodeResult, type WriteResult } from './result.ts';

/**
 * User key of the record: an idempotency key belongs to the hash tag of the keys that are written (of a key without one, to the
 * key) in their keyspace. u8 0xff, u8 idempotency key length, idempotency key, u8 keyspace length, keyspace, hash tag.
 * `key`: any of those that the request writes.
 */
export function recordKey(idempotencyKey: Uint8Array, keyspace: string, key: Uint8Array): Buffer {
  const head = Buffer.of(INTERNAL_KEY_PREFIX, idempotencyKey.byteLength);
  return Buffer.concat([head, idempotencyKey, userKey(keyspace, hashTag(key))]);
}

/** What tells one request from another: a hash of everything that was asked for but when, and how it is acknowledged. */
export function fingerprintOf({ operation, keyspace, batch, ...request }: Request): Buffer {
  const parts: Buffer[] = [];
  const add = (...values: (Uint8Array | string | number | bigint | null | undefined)[]): void => {
    for (const value of values) {
      const bytes = value instanceof Uint8Array ? asBuffer(value) : Buffer.from(String(value ?? ''));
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
    // Whoever wants the counter must not be told the result of one that did not.
    if (item.increment?.unread) add('unread');
  };
  // A batch of one operation is told another kind of result than the operation alone.
  add(operation, keyspace);
  if (batch) for (const item of batch.items) addOperation(item.operation, item);
  else addOperation(operation, request);
  const fingerprint = Buffer.alloc(FINGERPRINT_BYTES);
  fingerprint.writeBigUInt64LE(hashBytes(Buffer.concat(parts)), 0);
  return fingerprint;
}

/** Encodes what a write with this fingerprint came to. */
export function encodeRecord(fingerprint: Uint8Array, result: WriteResult): Buffer {
  return Buffer.concat([fingerprint, encodeResult(result)]);
}

/** What a write is told that finds a record. */
export function replayRecord(record: Uint8Array, fingerprint: Uint8Array): WriteResult {
  const bytes = asBuffer(record);
  if (!bytes.subarray(0, FINGERPRINT_BYTES).equals(fingerprint)) {
    return { kind: 'refused', code: 'IDEMPOTENCY_CONFLICT' };
  }
  const result = decodeResult(bytes.subarray(FINGERPRINT_BYTES));
  return result.kind === 'applied' || result.kind === 'condition' ? { ...result, repeated: true } : result;
}
