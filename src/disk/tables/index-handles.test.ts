import { expect, it } from 'vitest';
import { createRandom } from '../../common/random.ts';
import { compress } from '../snappy.ts';
import { encodeBlock, encodeVarints, TRAILER_BYTES, withTrailer } from './block.ts';
import { handlesIn } from './index-handles.ts';

it.each([
  [0, 8],
  [1, 8],
  [300, 4_100],
  [40_000, 20],
  // The entries end within the last bytes of the first piece, and just after it.
  ...[1, 2, 3, 4, 5].map((less) => [1, 256 * 1024 - 4 - less]),
])('finds %i handles after keys of %i bytes, in a raw and in a compressed index', (count, keyBytes) => {
  const random = createRandom(count);
  const handles = Array.from({ length: count }, (_, at) => ({ offset: 200 * at, bytes: 100 + (at % 100) }));
  // Each key is partly random, so that the compressed index has literals and copies of all lengths.
  const keyOf = (noise: number): Buffer =>
    Buffer.from(
      Uint8Array.from({ length: keyBytes }, (_, at) => (at < noise ? random.integer(256) : at % 7)),
    );
  const raw = encodeBlock(
    handles.map(({ offset, bytes }) => [
      keyOf(random.integer(keyBytes)),
      encodeVarints(offset, bytes - TRAILER_BYTES),
    ]),
  );
  expect(handlesIn(raw)).toEqual(handles);
  expect(handlesIn(withTrailer(compress(raw.subarray(0, -TRAILER_BYTES)), true))).toEqual(handles);
});
