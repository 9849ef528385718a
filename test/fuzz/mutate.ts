/**
 * Generates the bytes of a case: a valid sample with a few mutations. It knows the edge cases of integers and
 * JSON, but no format of Ringkeep.
 * INVARIANT: a case depends only on the samples, the seed and its number, so it can be repeated without the
 * earlier ones.
 */
import { createRandom, type Random } from '../../src/common/random.ts';

const CASE_BYTES_MAX = 64 * 1024;

/** Integers at their edges, fixed and as varints; MessagePack's longest lengths; marks and faults of text. */
const EDGES = [
  ...[
    '00',
    '01',
    '7f',
    '80',
    'ff',
    'ffff',
    '00000000',
    'ffffff7f',
    '7fffffff',
    'ffffffff',
    '0000000000000000',
  ],
  ...['ffffffffffff1f00', '0000000000002000', 'ffffffffffffffff'],
  ...['ffffffff0f', 'ffffffffffffff0f', 'ffffffffffffffffff01'],
  ...['dd01ffffff', 'dfffffffff', 'c67fffffff', 'db7fffffff'],
  ...['efbbbf', 'fffe', 'feff', 'eda080', '0a', '0d', '0d0a', '22', '2c', '5c'],
].map((hex) => Buffer.from(hex, 'hex'));

const JSON_VALUES = [
  ...['null', 'true', 'false', '0', '1', '2', '-1', '0.5', '1e999', '4294967296', '9007199254740991'],
  ...['""', '"\\ud800"', '"__proto__"', '[]', '[null]', '{}', '{"toString":0}'],
  '['.repeat(10_000) + ']'.repeat(10_000),
];
/** A value without another of its kind inside. */
const JSON_VALUE = /(?<=[:,[])(?:"[^"]*"|[\w.-]+|\[[^[\]]*\]|\{[^{}]*\})(?=[,\]}])/g;

/** The input of a mutation, which changes `bytes` at `at` and may copy from the `other` sample. */
interface Site {
  readonly bytes: Buffer;
  readonly at: number;
  readonly other: Uint8Array;
  readonly random: Random;
}
type Splice = readonly [at: number, removed: number, added: Uint8Array];

const pick = <T>(random: Random, list: readonly T[]): T => list[random.integer(list.length)]!;
/** From 1 to 2^bits, mostly small. */
const size = (random: Random, bits: number): number => 1 + random.integer(2 ** random.integer(bits + 1));
const over = (at: number, added: Uint8Array): Splice => [at, added.length, added];

function piece({ other, random }: Site): Uint8Array {
  return other.subarray(random.integer(other.length + 1)).subarray(0, size(random, 9));
}

function step({ bytes, at, random }: Site): Splice {
  // Fixed-width integers are mostly zeroes: their lowest byte is the one that has near misses.
  while (bytes[at] === 0) at++;
  return over(at, Buffer.of((bytes[at] ?? 0) + pick(random, [-2, -1, 1, 2])));
}

function repeat({ bytes, at, random }: Site): Splice {
  const part = bytes.toString('latin1', at, at + size(random, 4));
  return [at, 0, Buffer.from(part.repeat(size(random, 13)), 'latin1')];
}

function otherJsonValue(site: Site): Splice {
  JSON_VALUE.lastIndex = site.at;
  const found = JSON_VALUE.exec(site.bytes.toString('latin1'));
  if (found === null) return step(site);
  return [found.index, found[0].length, Buffer.from(pick(site.random, JSON_VALUES))];
}

const MUTATIONS: readonly ((site: Site) => Splice)[] = [
  ({ bytes, at, random }) => over(at, Buffer.of((bytes[at] ?? 0) ^ (1 << random.integer(8)))),
  ({ at, random }) => over(at, Buffer.of(random.integer(256))),
  ({ at, random }) => over(at, pick(random, EDGES)),
  ({ at, random }) => [at, random.integer(2), pick(random, EDGES)],
  ({ at, random }) => [at, size(random, 8), Buffer.of()],
  ({ bytes, at }) => [at, bytes.length, Buffer.of()],
  (site) => over(site.at, piece(site)),
  (site) => [site.at, 0, piece(site)],
  step,
  repeat,
  otherJsonValue,
];

/** Returns the bytes of the case `number`, below 2^32, of a seed. */
export function caseOf(samples: readonly Uint8Array[], seed: number, number: number): Buffer {
  const random = createRandom(createRandom(seed).integer(2 ** 21) * 2 ** 32 + number);
  let bytes = Buffer.from(pick(random, samples));
  // Each case uses only a few kinds, or coarse mutations would hide the combined effect of fine ones.
  const kinds = [pick(random, MUTATIONS), pick(random, MUTATIONS)];
  for (let left = size(random, 3); left > 0; left--) {
    const site = { bytes, at: random.integer(bytes.length + 1), other: pick(random, samples), random };
    const [at, removed, added] = pick(random, kinds)(site);
    bytes = Buffer.concat([bytes.subarray(0, at), added, bytes.subarray(at + removed)]).subarray(
      0,
      CASE_BYTES_MAX,
    );
  }
  return bytes;
}
