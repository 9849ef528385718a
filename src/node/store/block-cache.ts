/**
 * Blocks on their way from a file into memory, and those that stay there for a while.
 * INVARIANT: the bytes that are handed out are the very bytes that were held against the block's checksum.
 */
import {
  type CheckedBlock,
  decompressBlock,
  type OpenFile,
  StoreDamage,
  verifyBlockChecksum,
} from '../../common/tables/index.ts';

/** Blocks up to this size are read within the call: from the page cache that takes a tenth of what waking a thread does. */
const SYNC_READ_BYTES_MAX = 64 * 1024;
/** A read that takes longer than this, ms, has waited for the disk. */
const SLOW_READ_MS = 0.05;
/** One that is further from the last slow one has more likely waited for a processor, which another thread would not help. */
const SLOW_READ_GAP_MAX = 8;
/** The share of the event loop's time that such reads may take, and how much of it at once, ms; beyond it other threads wait. */
const BLOCKING_SHARE = 0.05;
const BLOCKING_MS_MAX = 5;

/** Reads and checks blocks. Fails with StoreDamage. */
export class BlockLoader {
  readonly #scratch = Buffer.allocUnsafeSlow(SYNC_READ_BYTES_MAX);
  /** When the time that reads have waited within the call is made up for, on the monotonic clock. */
  #budgetRestoredAt = 0;
  #readsSinceSlow = 0;

  /** The contents of a block: at once if `blocking`, or while the disk is quick. `fleeting`: they are needed until the next load. */
  load(
    file: OpenFile,
    block: CheckedBlock,
    blocking: boolean,
    isTransient: boolean,
  ): Buffer | Promise<Buffer> {
    const { offset, bytes } = block;
    const startedAt = performance.now();
    const isSmall = bytes <= SYNC_READ_BYTES_MAX;
    if (!blocking && (!isSmall || (this.#budgetRestoredAt - startedAt) * BLOCKING_SHARE > BLOCKING_MS_MAX))
      return file
        .read(Buffer.allocUnsafe(bytes), offset)
        .then((stored) => decompressBlock(verifyBlock(file, block, stored)));
    const stored = file.readSync(
      isSmall ? this.#scratch.subarray(0, bytes) : Buffer.allocUnsafe(bytes),
      offset,
    );
    this.#recordRead(startedAt, performance.now() - startedAt);
    return decompressBlock(verifyBlock(file, block, stored), isTransient);
  }

  #recordRead(startedAt: number, elapsedMs: number): void {
    this.#readsSinceSlow++;
    if (elapsedMs <= SLOW_READ_MS) return;
    if (this.#readsSinceSlow <= SLOW_READ_GAP_MAX)
      this.#budgetRestoredAt = Math.max(this.#budgetRestoredAt, startedAt) + elapsedMs / BLOCKING_SHARE;
    this.#readsSinceSlow = 0;
  }
}

function verifyBlock(file: OpenFile, { offset, checksum }: CheckedBlock, stored: Buffer): Buffer {
  if (verifyBlockChecksum(stored) !== checksum)
    throw new StoreDamage(file.name, `the block at ${offset} fails its checksum`);
  return stored;
}

/** What a block weighs in the cache besides its bytes. */
const ENTRY_OVERHEAD_BYTES = 256;

/** A block in the cache. */
export interface CachedBlock {
  readonly contents: Buffer;
  /** Where its table finds it, by its offset. */
  readonly home: Map<number, CachedBlock>;
  readonly offset: number;
  /** Since it was last passed over. */
  used: boolean;
}

/** Bounds the blocks that tables keep: the oldest goes first, unless it has been used again (second chance). */
export class BlockCache {
  readonly #bytesMax: number;
  readonly #blocks = new Set<CachedBlock>();
  /** Never at the end: what it passes is removed, or added again. */
  #clockHand: Iterator<CachedBlock> | null = null;
  #bytes = 0;

  readonly #admitEvery: number;
  #offered = 0;

  /** Once it is full it takes one of every so many blocks: those that are read often get in, the others die young, which is cheap. */
  constructor(bytesMax: number, admitEvery = 1) {
    this.#admitEvery = admitEvery;
    this.#bytesMax = bytesMax;
  }

  /** Whether the next block that is read is to be added. */
  admitsNext(): boolean {
    return this.#bytes + SYNC_READ_BYTES_MAX <= this.#bytesMax || ++this.#offered % this.#admitEvery === 0;
  }

  add(tableBlocks: Map<number, CachedBlock>, offset: number, contents: Buffer): Buffer {
    if (tableBlocks.has(offset)) return contents;
    const block = { contents, home: tableBlocks, offset, used: false };
    tableBlocks.set(offset, block);
    this.#blocks.add(block);
    this.#bytes += contents.length + ENTRY_OVERHEAD_BYTES;
    while (this.#bytes > this.#bytesMax) {
      this.#clockHand ??= this.#blocks.values();
      const oldest: CachedBlock = this.#clockHand.next().value;
      if (oldest.used) {
        oldest.used = false;
        this.#blocks.delete(oldest);
        this.#blocks.add(oldest);
      } else this.#remove(oldest);
    }
    return contents;
  }

  /** Drops what it has of a table. */
  evictTable(tableBlocks: Map<number, CachedBlock>): void {
    for (const block of tableBlocks.values()) this.#remove(block);
    // An iterator that stands still keeps all that its set has held since.
    this.#clockHand = null;
  }

  #remove(block: CachedBlock): void {
    if (!this.#blocks.delete(block)) return;
    block.home.delete(block.offset);
    this.#bytes -= block.contents.length + ENTRY_OVERHEAD_BYTES;
  }
}
