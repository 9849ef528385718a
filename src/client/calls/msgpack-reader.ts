/**
 * Reads MessagePack, also that of other programs.
 * INVARIANT: a value that this file returns can be written back without loss. Whatever would need a substitute is refused:
 * text that is not UTF-8, names that are not text, and unknown extensions.
 * INVARIANT: the result shares no memory with the input.
 */
import { isUtf8 } from 'node:buffer';
import { Packr } from 'msgpackr';
import { asBuffer } from '../../common/bytes.ts';
import { narrowBigInt } from '../../common/text.ts';
import { invalid } from './invalid.ts';
import { readTimestamp, TIMESTAMP_TYPE } from './msgpack-timestamps.ts';

/** The extension types that msgpackr reads as its own inventions, whatever the writer meant by them. */
const LIBRARY_TYPES: ReadonlySet<number> = new Set([0, ...Buffer.from('Bbeiprstx')]);
/** Reads the extensions that the application has added to msgpackr. The bundles contain its entry `pack`, hence `Packr`. */
const extensionReader = new Packr({ useRecords: false, structuredClone: false });

/** Up to this size, ASCII is cut out of a window, which is faster than a native call for each text. */
const SHORT_TEXT_MAX = 48;
/** A text that is cut out of a window can keep it alive, so windows are small. */
const WINDOW_BYTES = 1_024;
/** Recent names by a hash of their bytes. A string that has been a property's name is the fastest to use as one. */
const recentNames: string[] = new Array(1_024).fill('');

const doubleView = new DataView(new ArrayBuffer(8));

/** Returns the error for stored MessagePack that has `what`, which cannot be read exactly. */
function unreadable(what: string, cause?: unknown): Error {
  const advice = 'correct the program that wrote it, and replace it with put';
  return invalid(`the stored value cannot be decoded with codec 4, because it has ${what}; ${advice}`, cause);
}

/** Adds a property to a decoded object. As in `JSON.parse`, `__proto__` is an ordinary name, and sets no prototype. */
export function addProperty(object: Record<string, unknown>, name: unknown, value: unknown): void {
  if (typeof name !== 'string') throw unreadable('a map with a key that is not a string');
  if (name !== '__proto__') object[name] = value;
  else Object.defineProperty(object, name, { value, writable: true, enumerable: true, configurable: true });
}

class Reader {
  readonly #bytes: Buffer;
  #at = 0;
  /** The Latin-1 text of the bytes from `#windowAt` on. */
  #window = '';
  #windowAt = 0;
  /** How many more elements arrays may announce. Each takes a byte, so small input cannot allocate much memory. */
  #elementsLeft: number;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
    this.#elementsLeft = bytes.length;
  }

  readAll(): unknown {
    const value = this.#read();
    if (this.#at < this.#bytes.length) throw new TypeError('further bytes follow the MessagePack');
    return value;
  }

  /** Moves past `count` bytes, and returns where they start. */
  #take(count: number): number {
    const start = this.#at;
    if (count > this.#bytes.length - start) throw new TypeError('the MessagePack is cut off');
    this.#at = start + count;
    return start;
  }

  #uint(size: number): number {
    const at = this.#take(size);
    if (size === 4) return this.#int32At(at) >>> 0;
    return size === 1 ? this.#bytes[at]! : (this.#bytes[at]! << 8) | this.#bytes[at + 1]!;
  }

  #int32At(at: number): number {
    const bytes = this.#bytes;
    return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!;
  }

  #double(): number {
    const at = this.#take(8);
    doubleView.setInt32(0, this.#int32At(at));
    doubleView.setInt32(4, this.#int32At(at + 4));
    return doubleView.getFloat64(0);
  }

  #read(): unknown {
    const start = this.#take(1);
    const marker = this.#bytes[start]!;
    if (marker < 0x80) return marker;
    if (marker < 0x90) return this.#map(marker - 0x80);
    if (marker < 0xa0) return this.#array(marker - 0x90);
    if (marker < 0xc0) return this.#text(marker - 0xa0);
    if (marker >= 0xe0) return marker - 0x100;
    // biome-ignore format: a row for each family
    switch (marker) {
      case 0xc0: return null;
      case 0xc2: case 0xc3: return marker === 0xc3;
      case 0xc4: case 0xc5: case 0xc6: return this.#copyFrom(this.#take(this.#uint(1 << (marker - 0xc4))));
      case 0xc7: case 0xc8: case 0xc9: return this.#extension(start, this.#uint(1 << (marker - 0xc7)));
      case 0xca: return this.#bytes.readFloatBE(this.#take(4));
      case 0xcb: return this.#double();
      case 0xcc: case 0xcd: case 0xce: return this.#uint(1 << (marker - 0xcc));
      case 0xcf: return narrowBigInt(this.#bytes.readBigUInt64BE(this.#take(8)));
      case 0xd0: return (this.#uint(1) << 24) >> 24;
      case 0xd1: return (this.#uint(2) << 16) >> 16;
      case 0xd2: return this.#uint(4) | 0;
      case 0xd3: return narrowBigInt(this.#bytes.readBigInt64BE(this.#take(8)));
      case 0xd4: case 0xd5: case 0xd6: case 0xd7: case 0xd8: return this.#extension(start, 1 << (marker - 0xd4));
      case 0xd9: case 0xda: case 0xdb: return this.#text(this.#uint(1 << (marker - 0xd9)));
      case 0xdc: case 0xdd: return this.#array(this.#uint(2 << (marker - 0xdc)));
      case 0xde: case 0xdf: return this.#map(this.#uint(2 << (marker - 0xde)));
      default: throw new TypeError('the MessagePack has the reserved marker 0xc1');
    }
  }

  /** Copies the bytes from `start` to the current position. */
  #copyFrom(start: number): Buffer {
    return Uint8Array.prototype.slice.call(this.#bytes, start, this.#at) as Buffer;
  }

  #text(size: number): string {
    const bytes = this.#bytes;
    const start = this.#take(size);
    const end = start + size;
    if (size <= SHORT_TEXT_MAX) {
      let bits = 0;
      for (let at = start; at < end; at++) bits |= bytes[at]!;
      if (bits < 0x80) return this.#ascii(start, end);
    }
    const text = bytes.toString(undefined, start, end);
    if (text.includes('\ufffd') && !isUtf8(bytes.subarray(start, end)))
      throw unreadable('text that is not UTF-8');
    return text;
  }

  #ascii(start: number, end: number): string {
    if (end > this.#windowAt + this.#window.length) {
      this.#window = this.#bytes.toString('latin1', start, start + WINDOW_BYTES);
      this.#windowAt = start;
    }
    return this.#window.slice(start - this.#windowAt, end - this.#windowAt);
  }

  #name(): unknown {
    const bytes = this.#bytes;
    const size = (bytes[this.#at] ?? 0) - 0xa0;
    if (size < 1 || size >= 0x20) return this.#read();
    const start = this.#take(1 + size) + 1;
    const last = bytes[start + size - 1]!;
    const slot =
      (size * 97 + bytes[start]! * 31 + bytes[start + (size >> 1)]! * 7 + last) & (recentNames.length - 1);
    const recent = recentNames[slot]!;
    let matched = 0;
    if (recent.length === size)
      while (matched < size && recent.charCodeAt(matched) === bytes[start + matched]) matched++;
    if (matched === size) return recent;
    this.#at = start;
    const name = this.#text(size);
    // Only in ASCII does each character equal a byte.
    if (name.length === size) recentNames[slot] = name;
    return name;
  }

  #array(length: number): unknown[] {
    this.#elementsLeft -= length;
    if (this.#elementsLeft < 0) throw new TypeError('the MessagePack is cut off');
    const array = new Array<unknown>(length);
    for (let index = 0; index < length; index++) {
      // Reading doubles here spares each element of a vector an allocation.
      if (this.#bytes[this.#at] === 0xcb) {
        this.#at++;
        array[index] = this.#double();
      } else array[index] = this.#read();
    }
    return array;
  }

  #map(count: number): object {
    const object: Record<string, unknown> = {};
    for (let index = 0; index < count; index++) addProperty(object, this.#name(), this.#read());
    return object;
  }

  /** Reads an extension with `length` bytes of data, whose marker is at `start`. */
  #extension(start: number, length: number): unknown {
    const type = this.#uint(1);
    const at = this.#take(length);
    if (type === TIMESTAMP_TYPE) {
      const date = readTimestamp(this.#bytes, at, length);
      if (date === null) throw unreadable('a timestamp that no Date can hold');
      return date;
    }
    if (type === 0 && length === 1 && this.#bytes[at] === 0) return undefined;
    if (LIBRARY_TYPES.has(type)) throw unreadable(`an extension of type ${type}`);
    try {
      return extensionReader.unpack(this.#copyFrom(start));
    } catch (cause) {
      throw unreadable(`an extension of type ${type}`, cause);
    }
  }
}

/**
 * Decodes one MessagePack value.
 * @throws RingkeepError INVALID_ARGUMENT if it cannot be read exactly, or another error if it is malformed or overflows
 * the stack
 */
export function unpack(bytes: Uint8Array): unknown {
  return new Reader(asBuffer(bytes)).readAll();
}
