import { expect, it } from 'vitest';
import { cachesFor } from './options.ts';

const MIB = 1024 * 1024;

it.each([
  [768, 12.8, 51.2],
  [1_024, 64, 256],
  [4_096, 524.8, 2_099.2],
])('a budget of %i MiB gives blocks %d MiB, and indexes %d MiB', (memory, blocks, indexes) => {
  expect(cachesFor(memory * MIB)).toEqual({
    cacheBytes: Math.round(blocks * MIB),
    indexCacheBytes: Math.round(indexes * MIB),
  });
});
