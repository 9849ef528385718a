/**
 * Loads and verifies the blocks of LevelDB table files, and caches them in memory.
 * INVARIANT: the returned data comes from the same bytes that were verified against the block's checksum.
 */

import { LARGE_READ_BYTES_MAX } from '../../common/limits.ts';
import { Fifo } from '../../common/structures/fifo.ts';
import {
  type CheckedBlock,
  decompressBlock,
  type ReadableFile,
  StoreDamage,
  verifyBlockChecksum,
} from '../../disk/tables/index.ts';

/**
 * Blocks up to this size are read synchronously. A read from the page cache takes a tenth of the time needed
 * to wake a worker thread.
 */
const SYNC_READ_BYTES_MAX = 64 * 1024;
/**
 * A read that takes longer than this many milliseconds is assumed to have missed the page cache and waited
 * for the disk.
 */
const SLOW_READ_MS = 0.05;
/**
 * A slow block read counts as a wait for the disk only if it comes within this many reads of the previous
 * slow read. An isolated slow read more likely waited for a CPU, which a worker thread would not avoid.
 */
const SLOW_READ_GAP_MAX = 8;
/**
 * The share of event loop time that synchronous reads may spend waiting for the disk, and the maximum burst
 * in milliseconds. Beyond this budget, reads go to worker threads.
 */
const BLOCKING_SHARE = 0.05;
const BLOCKING_MS_MAX = 5;

/** Reads table blocks and verifies their checksums. Fails with StoreDamage if a block is corrupt. */
export class BlockLoader {
  readonly #scratch = Buffer.allocUnsafeSlow(SYNC_READ_BYTES_MAX);
  /**
   * Synchronous reads have a time budget for blocking on the disk. This is the monotonic time at which that
   * budget will be fully replenished.
   */
  #budgetRestoredAt = 0;
  #readsSinceSlow = 0;
  /** The bytes of the running reads of large blocks and values, and the functions that start the waiting ones. */
  #largeBytes = 0;
  readonly #waiting = new Fifo<() => void>();
  /** The threads that further reads may take, and the functions that start the reads that wait for one. */
  #freeThreads: number;
  readonly #waitingForThread = new Fifo<() => void>();

  /** Creates a loader that takes up to `threadsMax` threads of libuv's pool, so that slow reads delay no fsync. */
  constructor(threadsMax: number) {
    this.#freeThreads = threadsMax;
  }

  /**
   * Loads a block's contents. The read is synchronous if `blocking` is set, or if the block is small and the
   * disk has been fast. With `isTransient`, the result may use a shared buffer and is valid only until the
   * next load.
   */
  load(
    file: ReadableFile,
    block: CheckedBlock,
    blocking: boolean,
    isTransient: boolean,
  ): Buffer | Promise<Buffer> {
    const stored = this.read(file, block.offset, block.bytes, blocking, true);
    return stored instanceof Promise
      ? stored.then((bytes) => decompressBlock(verifyBlock(file, block, bytes)))
      : decompressBlock(verifyBlock(file, block, stored), isTransient);
  }

  /** Reads bytes in the way that `load` does, without verifying them. With `mayShare`, a synchronous result is transient. */
  read(
    file: ReadableFile,
    offset: number,
    bytes: number,
    blocking: boolean,
    mayShare = false,
  ): Buffer | Promise<Buffer> {
    const startedAt = performance.now();
    const isSmall = bytes <= SYNC_READ_BYTES_MAX;
    if (!blocking && !isSmall) return this.#readLarge(file, offset, bytes);
    if (!blocking && (this.#budgetRestoredAt - startedAt) * BLOCKING_SHARE > BLOCKING_MS_MAX)
      return this.#readOnThread(file, offset, bytes);
    const stored = file.readSync(
      isSmall && mayShare ? this.#scratch.subarray(0, bytes) : Buffer.allocUnsafe(bytes),
      offset,
    );
    this.#recordRead(startedAt, performance.now() - startedAt);
    return stored;
  }

  /** Allocates a large read's buffer only when it is its turn. Callers cannot do that, because they do not know the size. */
  #readLarge(file: ReadableFile, offset: number, bytes: number): Promise<Buffer> {
    return new Promise((resolve) => {
      this.#waiting.push(() => {
        this.#largeBytes += bytes;
        const read = this.#readOnThread(file, offset, bytes).finally(() => {
          this.#largeBytes -= bytes;
          this.#startWaiting();
        });
        resolve(read);
      });
      this.#startWaiting();
    });
  }

  async #readOnThread(file: ReadableFile, offset: number, bytes: number): Promise<Buffer> {
    if (this.#freeThreads > 0) this.#freeThreads--;
    else await new Promise<void>((resolve) => this.#waitingForThread.push(resolve));
    try {
      return await file.read(Buffer.allocUnsafe(bytes), offset);
    } finally {
      if (this.#waitingForThread.first === undefined) this.#freeThreads++;
      else this.#waitingForThread.shift()!();
    }
  }

  #startWaiting(): void {
    while (this.#largeBytes < LARGE_READ_BYTES_MAX && this.#waiting.first !== undefined)
      this.#waiting.shift()!();
  }

  #recordRead(startedAt: number, elapsedMs: number): void {
    this.#readsSinceSlow++;
    if (elapsedMs <= SLOW_READ_MS) return;
    if (this.#readsSinceSlow <= SLOW_READ_GAP_MAX)
      this.#budgetRestoredAt = Math.max(this.#budgetRestoredAt, startedAt) + elapsedMs / BLOCKING_SHARE;
    this.#readsSinceSlow = 0;
  }
}

function verifyBlock(file: ReadableFile, { offset, checksum }: CheckedBlock, stored: Buffer): Buffer {
  if (verifyBlockChecksum(stored) !== checksum)
    throw new StoreDamage(file.name, `the block at ${offset} fails its checksum`);
  return stored;
}

/** The memory overhead charged for each cached block in addition to its contents. */
const ENTRY_OVERHEAD_BYTES = 256;

/** A block in the cache. */
export interface CachedBlock {
  readonly contents: Buffer;
  /**
   * The map, by file offset, of all cached blocks of this block's table. Evicting the block removes it from
   * this map.
   */
  readonly tableBlocks: Map<number, CachedBlock>;
  readonly offset: number;
  /** True if the block has been read since the second-chance eviction last considered it. */
  used: boolean;
}

/**
 * Limits the memory used by cached table blocks. Eviction is second-chance: the oldest block is evicted
 * first, unless it has been read again.
 */
export class BlockCache {
  readonly #fullBytes: number;
  #bytesMax: number;
  readonly #blocks = new Set<CachedBlock>();
  /**
   * The iterator over the cached blocks that yields the next candidate for eviction. It never reaches the end
   * of the set, because each block that it yields is either removed or added again at the end.
   */
  #clockHand: Iterator<CachedBlock> | null = null;
  #bytes = 0;

  readonly #admitEvery: number;
  #offered = 0;

  /**
   * Creates a cache of `bytesMax` bytes. Once the cache is full, it admits only one in every `admitEvery`
   * newly read blocks. Frequently read blocks still get in sooner or later. The rejected blocks are
   * short-lived, which is cheap for the garbage collector.
   */
  constructor(bytesMax: number, admitEvery = 1) {
    this.#admitEvery = admitEvery;
    this.#fullBytes = bytesMax;
    this.#bytesMax = bytesMax;
  }

  /** Makes the cache smaller than its full size by memory that is used elsewhere, but by three quarters at most. */
  setAside(bytes: number): void {
    this.#bytesMax = Math.max(this.#fullBytes / 4, this.#fullBytes - bytes);
    this.#evict();
  }

  /** Decides whether the next block that is read should be added to the cache. */
  admitsNext(): boolean {
    return this.#bytes + SYNC_READ_BYTES_MAX <= this.#bytesMax || ++this.#offered % this.#admitEvery === 0;
  }

  add(tableBlocks: Map<number, CachedBlock>, offset: number, contents: Buffer): Buffer {
    if (tableBlocks.has(offset)) return contents;
    const block = { contents, tableBlocks, offset, used: false };
    tableBlocks.set(offset, block);
    this.#blocks.add(block);
    this.#bytes += contents.length + ENTRY_OVERHEAD_BYTES;
    this.#evict();
    return contents;
  }

  #evict(): void {
    while (this.#bytes > this.#bytesMax) {
      this.#clockHand ??= this.#blocks.values();
      const oldest: CachedBlock = this.#clockHand.next().value;
      if (oldest.used) {
        oldest.used = false;
        this.#blocks.delete(oldest);
        this.#blocks.add(oldest);
      } else this.#remove(oldest);
    }
  }

  /** Evicts all cached blocks of one table. */
  evictTable(tableBlocks: Map<number, CachedBlock>): void {
    for (const block of tableBlocks.values()) this.#remove(block);
    // Discard the iterator. An idle Set iterator keeps everything that the set has held since its last step
    // from being garbage collected.
    this.#clockHand = null;
  }

  #remove(block: CachedBlock): void {
    if (!this.#blocks.delete(block)) return;
    block.tableBlocks.delete(block.offset);
    this.#bytes -= block.contents.length + ENTRY_OVERHEAD_BYTES;
  }
}
