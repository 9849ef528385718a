/**
 * Bytes to lines, for inputs of any size: a byte order mark at the start, no newline needed at the end. A line is a record as
 * boundaries.ts ends it, which in tables and JSON arrays may be more or less than a line of the file.
 * Each line carries where it ends in the input and the checksum of the input up to there, so that an import can be
 * resumed and can tell that the input is still the same.
 * INVARIANT: it never holds more than `lineBytesMax` bytes of a line; of a longer one only its length is kept.
 */
import { crc32c } from '../../common/crc32c.ts';
import { type Boundary, CR, lineEnds } from './boundaries.ts';

/** One line of the input. */
export interface Line {
  /** Of the line of the file where it begins, from 1. */
  readonly number: number;
  /** Without its end and without a byte order mark; null if it is longer than allowed. */
  readonly bytes: Uint8Array | null;
  /** Bytes of the input up to and including the line's end. */
  readonly end: number;
  /** CRC-32C of those bytes. */
  readonly checksum: number;
}

/** Where reading begins: after `end` bytes and `number` lines with that checksum. */
export type Position = Omit<Line, 'bytes'>;

/** The beginning of the input. */
export const START: Position = { number: 0, end: 0, checksum: 0 };

const BYTE_ORDER_MARK = Uint8Array.of(0xef, 0xbb, 0xbf);

function startsWithBom(bytes: Uint8Array): boolean {
  return BYTE_ORDER_MARK.every((byte, index) => bytes[index] === byte);
}

/** Divides chunks into lines. */
export class LineSplitter {
  readonly #lineBytesMax: number;
  readonly #boundary: Boundary;
  #parts: Uint8Array[] = [];
  #partBytes = 0;
  #newlines = 0;
  #number = 1;
  #isBlank = true;
  #end = 0;
  #checksum = 0;

  constructor(lineBytesMax: number, boundary: Boundary = lineEnds()) {
    this.#lineBytesMax = lineBytesMax;
    this.#boundary = boundary;
  }

  /** Yields the lines that end in `chunk`, each after the one before was consumed. */
  *push(chunk: Uint8Array): Generator<Line, void, undefined> {
    let from = 0;
    for (let at = this.#boundary.find(chunk, 0); at >= 0; at = this.#boundary.find(chunk, from)) {
      this.#append(chunk.subarray(from, at + 1), at - from);
      from = at + 1;
      yield this.#finish();
    }
    if (from < chunk.length) this.#append(chunk.subarray(from), chunk.length - from);
  }

  /** Yields the last line if it lacks its end. */
  *finish(): Generator<Line, void, undefined> {
    if (this.#partBytes > 0) yield this.#finish();
  }

  /** Takes bytes of the open line; the first `length` of them are its content. */
  #append(bytes: Uint8Array, length: number): void {
    const { newline } = this.#boundary;
    for (let at = 0; this.#isBlank && at < length; at++) {
      if (bytes[at] === newline) this.#number++;
      this.#isBlank = bytes[at]! <= 0x20;
    }
    for (let at = bytes.indexOf(newline); at >= 0; at = bytes.indexOf(newline, at + 1)) this.#newlines++;
    this.#end += bytes.length;
    this.#checksum = crc32c(bytes, this.#checksum);
    this.#partBytes += bytes.length;
    if (this.#partBytes <= this.#lineBytesMax) this.#parts.push(bytes.subarray(0, length));
    else this.#parts = [];
  }

  #finish(): Line {
    let bytes: Uint8Array | null = null;
    if (this.#partBytes <= this.#lineBytesMax) {
      bytes = this.#parts.length === 1 ? this.#parts[0]! : Buffer.concat(this.#parts);
      if (bytes[bytes.length - 1] === CR)
        bytes = bytes.subarray(0, bytes.findLastIndex((byte) => byte !== CR) + 1);
      if (this.#end === this.#partBytes && startsWithBom(bytes))
        bytes = bytes.subarray(BYTE_ORDER_MARK.length);
    }
    const line = { number: this.#number, bytes, end: this.#end, checksum: this.#checksum };
    this.#parts = [];
    this.#partBytes = 0;
    this.#number = this.#newlines + 1;
    this.#isBlank = true;
    return line;
  }
}
