/**
 * Where the entries of a level database lie: in a keyspace of its own, and there under which keys. Usually all of them have one hash tag, the
 * name of the database in braces, before their own bytes, whatever these are. Spread over partitions, keys are stored as they are, with the hash tags
 * that they have themselves; only those without any byte but 0, the empty one among them, have a further 0, since Ringkeep has no empty keys.
 * INVARIANT: stored keys have the order of the keys, and different keys are stored under different ones.
 */
import { invalid } from '../client/calls/index.ts';
import { isWithin, keyAfter, type Range, rangeOf } from '../client/features/index.ts';
import { RingkeepError } from '../common/errors.ts';
import { KEY_BYTES_MAX } from '../common/limits.ts';

/** Bytes of a database's name, so that its keyspace has a name as well. */
const NAME_BYTES_MAX = 48;
const ZERO = Buffer.of(0);

/** Bounds of a range, as abstract-level hands them over: encoded, and `gte` and `lte` count where both kinds are there. */
export interface Bounds {
  readonly gt?: Buffer;
  readonly gte?: Buffer;
  readonly lt?: Buffer;
  readonly lte?: Buffer;
}

/** Where the entries of a database lie. */
export interface Layout {
  readonly isSpread: boolean;
  readonly keyspace: string;
  /** What stands before each key. */
  readonly prefix: Buffer;
}

/**
 * Returns where the entries of the database of that name lie.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function layoutOf(name: unknown, isSpread: boolean): Layout {
  if (
    typeof name !== 'string' ||
    !/^[^{}\p{Surrogate}]+$/u.test(name) ||
    Buffer.byteLength(name) > NAME_BYTES_MAX
  )
    throw invalid(`a level database needs a name of 1 to ${NAME_BYTES_MAX} bytes without braces`);
  if (isSpread) return { isSpread, keyspace: `level-spread:${name}`, prefix: Buffer.alloc(0) };
  return { isSpread, keyspace: `level:${name}`, prefix: Buffer.from(`{${name}}`) };
}

function encodeStoredKey({ isSpread, prefix }: Layout, key: Buffer): Buffer {
  if (!isSpread) return Buffer.concat([prefix, key]);
  return key.every((byte) => byte === 0) ? Buffer.concat([key, ZERO]) : key;
}

/**
 * Returns the key that a key is stored under.
 * @throws RingkeepError KEY_TOO_LARGE
 */
export function storedKey(layout: Layout, key: Buffer): Buffer {
  const bytes = encodeStoredKey(layout, key);
  if (bytes.length <= KEY_BYTES_MAX) return bytes;
  const text =
    `the key has ${key.length} bytes; ` +
    `${KEY_BYTES_MAX - bytes.length + key.length} are allowed in this database`;
  throw new RingkeepError('KEY_TOO_LARGE', text);
}

/** Returns the key that is stored under a key. */
export function userKeyOf({ isSpread, prefix }: Layout, bytes: Buffer): Buffer {
  if (!isSpread) return bytes.subarray(prefix.length);
  return bytes.every((byte) => byte === 0) ? bytes.subarray(1) : bytes;
}

/** Shortens a bound that is longer than any key, which leaves the same keys on each of its sides. */
function truncateBound(key: Uint8Array): Uint8Array {
  return key.subarray(0, KEY_BYTES_MAX + 1);
}

function commonPrefix(one: Uint8Array, other: Uint8Array): Uint8Array {
  let length = 0;
  while (length < one.length && length < other.length && one[length] === other[length]) length++;
  return one.subarray(0, length);
}

/** Returns the stored keys within the bounds. */
export function storedRange(layout: Layout, { gt, gte, lt, lte }: Bounds): Range {
  let { from, to, prefix } = rangeOf(layout.prefix, {});
  if (gte !== undefined) from = truncateBound(encodeStoredKey(layout, gte));
  else if (gt !== undefined) from = truncateBound(keyAfter(encodeStoredKey(layout, gt)));
  if (lte !== undefined) to = truncateBound(keyAfter(encodeStoredKey(layout, lte)));
  else if (lt !== undefined) to = truncateBound(encodeStoredKey(layout, lt));
  // What lies between keys of one hash tag, as those of a sublevel may be, lies in one partition.
  if (layout.isSpread) prefix = commonPrefix(from, to);
  return { from, to, prefix };
}

/** Returns a range without keys, in the same partitions. */
export function emptyRangeOf(range: Range): Range {
  // Not from the beginning: an end there would be none.
  return { ...range, from: ZERO, to: ZERO };
}

/** Returns the part of a range that begins at a key, or ends there with `reverse`: nothing if the key is outside of it, as abstract-level has it. */
export function rangeAfterSeek(layout: Layout, range: Range, target: Buffer, reverse: boolean): Range {
  const key = truncateBound(encodeStoredKey(layout, target));
  if (!isWithin(range, key)) return emptyRangeOf(range);
  return reverse ? { ...range, to: truncateBound(keyAfter(key)) } : { ...range, from: key };
}
