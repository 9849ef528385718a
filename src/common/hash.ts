/**
 * Key to partition: the wire contract that clients in any language repeat. xxHash64, seed 0, of the hash tag or of the
 * whole key; modulo the number of partitions. Golden vectors in hash.test.ts.
 * INVARIANT: never changes for an existing cluster; a change is a new protocol version.
 */
import { assert } from './errors.ts';
import { PARTITIONS_MAX } from './limits.ts';

const OPEN = 0x7b;
const CLOSE = 0x7d;

/**
 * Returns the part of `key` that is hashed, as a view: what stands between the first `{` and the next `}` after it, if
 * that is not empty, else all of the key (the rule of Redis Cluster).
 */
export function hashTag(key: Uint8Array): Uint8Array {
  const open = key.indexOf(OPEN);
  if (open < 0) return key;
  const close = key.indexOf(CLOSE, open + 1);
  return close > open + 1 ? key.subarray(open + 1, close) : key;
}

/** Returns the hash of a key, in [0, 2^64): xxHash64 of its hash tag. */
export function hashKey(key: Uint8Array): bigint {
  return xxh64(hashTag(key));
}

/** Returns the partition of a key, in [0, partitions). `partitions` is in [1, PARTITIONS_MAX]. */
export function partitionOf(key: Uint8Array, partitions: number): number {
  assert(
    Number.isInteger(partitions) && partitions >= 1 && partitions <= PARTITIONS_MAX,
    'partitions in range',
  );
  return Number(hashKey(key) % BigInt(partitions));
}

/*
 * xxHash64 with seed 0 in plain JavaScript, so that a client needs no native add-on and can be bundled. Up to 64 bytes it is
 * about as fast as a call of the add-on, since every step is cut to 64 bits at once, which lets V8 keep it in a register.
 * Source: the xxHash specification, "XXH64 algorithm description".
 * INVARIANT: gives what the native library gives; xxh64.test.ts compares them.
 */

const PRIME_1 = 0x9e3779b185ebca87n;
const PRIME_2 = 0xc2b2ae3d27d4eb4fn;
const PRIME_3 = 0x165667b19e3779f9n;
const PRIME_4 = 0x85ebca77c2b2ae63n;
const PRIME_5 = 0x27d4eb2f165667c5n;
const STRIPE_BYTES = 32;

// V8 allocates for a bigint that is a variable of a loop, and not for one in a typed array.
const primes = BigUint64Array.of(0n, PRIME_1, PRIME_2, PRIME_3, PRIME_4, PRIME_5);
const LANES_AT_START = BigUint64Array.of(PRIME_1 + PRIME_2, PRIME_2, 0n, -PRIME_1);
const lanes = new BigUint64Array(4);
const sum = new BigUint64Array(1);
const word = new BigUint64Array(1);
const wordBytes = new Uint8Array(word.buffer);
/** Where the lowest byte of a word lies on this machine: 0 or 7. */
const LOWEST = new Uint8Array(BigUint64Array.of(1n).buffer).indexOf(1);

/** Reads `count` bytes, little-endian, into `word`. */
function read(bytes: Uint8Array, at: number, count: number): void {
  word[0] = 0n;
  for (let index = 0; index < count; index++) wordBytes[index ^ LOWEST] = bytes[at + index]!;
}

function round(lane: bigint, input: bigint): bigint {
  const x = BigInt.asUintN(64, lane + input * primes[2]!);
  return BigInt.asUintN(64, ((x << 31n) | (x >> 33n)) * primes[1]!);
}

function sumStripes(bytes: Uint8Array, end: number): void {
  lanes.set(LANES_AT_START);
  for (let at = 0; at < end; at += 8) {
    read(bytes, at, 8);
    lanes[(at >> 3) & 3] = round(lanes[(at >> 3) & 3]!, word[0]!);
  }
  sum[0] =
    ((lanes[0]! << 1n) | (lanes[0]! >> 63n)) +
    ((lanes[1]! << 7n) | (lanes[1]! >> 57n)) +
    ((lanes[2]! << 12n) | (lanes[2]! >> 52n)) +
    ((lanes[3]! << 18n) | (lanes[3]! >> 46n));
  for (let lane = 0; lane < 4; lane++) sum[0] = (sum[0] ^ round(0n, lanes[lane]!)) * primes[1]! + primes[4]!;
}

/** Returns the hash of `bytes`, in [0, 2^64). */
export function xxh64(bytes: Uint8Array): bigint {
  const { length } = bytes;
  let at = length - (length % STRIPE_BYTES);
  if (at > 0) sumStripes(bytes, at);
  else sum[0] = primes[5]!;
  sum[0] = sum[0]! + BigInt(length);
  for (; at + 8 <= length; at += 8) {
    read(bytes, at, 8);
    sum[0] ^= round(0n, word[0]!);
    sum[0] = ((sum[0] << 27n) | (sum[0] >> 37n)) * primes[1]! + primes[4]!;
  }
  for (; at + 4 <= length; at += 4) {
    read(bytes, at, 4);
    sum[0] ^= word[0]! * primes[1]!;
    sum[0] = ((sum[0] << 23n) | (sum[0] >> 41n)) * primes[2]! + primes[3]!;
  }
  for (; at < length; at++) {
    read(bytes, at, 1);
    sum[0] ^= word[0]! * primes[5]!;
    sum[0] = ((sum[0] << 11n) | (sum[0] >> 53n)) * primes[1]!;
  }
  sum[0] = (sum[0] ^ (sum[0] >> 33n)) * primes[2]!;
  sum[0] = (sum[0] ^ (sum[0] >> 29n)) * primes[3]!;
  return BigInt.asUintN(64, sum[0] ^ (sum[0] >> 32n));
}
