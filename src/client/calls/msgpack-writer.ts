/**
 * Writes MessagePack, and finds in the same pass what would not read back. A library would change such parts silently.
 * INVARIANT: a value keeps its bytes from release to release, because fingerprints of writes are made from them. So an
 * object has at least a 16-bit count, a bigint has 64 bits, and a number beyond 32 bits is a double.
 */
import { isUint8Array } from 'node:util/types';
import { isRawJson } from './json-numbers.ts';
import {
  findLossInArray,
  findLossInObject,
  type Loss,
  loss,
  lossOfClass,
  lossOfType,
  lossWithin,
} from './losses.ts';
import { TIMESTAMP_BYTES_MAX, writeTimestamp } from './msgpack-timestamps.ts';
import { isPlain, isPlainDate } from './realms.ts';

const INITIAL_BYTES = 8_192;
/** A larger buffer is given up in the next turn of the event loop. */
const KEPT_BYTES_MAX = 512 * 1024;
/** The size of the longest header or number. */
const HEADER_BYTES_MAX = 9;
/** Up to this length, a loop encodes text faster than a native call does. */
const SHORT_TEXT_MAX = 48;

/** Writes one value at a time into a buffer that it reuses. */
class Writer {
  #bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  #view = new DataView(this.#bytes.buffer);
  #at = 0;

  pack(value: unknown): Uint8Array | Loss {
    this.#at = 0;
    return this.#write(value) ?? this.#bytes.subarray(0, this.#at);
  }

  /** Returns the buffer, with room for `count` more bytes. */
  #reserve(count: number): Buffer {
    if (this.#at + count > this.#bytes.length) this.#grow(this.#at + count);
    return this.#bytes;
  }

  #grow(size: number): void {
    const old = this.#bytes;
    this.#allocate(2 * size);
    old.copy(this.#bytes, 0, 0, this.#at);
    if (old.length <= KEPT_BYTES_MAX && this.#bytes.length > KEPT_BYTES_MAX)
      setImmediate(() => this.#allocate(INITIAL_BYTES));
  }

  #allocate(size: number): void {
    this.#bytes = Buffer.allocUnsafeSlow(size);
    this.#view = new DataView(this.#bytes.buffer);
  }

  /** Writes a marker and then the low `size` bytes of an integer, where `size` is 0, 1, 2 or 4. */
  #token(marker: number, size = 0, integer = 0): null {
    const bytes = this.#reserve(HEADER_BYTES_MAX);
    const at = this.#at;
    bytes[at] = marker;
    if (size === 1) bytes[at + 1] = integer;
    else if (size === 2) this.#view.setUint16(at + 1, integer);
    else if (size === 4) this.#view.setUint32(at + 1, integer);
    this.#at = at + 1 + size;
    return null;
  }

  /** Writes the shortest of three forms: with 8 bits after `marker`, and with 16 or 32 after the next two markers. */
  #sized(marker: number, integer: number): null {
    if (integer < 0x100) return this.#token(marker, 1, integer);
    return this.#count(marker + 1, integer);
  }

  /** Writes `marker` and 16 bits, or the next marker and 32 bits. */
  #count(marker: number, count: number): null {
    return count < 0x10000 ? this.#token(marker, 2, count) : this.#token(marker + 1, 4, count);
  }

  #write(value: unknown): Loss | null {
    if (typeof value === 'string')
      return this.#text(value) ? null : loss('text with a lone surrogate', 'use toWellFormed(), or bytes');
    if (typeof value === 'number') return this.#number(value);
    if (typeof value === 'object') {
      if (value === null) return this.#token(0xc0);
      return Array.isArray(value) ? this.#array(value) : this.#object(value);
    }
    if (typeof value === 'boolean') return this.#token(value ? 0xc3 : 0xc2);
    if (typeof value === 'bigint') return this.#bigint(value);
    // The extension 0 stands for undefined in several libraries.
    return value === undefined ? this.#token(0xd4, 2, 0) : lossOfType(value);
  }

  /** Returns false, and writes nothing, if UTF-8 cannot represent the text. */
  #text(text: string): boolean {
    const { length } = text;
    // The text is written after the header that it would have as ASCII, and moved if it needs a longer one.
    const bytes = this.#reserve(2 * HEADER_BYTES_MAX + 3 * length);
    const start = this.#at + textHeaderBytes(length);
    let size = length <= SHORT_TEXT_MAX ? writeShortText(bytes, start, text) : -1;
    if (size < 0) {
      if (!text.isWellFormed()) return false;
      size = bytes.write(text, start);
    }
    const target = this.#at + textHeaderBytes(size);
    if (target !== start) bytes.copyWithin(target, start, start + size);
    if (size < 0x20) this.#token(0xa0 + size);
    else this.#sized(0xd9, size);
    this.#at += size;
    return true;
  }

  #number(value: number): null {
    if (value >>> 0 === value && !Object.is(value, -0))
      return value < 0x80 ? this.#token(value) : this.#sized(0xcc, value);
    if (value < 0 && (value | 0) === value) {
      if (value >= -0x20) return this.#token(0x100 + value);
      if (value >= -0x80) return this.#token(0xd0, 1, value);
      return value >= -0x8000 ? this.#token(0xd1, 2, value) : this.#token(0xd2, 4, value);
    }
    this.#token(0xcb);
    this.#view.setFloat64(this.#at, value);
    this.#at += 8;
    return null;
  }

  #bigint(value: bigint): Loss | null {
    if (value < -(2n ** 63n) || value >= 2n ** 64n)
      return loss('a bigint beyond 64 bits', 'use a string, or the codec json');
    this.#token(value < 2n ** 63n ? 0xd3 : 0xcf);
    this.#view.setBigUint64(this.#at, value);
    this.#at += 8;
    return null;
  }

  #array(array: readonly unknown[]): Loss | null {
    const { length } = array;
    if (length < 0x10) this.#token(0x90 + length);
    else this.#count(0xdc, length);
    let hasGaps = false;
    for (let index = 0; index < length; index++) {
      const element = array[index];
      hasGaps ||= element === undefined;
      const found = typeof element === 'number' ? this.#number(element) : this.#write(element);
      if (found !== null) return lossWithin(index, found);
    }
    return findLossInArray(array, hasGaps);
  }

  #object(object: object): Loss | null {
    const prototype = Object.getPrototypeOf(object) as object | null;
    if (!isPlain(prototype)) return this.#instance(object);
    if (prototype === null && isRawJson(object))
      return loss('a number that only JSON can hold', 'use the codec json, or convert its rawJSON');
    const names = Object.keys(object);
    this.#count(0xde, names.length);
    for (const name of names) {
      const found = this.#text(name)
        ? this.#write((object as Record<string, unknown>)[name])
        : loss('a name with a lone surrogate', 'use toWellFormed()');
      if (found !== null) return lossWithin(name, found);
    }
    return findLossInObject(object);
  }

  #instance(value: object): Loss | null {
    if (isPlainDate(value)) this.#at = writeTimestamp(this.#reserve(TIMESTAMP_BYTES_MAX), this.#at, value);
    else if (isUint8Array(value)) {
      this.#sized(0xc4, value.length);
      this.#reserve(value.length).set(value, this.#at);
      this.#at += value.length;
    } else return lossOfClass(value);
    return null;
  }
}

/** Writes the UTF-8 of a text and returns its size, or -1 if the text has surrogates. */
function writeShortText(bytes: Buffer, start: number, text: string): number {
  let at = start;
  for (let index = 0; index < text.length; index++) {
    const unit = text.charCodeAt(index);
    if (unit < 0x80) {
      bytes[at++] = unit;
      continue;
    }
    if (unit >= 0xd800 && unit <= 0xdfff) return -1;
    if (unit < 0x800) bytes[at++] = 0xc0 | (unit >> 6);
    else {
      bytes[at++] = 0xe0 | (unit >> 12);
      bytes[at++] = 0x80 | ((unit >> 6) & 0x3f);
    }
    bytes[at++] = 0x80 | (unit & 0x3f);
  }
  return at - start;
}

function textHeaderBytes(size: number): number {
  if (size < 0x100) return size < 0x20 ? 1 : 2;
  return size < 0x10000 ? 3 : 5;
}

/** Null while the writer is in use, since a getter within a value may encode another value. */
let idle: Writer | null = new Writer();

/**
 * Returns the MessagePack of a value, or the first part that it would lose. The bytes are valid until the next call.
 * @throws RangeError if the value is deep enough to overflow the stack
 */
export function pack(value: unknown): Uint8Array | Loss {
  const writer = idle ?? new Writer();
  idle = null;
  try {
    return writer.pack(value);
  } finally {
    idle = writer;
  }
}
