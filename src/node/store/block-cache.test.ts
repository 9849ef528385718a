import { expect, it } from 'vitest';
import { BlockCache, type CachedBlock } from './block-cache.ts';

it('gives way to memory that is set aside, but keeps a quarter of its size', () => {
  const cache = new BlockCache(1_000_000);
  const blocks = new Map<number, CachedBlock>();
  for (let offset = 0; offset < 20; offset++) cache.add(blocks, offset, Buffer.alloc(99_000));
  const countWith = (bytes: number): number => {
    cache.setAside(bytes);
    return blocks.size;
  };
  expect([0, 500_000, 5_000_000].map(countWith)).toEqual([10, 5, 2]);
});
