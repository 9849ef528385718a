/**
 * Blocks on their way from a file into memory, and those that stay there for a while.
 * INVARIANT: the bytes that are handed out are the very bytes that were held against the block's checksum.
 */
import { checksumOf, unpack } from '../../common/tables/block.ts';
import { type OpenFile, StoreDamage } from '../../common/tables/files.ts';
import type { CheckedBlock } from '../../common/tables/table-check.ts';

/** Blocks up to this size are read within the call: from the page cache that takes a tenth of what waking a thread does. */
const QUICK_BYTES_MAX = 64 * 1024;
/** A read that takes longer than this, ms, has waited for the disk. */
const QUICK_MS = 0.05;
/** The share of the event loop's time that such reads may take, and how much of it at once, ms; beyond it other threads wait. */
const WAITING_SHARE = 0.05;
const WAITING_MS_MAX = 5;

/** Reads and checks blocks. Fails with StoreDamage. */
export class BlockLoader {
  readonly #quick = Buffer.allocUnsafeSlow(QUICK_BYTES_MAX);
  /** When the time that reads have waited within the call is made up for, on the monotonic clock. */
  #evenAt = 0;

  /** The contents of a block: at once if `blocking`, or while the disk is quick. */
  load(file: OpenFile, block: CheckedBlock, blocking: boolean): Buffer | Promise<Buffer> {
    const { offset, bytes } = block;
    const began = performance.now();
    const isSmall = bytes <= QUICK_BYTES_MAX;
    if (!blocking && (!isSmall || (this.#evenAt - began) * WAITING_SHARE > WAITING_MS_MAX))
      return file.read(Buffer.allocUnsafe(bytes), offset).then((stored) => contentsOf(file, block, stored));
    const stored = file.readSync(
      isSmall ? this.#quick.subarray(0, bytes) : Buffer.allocUnsafe(bytes),
      offset,
    );
    const tookMs = performance.now() - began;
    if (tookMs > QUICK_MS) this.#evenAt = Math.max(this.#evenAt, began) + tookMs / WAITING_SHARE;
    return contentsOf(file, block, stored);
  }
}

function contentsOf(file: OpenFile, { offset, checksum }: CheckedBlock, stored: Buffer): Buffer {
  if (checksumOf(stored) !== checksum)
    throw new StoreDamage(file.name, `the block at ${offset} fails its checksum`);
  return unpack(stored);
}

/** What a block weighs in the cache besides its bytes. */
const ENTRY_BYTES = 256;

/** A block in the cache. */
export interface Cached {
  readonly contents: Buffer;
  /** Where its table finds it, by its offset. */
  readonly home: Map<number, Cached>;
  readonly offset: number;
  /** Since it was last passed over. */
  used: boolean;
}

/** Bounds the blocks that tables keep: the oldest goes first, unless it has been used again (second chance). */
export class BlockCache {
  readonly #bytesMax: number;
  readonly #blocks = new Set<Cached>();
  /** Never at the end: what it passes is removed, or added again. */
  #hand: Iterator<Cached> | null = null;
  #bytes = 0;

  readonly #takesEvery: number;
  #offered = 0;

  /** Once it is full it takes one of every so many blocks: those that are read often get in, the others die young, which is cheap. */
  constructor(bytesMax: number, takesEvery = 1) {
    this.#takesEvery = takesEvery;
    this.#bytesMax = bytesMax;
  }

  add(home: Map<number, Cached>, offset: number, contents: Buffer): Buffer {
    const isFull = this.#bytes + contents.length + ENTRY_BYTES > this.#bytesMax;
    if ((isFull && ++this.#offered % this.#takesEvery !== 0) || home.has(offset)) return contents;
    const block = { contents, home, offset, used: false };
    home.set(offset, block);
    this.#blocks.add(block);
    this.#bytes += contents.length + ENTRY_BYTES;
    while (this.#bytes > this.#bytesMax) {
      this.#hand ??= this.#blocks.values();
      const oldest: Cached = this.#hand.next().value;
      if (oldest.used) {
        oldest.used = false;
        this.#blocks.delete(oldest);
        this.#blocks.add(oldest);
      } else this.#remove(oldest);
    }
    return contents;
  }

  /** Drops what it has of a table. */
  forget(home: Map<number, Cached>): void {
    for (const block of home.values()) this.#remove(block);
    // An iterator that stands still keeps all that its set has held since.
    this.#hand = null;
  }

  #remove(block: Cached): void {
    if (!this.#blocks.delete(block)) return;
    block.home.delete(block.offset);
    this.#bytes -= block.contents.length + ENTRY_BYTES;
  }
}
