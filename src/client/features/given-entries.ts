/** Takes the entries of a keyspace's `putMany` as they are during the call, because most of their puts start later. */

import { isUint8Array } from 'node:util/types';
import { NO_BYTES } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import {
  CODEC_TAGS,
  type ExpiryOptions,
  encodeValue,
  invalid,
  isRecord,
  type Key,
  OPTION_NAMES,
  type PutOptions,
  putSpec,
} from '../calls/index.ts';
import { nameCall, warnOnce } from '../engine/index.ts';
import type { KeyspaceContext } from './context.ts';

const EXPECTED =
  "putMany takes a list of [key, value] pairs, such as [['a', 1], ['b', 2]] or Object.entries(values)";
/** The entries that have one object of at least this size as their value share its bytes. */
const SHARED_BYTES_MIN = 1_024;

/** The call has one deadline, and an idempotency key that is only data could make the cluster refuse or skip a row. */
const ENTRY_NAMES: ReadonlySet<string> = new Set(
  [...OPTION_NAMES.put].filter((name) => !['timeoutMs', 'signal', 'idempotencyKey'].includes(name)),
);

/**
 * An entry of `putMany`: a key, a value and optionally the options of that put. `E` is inferred from the call, so that
 * a stub of `putMany` still sees only pairs.
 */
export type PutEntry<T, E> =
  | readonly [Key, T]
  | (E extends Record<'length', 2 | 3>
      ? E &
          readonly [
            Key,
            T,
            (Omit<PutOptions & ExpiryOptions, 'timeoutMs' | 'signal' | 'idempotencyKey'> | undefined)?,
          ]
      : readonly [Key, T]);

/** An entry that the caller can no longer change. */
export interface GivenEntry {
  /** The key as the caller has passed it, for the result. */
  readonly given: Key;
  readonly key: Key;
  readonly options: PutOptions | undefined;
  /** Returns the encoded value. @throws RingkeepError INVALID_ARGUMENT */
  encode(): Uint8Array;
}

/** Returns a key that stays the same when the caller reuses its buffer. */
export function copyKey(key: Key): Key {
  return isUint8Array(key) ? Uint8Array.from(key) : key;
}

function checkList(list: unknown): Iterable<unknown> {
  if (typeof list !== 'object' || list === null || !(Symbol.iterator in list) || isUint8Array(list))
    throw invalid(EXPECTED);
  return list as Iterable<unknown>;
}

/** Returns whether ignoring these options would overwrite a value, or keep one for ever. */
function mustApply({
  ifAbsent,
  ifExists,
  ifVersion,
  ifFence,
  ttlMs,
  keepTtl,
}: PutOptions & ExpiryOptions): boolean {
  return Boolean(ifAbsent || ifExists || ifFence || keepTtl || ttlMs) || ifVersion !== undefined;
}

/** Returns the options in the third element of an entry. It may also be a further column of a row, which is ignored. */
function optionsIn(
  context: KeyspaceContext,
  key: Key,
  third: unknown,
  shared: PutOptions,
): PutOptions | undefined {
  if (third === undefined) return undefined;
  if (isRecord(third) && Object.keys(third).every((name) => OPTION_NAMES.put.has(name))) {
    const own = Object.fromEntries(Object.entries(third).filter(([, value]) => value !== undefined));
    if (mustApply(own)) return own;
    try {
      putSpec(context, key, NO_BYTES, CODEC_TAGS.bytes, { ...shared, ...own });
      if (Object.keys(own).every((name) => ENTRY_NAMES.has(name))) return own;
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
    }
  }
  warnOnce(
    context,
    'putMany ignores the third element of an entry unless it has only valid options of put, such as ttlMs, and no timeoutMs, signal or idempotencyKey',
  );
  return undefined;
}

/** Reads all entries. @throws RingkeepError INVALID_ARGUMENT if one is not a pair */
export function takeEntries(
  context: KeyspaceContext,
  entries: unknown,
  shared: PutOptions = {},
): GivenEntry[] {
  const encodings = new WeakMap<object, Uint8Array>();
  const take = (key: Key, value: unknown): GivenEntry['encode'] => {
    const encode = (): Uint8Array => {
      try {
        return encodeValue(context.codec, value);
      } catch (error) {
        throw nameCall(error, 'put', context.name, key);
      }
    };
    if (typeof value !== 'object' || value === null) return encode;
    try {
      let bytes = encode();
      if (bytes.length >= SHARED_BYTES_MIN) {
        const known = encodings.get(value);
        if (known !== undefined && Buffer.compare(known, bytes) === 0) bytes = known;
        encodings.set(value, bytes);
      }
      return () => bytes;
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      return () => {
        throw error;
      };
    }
  };
  return Array.from(checkList(entries), (entry) => {
    const [key, value, third] = checkList(entry) as [Key, unknown, unknown];
    return {
      given: key,
      key: copyKey(key),
      options: optionsIn(context, key, third, shared),
      encode: take(key, value),
    };
  });
}
