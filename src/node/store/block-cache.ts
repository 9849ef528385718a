/**
 * Blocks on their way from a file into memory, and those that stay there for a while.
 * INVARIANT: the bytes that are handed out are the very bytes that were held against the block's checksum.
 */
import {
  type CheckedBlock,
  checksumOf,
  type OpenFile,
  StoreDamage,
  unpack,
} from '../../common/tables/index.ts';

/** Blocks up to this size are read within the call: from the page cache that takes a tenth of what waking a thread does. */
const QUICK_BYTES_MAX = 64 * 1024;
/** A read that takes longer than this, ms, has waited for the disk. */
const QUICK_MS = 0.05;
/** One that is further from the last slow one has more likely waited for a processor, which another thread would not help. */
const SLOW_APART_MAX = 8;
/** The share of the event loop's time that such reads may take, and how much of it at once, ms; beyond it other threads wait. */
const WAITING_SHARE = 0.05;
const WAITING_MS_MAX = 5;

/** Reads and checks blocks. Fails with StoreDamage. */
export class BlockLoader {
  readonly #quick = Buffer.allocUnsafeSlow(QUICK_BYTES_MAX);
  /** When the time that reads have waited within the call is made up for, on the monotonic clock. */
  #evenAt = 0;
  #sinceSlow = 0;

  /** The contents of a block: at once if `blocking`, or while the disk is quick. `fleeting`: they are needed until the next load. */
  load(file: OpenFile, block: CheckedBlock, blocking: boolean, fleeting: boolean): Buffer | Promise<Buffer> {
    const { offset, bytes } = block;
    const began = performance.now();
    const isSmall = bytes <= QUICK_BYTES_MAX;
    if (!blocking && (!isSmall || (this.#evenAt - began) * WAITING_SHARE > WAITING_MS_MAX))
      return file
        .read(Buffer.allocUnsafe(bytes), offset)
        .then((stored) => unpack(checked(file, block, stored)));
    const stored = file.readSync(
      isSmall ? this.#quick.subarray(0, bytes) : Buffer.allocUnsafe(bytes),
      offset,
    );
    this.#account(began, performance.now() - began);
    return unpack(checked(file, block, stored), fleeting);
  }

  #account(began: number, tookMs: number): void {
    this.#sinceSlow++;
    if (tookMs <= QUICK_MS) return;
    if (this.#sinceSlow <= SLOW_APART_MAX)
      this.#evenAt = Math.max(this.#evenAt, began) + tookMs / WAITING_SHARE;
    this.#sinceSlow = 0;
  }
}

function checked(file: OpenFile, { offset, checksum }: CheckedBlock, stored: Buffer): Buffer {
  if (checksumOf(stored) !== checksum)
    throw new StoreDamage(file.name, `the block at ${offset} fails its checksum`);
  return stored;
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

  /** Whether the next block that is read is to be added. */
  takesNext(): boolean {
    return this.#bytes + QUICK_BYTES_MAX <= this.#bytesMax || ++this.#offered % this.#takesEvery === 0;
  }

  add(home: Map<number, Cached>, offset: number, contents: Buffer): Buffer {
    if (home.has(offset)) return contents;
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
