/**
 * Encodes the value of an indexed field for use in a key. The first byte gives the type:
 *
 *   -  missing or null
 *   b  boolean   `0` or `1`
 *   d  Date      its time in ms, as a sortable float
 *   n  number    the nearest float as a sortable float, then four hex digits of 0x8000 plus the difference from
 *      or bigint that float, which is 0 except for large bigints
 *   s  string    escaped UTF-8, then 0x00
 *   x  bytes     escaped bytes, then 0x00
 *
 * A sortable float is 16 hex digits of an IEEE 754 double, with all bits inverted if it is negative, and otherwise
 * only the sign bit. Escaping turns 0x00 and 0x01 into 0x01 followed by `0` or `1`, and `|` and `}` into `|`
 * followed by `0` or `1`.
 * INVARIANT: encodings compare bytewise as their values do, and none is a prefix of another.
 * INVARIANT: an encoding contains no `}`, so all of it fits into a hash tag.
 */

import { isDate, isUint8Array } from 'node:util/types';

/** A value that an index can hold. Numbers and bigints are one type, in which `1` equals `1n`. */
export type IndexValue = string | number | bigint | boolean | Date | Uint8Array;

/** Describes the values that `encodeField` accepts, for error messages. */
export const INDEXABLE = 'a well-formed string, a number, a 64-bit bigint, a boolean, a valid Date or bytes';

/** The encoding of a missing or null field. It sorts before every value. */
export const MISSING_FIELD: Buffer = Buffer.from('-');

/** The length of the type and the float at the start of an encoded number. */
export const FLOAT_BYTES = 17;

const SIGN_BIT = 1n << 63n;
const TWO_TO_64 = 1n << 64n;
const BAR = 0x7c;
const DIGIT_ZERO = 0x30;

function sortableFloat(value: number): string {
  const bytes = Buffer.alloc(8);
  // Adding 0 turns -0 into 0.
  bytes.writeDoubleBE(value + 0);
  const bits = bytes.readBigUInt64BE();
  return (bits ^ (value < 0 ? TWO_TO_64 - 1n : SIGN_BIT)).toString(16).padStart(16, '0');
}

function encodeNumber(nearest: number, difference: number): Buffer {
  return Buffer.from(`n${sortableFloat(nearest)}${(0x8000 + difference).toString(16)}`);
}

function encodeBytes(type: 's' | 'x', bytes: Uint8Array): Buffer {
  const encoded = Buffer.allocUnsafe(2 * bytes.length + 2);
  let length = encoded.write(type);
  for (const byte of bytes) {
    const isLow = byte <= 1;
    if (isLow || byte === BAR || byte === BAR + 1) {
      encoded[length++] = isLow ? 1 : BAR;
      encoded[length++] = DIGIT_ZERO + (byte & 1);
    } else encoded[length++] = byte;
  }
  encoded[length++] = 0;
  return encoded.subarray(0, length);
}

/** Returns whether `value` is a number to which several integers round. */
export function isLargeNumber(value: unknown): boolean {
  return typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER;
}

/** Returns whether an encoding is that of a date or of bytes, which the codec `json` does not preserve. */
export function isLostInJson(field: Buffer): boolean {
  return 'dx'.includes(field.toString('latin1', 0, 1));
}

/** Returns the encoding of a value, or null if it cannot be indexed. */
export function encodeField(value: unknown): Buffer | null {
  switch (typeof value) {
    case 'string':
      return value.isWellFormed() ? encodeBytes('s', Buffer.from(value)) : null;
    case 'boolean':
      return Buffer.from(value ? 'b1' : 'b0');
    case 'number':
      return Number.isNaN(value) ? null : encodeNumber(value, 0);
    case 'bigint':
      if (value < -SIGN_BIT || value >= TWO_TO_64) return null;
      return encodeNumber(Number(value), Number(value - BigInt(Number(value))));
  }
  if (isUint8Array(value)) return encodeBytes('x', value);
  if (isDate(value) && !Number.isNaN(value.getTime()))
    return Buffer.from(`d${sortableFloat(value.getTime())}`);
  return null;
}
