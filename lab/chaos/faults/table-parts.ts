/** Finds a bit of a whole table whose flipping damages a given part of it. In a compressed block it tries out what a flip comes to. */
import type { Random } from '#src/common/random.ts';
import {
  BlockReader,
  decodeFooter,
  FOOTER_BYTES,
  type Handle,
  TAG_BYTES,
  TRAILER_BYTES,
  unpack,
  Varints,
} from '#src/common/tables/index.ts';

/** `tags` tell versions and deletions; `lengths` are those of entries, and what Snappy needs to unpack a block. */
export const TABLE_PARTS = [
  'keys',
  'tags',
  'values',
  'lengths',
  'restarts',
  'trailers',
  'index',
  'filter',
  'footer',
] as const;
export type TablePart = (typeof TABLE_PARTS)[number];

/** A byte, and the bit of it. */
export interface Bit {
  readonly at: number;
  readonly mask: number;
}

const TRIES_MAX = 20_000;

function partIn(contents: Buffer, at: number): TablePart {
  if (at >= contents.length - 4 * (new BlockReader(contents).restarts + 1)) return 'restarts';
  for (const numbers = new Varints(contents); ; ) {
    const [, keyBytes, valueBytes] = [numbers.next(), numbers.next(), numbers.next()];
    if (at < numbers.at) return 'lengths';
    if (at < numbers.at + keyBytes) return at < numbers.at + keyBytes - TAG_BYTES ? 'keys' : 'tags';
    numbers.at += keyBytes + valueBytes;
    if (at < numbers.at) return 'values';
  }
}

function partHit(stored: Buffer, { at, mask }: Bit): TablePart {
  if (at >= stored.length - TRAILER_BYTES) return 'trailers';
  const whole = unpack(stored);
  const flipped = Buffer.from(stored);
  flipped[at]! ^= mask;
  try {
    return partIn(
      whole,
      unpack(flipped).findIndex((byte, place) => byte !== whole[place]),
    );
  } catch {
    return 'lengths';
  }
}

/** Returns a bit in a part of a table; null: none was found. */
export function bitIn(table: Buffer, part: TablePart, random: Random): Bit | null {
  const footer = decodeFooter(table.subarray(-FOOTER_BYTES));
  if (footer === null) return null;
  const stored = ({ offset, bytes }: Handle): Buffer => table.subarray(offset, offset + bytes);
  const handlesIn = (list: Handle): Handle[] => new BlockReader(unpack(stored(list))).handles();
  const anyIn = ({ offset, bytes }: Handle): Bit => ({
    at: offset + random.integer(bytes),
    mask: 1 << random.integer(8),
  });
  if (part === 'footer') return anyIn({ offset: table.length - FOOTER_BYTES, bytes: FOOTER_BYTES });
  if (part === 'index') return anyIn(footer.index);
  if (part === 'filter') return anyIn(handlesIn(footer.filters)[0] ?? footer.filters);
  const blocks = handlesIn(footer.index);
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const block = blocks[random.integer(blocks.length)]!;
    // These few bytes are at its end.
    const skipped = part === 'restarts' || part === 'trailers' ? Math.max(0, block.bytes - 24) : 0;
    const bit = anyIn({ offset: skipped, bytes: block.bytes - skipped });
    if (partHit(stored(block), bit) === part) return { ...bit, at: block.offset + bit.at };
  }
  return null;
}
