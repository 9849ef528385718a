/** Makes the keys and values of a run of the memory search. */
import { createRandom, type Random } from '../../src/common/random.ts';
import type { DataShape } from './scenario.ts';

const NUMBER_DIGITS = 10;
/** Keys with consecutive numbers share a hash tag in groups of this size, so that a batch can write them. */
export const GROUP_KEYS = 1_024;
const NOISE_BYTES = 2 * 1024 * 1024;

function digits(number: number): string {
  return `${number}`.padStart(NUMBER_DIGITS, '0');
}

/** The keys and values of one shape. Keys are numbered in the order in which they are written. */
export class Data {
  /** The number of keys that have been handed to writers. */
  count = 0;
  readonly shape: DataShape;
  readonly random: Random;
  readonly #noise: Buffer;
  readonly #text: string;
  readonly #filler: string;
  readonly #zeroes: Buffer;

  constructor(shape: DataShape, seed: number) {
    this.shape = shape;
    this.random = createRandom(seed);
    this.#noise = Buffer.from(Uint8Array.from({ length: NOISE_BYTES }, () => this.random.integer(256)));
    this.#text = this.#noise.toString('base64url');
    this.#filler = ''.padEnd(shape.keyBytes - 2 * NUMBER_DIGITS - 2, 'folder/');
    this.#zeroes = Buffer.alloc(shape.valueBytes);
  }

  /** Returns the key with a number. If `isGrouped`, its hash tag is that of its group, and otherwise its own. */
  key(number: number, isGrouped = false): string {
    const { padding, isAscending } = this.shape;
    const scattered = Math.imul(number, 0x9e3779b1) >>> 0;
    const tag = isGrouped ? Math.floor(number / GROUP_KEYS) : number;
    const name = `${digits(isAscending ? number : scattered)}{${digits(tag)}}`;
    if (padding === 'sharedPrefix') return this.#filler + name;
    if (padding === 'repeatedSuffix') return name + this.#filler;
    const at = scattered % NOISE_BYTES;
    return name + this.#text.slice(at, at + this.#filler.length);
  }

  /** Returns a random key that has been handed to a writer. It is absent if it was written in its group, or not yet. */
  oldKey(): string {
    return this.key(this.random.integer(this.count + 1));
  }

  value(): Buffer {
    if (this.shape.isCompressible) return this.#zeroes;
    const at = this.random.integer(NOISE_BYTES - this.shape.valueBytes);
    return this.#noise.subarray(at, at + this.shape.valueBytes);
  }
}
