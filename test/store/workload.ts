/**
 * The writes of the store's model test, and the contents that they must leave. Each step is a pure function of the seed
 * and its number, so a process can rebuild the model for whatever prefix of the steps survived a crash.
 */
import { createCipheriv } from 'node:crypto';
import { createRandom, type Random } from '../../src/common/random.ts';

/** Each group of keys has one key with large values, followed by keys with small ones. */
export const KEYS_PER_GROUP = 40;
const GROUPS = 400;
export const KEY_COUNT = GROUPS * KEYS_PER_GROUP;
/** With LevelDB's smallest tables, values this large put a table boundary after every tenth row. */
const LARGE_BYTES_MIN = 20_000;
const LARGE_BYTES_MAX = 220_000;
const SMALL_BYTES_MAX = 300;
const ABSENT = -1;
/** The part of a value that a renewal replaces. */
const HEAD_BYTES = 32;

/** Values are slices of this buffer. Its first 3 MiB do not compress, and its last MiB does. */
const NOISE = Buffer.concat([
  createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(3 << 20)),
  Buffer.from(Array.from({ length: 1 << 17 }, (_, at) => `${at}`.padStart(8, '-')).join('')),
]);

/** A put of a slice of the noise, or a deletion if `length` is negative. */
export interface Change {
  readonly index: number;
  readonly offset: number;
  readonly length: number;
}

/** Replaces the head of a key's value, if it has a value, with the slice of the noise at `offset`. */
export interface Renewal {
  readonly index: number;
  readonly offset: number;
}

/** An atomic batch, or the removal of the keys in `[from, to)`. */
export type Step =
  | { readonly kind: 'batch'; readonly changes: readonly Change[]; readonly renewals: readonly Renewal[] }
  | { readonly kind: 'clear'; readonly from: number; readonly to: number };

/** Returns the key with this index. Keys sort by their index. */
export function keyOf(index: number): Buffer {
  return Buffer.from(`k${`${index}`.padStart(6, '0')}`);
}

/** Returns the value that a change writes; null for a deletion. */
export function bytesOf({ offset, length }: Pick<Change, 'offset' | 'length'>): Buffer | null {
  return length === ABSENT ? null : NOISE.subarray(offset, offset + length);
}

function changeOf(random: Random, index: number): Change {
  const isLarge = index % KEYS_PER_GROUP === 0;
  const length = isLarge
    ? LARGE_BYTES_MIN + random.integer(LARGE_BYTES_MAX - LARGE_BYTES_MIN)
    : random.integer(SMALL_BYTES_MAX);
  const offset = random.integer(NOISE.length - length);
  return { index, offset, length: random.integer(5) === 0 ? ABSENT : length };
}

/** Returns one of a seed's 2^24 generators. Only 29 bits of the seed fit beside its number. */
function randomOf(seed: number, number: number): Random {
  return createRandom((seed % 2 ** 29) * 2 ** 24 + number);
}

function largeKeyOf(seed: number, number: number): number {
  return randomOf(seed, 2 * (number >> 1) + 1).integer(GROUPS) * KEYS_PER_GROUP;
}

/** Returns step `number` of a seed. Two consecutive steps write the same large key, so that its versions lie together. */
export function stepOf(seed: number, number: number): Step {
  const random = randomOf(seed, 2 * number);
  if (random.integer(400) === 0) {
    const from = random.integer(KEY_COUNT);
    return { kind: 'clear', from, to: Math.min(KEY_COUNT, from + 1 + random.integer(30 * KEYS_PER_GROUP)) };
  }
  const large = largeKeyOf(seed, number);
  const small = Array.from({ length: random.integer(40) }, () => random.integer(KEY_COUNT) | 1);
  const changes = [large, ...small].map((index) => changeOf(random, index));
  // The key that the neighbouring step writes, any other large one, and a small one.
  const neighbour = largeKeyOf(seed, number - 1);
  const renewed = [neighbour, random.integer(GROUPS) * KEYS_PER_GROUP, random.integer(KEY_COUNT) | 1];
  const renewals = renewed
    .filter(() => random.integer(3) > 0)
    .map((index) => ({ index, offset: random.integer(NOISE.length - HEAD_BYTES) }));
  return { kind: 'batch', changes, renewals };
}

/** The expected value of every key. */
export class Model {
  /** For each key, the offset and the length of its value, and the offset of its head if it has been renewed. */
  readonly #slices: Int32Array;
  /** The number of the last applied step, and the bytes of all values written so far. */
  step = 0;
  writtenBytes = 0;

  constructor(slices = new Int32Array(3 * KEY_COUNT).fill(ABSENT)) {
    this.#slices = slices;
  }

  /** Returns the model after the first `steps` steps of a seed. */
  static after(seed: number, steps: number): Model {
    const model = new Model();
    while (model.step < steps) model.apply(stepOf(seed, model.step + 1));
    return model;
  }

  apply(step: Step): void {
    this.step++;
    if (step.kind === 'clear') this.#slices.fill(ABSENT, 3 * step.from, 3 * step.to);
    else {
      for (const { index, offset, length } of step.changes) {
        this.#slices.set([offset, length, ABSENT], 3 * index);
        this.writtenBytes += Math.max(0, length);
      }
      for (const { index, offset } of step.renewals) this.#slices[3 * index + 2] = offset;
    }
  }

  get(index: number): Buffer | null {
    const value = bytesOf({ offset: this.#slices[3 * index]!, length: this.#slices[3 * index + 1]! });
    const head = this.#slices[3 * index + 2]!;
    if (value === null || head === ABSENT) return value;
    return Buffer.concat([NOISE.subarray(head, head + HEAD_BYTES), value.subarray(HEAD_BYTES)], value.length);
  }

  /** Returns a copy of the values, as a view would keep them. */
  copy(): Model {
    return new Model(this.#slices.slice());
  }
}
