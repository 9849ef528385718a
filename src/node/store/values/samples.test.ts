import { expect, it } from 'vitest';
import { FileSamples, SampleIndex } from './samples.ts';

it.each([
  [40, 64],
  [4_096, 8],
])('with keys of %i bytes, each of 1,024 files gets %i samples', (keyBytes, count) => {
  const index = new SampleIndex();
  const key = Buffer.alloc(keyBytes);
  index.addRecord(new FileSamples(1, 1), 0, 10_000, key, 0, keyBytes);
  expect([index.keyBytes, index.countPerFile(1_024, 65_536)]).toEqual([keyBytes, count]);
  index.onWritten(key, 0, keyBytes);
  expect([index.keyBytes, index.countPerFile(1_024, 65_536)]).toEqual([0, 64]);
});
