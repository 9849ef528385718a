/**
 * Records which keys of a partition are salted, that is, have their load spread over other partitions. A
 * key's salt set lists those partitions. This is replicated state, kept in memory and in the store row that
 * holds the applied index. A build without salting support treats such a row as damaged, so it never leads a
 * partition whose key copies it would ignore.
 * INVARIANT: the salt sets depend only on the decided log, so they are identical on all replicas at the same
 * decided index.
 */

import {
  asBuffer,
  detached,
  fromLatin1,
  NO_BYTES,
  readU64,
  toLatin1,
  writeU64,
} from '../../../common/bytes/bytes.ts';
import { DamagedRowError } from './layout.ts';

/** Identifies the set of sub-counters that a salted counter is split into. */
export interface CounterSet {
  /** The unique id of this set of sub-counters. It is never reused for another set. */
  readonly id: number;
  /** The amount that every increment of the counter must add, or 0 if any amount is allowed. */
  readonly delta: bigint;
}

/** Describes where a salted key has its copies or, for a salted counter, its sub-counters. */
export interface SaltSet {
  /** The partitions whose leaders may hold a copy or a sub-counter. Empty if the key is not salted. */
  readonly partitions: readonly number[];
  /** True if the key was salted automatically because it was hot. It is unsalted when it is no longer hot. */
  readonly automatic: boolean;
  readonly counter: CounterSet | null;
}

/**
 * Lists the partitions that hold the sub-counters of a salted counter, and identifies that set of
 * sub-counters.
 */
export type SubCounterSet = SaltSet & { readonly counter: CounterSet };

/** The set of a key that is not salted. */
export const UNSALTED: SaltSet = { partitions: [], automatic: false, counter: null };

const AUTOMATIC = 1;
const COUNTER = 2;

function headerBytes({ counter }: SaltSet): number {
  return counter === null ? 1 : 17;
}

/** Returns the size of an encoded salt set in bytes. */
export function encodedSetBytes(set: SaltSet): number {
  return headerBytes(set) + 4 * set.partitions.length;
}

/**
 * Encodes a salt set: u8 flags (bit 0 automatic, bit 1 sub-counters), then a u64 id and an i64 delta if it
 * has sub-counters, then a u32 for each partition.
 */
export function encodeSet(set: SaltSet): Buffer {
  const { partitions, automatic, counter } = set;
  const buffer = Buffer.alloc(encodedSetBytes(set));
  buffer[0] = (automatic ? AUTOMATIC : 0) | (counter === null ? 0 : COUNTER);
  if (counter !== null) {
    writeU64(buffer, 1, counter.id);
    buffer.writeBigInt64LE(counter.delta, 9);
  }
  const start = headerBytes(set);
  for (const [at, partition] of partitions.entries()) buffer.writeUInt32LE(partition, start + 4 * at);
  return buffer;
}

/** Decodes the output of `encodeSet`. Throws `RangeError` if the bytes are truncated. */
export function decodeSet(buffer: Buffer): SaltSet {
  const flags = buffer.readUInt8(0);
  const isCounter = (flags & COUNTER) !== 0;
  const counter = isCounter ? { id: readU64(buffer, 1), delta: buffer.readBigInt64LE(9) } : null;
  const partitions: number[] = [];
  for (let offset = isCounter ? 17 : 1; offset < buffer.byteLength; offset += 4)
    partitions.push(buffer.readUInt32LE(offset));
  return { partitions, automatic: (flags & AUTOMATIC) !== 0, counter };
}

/** Returns true if a salt set describes sub-counters rather than key copies. */
export function isSubCounterSet(set: SaltSet | undefined): set is SubCounterSet {
  return set !== undefined && set.counter !== null;
}

/** Records, for each salted key of one replica, which partitions hold its copies or sub-counters. */
export class SaltSets {
  /** The salt set of each salted key, indexed by the user key as a latin1 string. */
  readonly #sets = new Map<string, SaltSet>();
  /**
   * Increases whenever a counter is salted or unsalted. A read compares it before and after, to detect such a
   * change.
   */
  revision = 0;
  /**
   * The encoded list of all salted keys and their partitions. Every store batch writes it into the row that
   * holds the applied index.
   */
  encoded: Uint8Array = NO_BYTES;

  get size(): number {
    return this.#sets.size;
  }

  /**
   * Replaces the list of partitions that hold a key's copies or sub-counters. An empty list unsalts the key.
   */
  set(key: Uint8Array, set: SaltSet): void {
    const name = toLatin1(key);
    if (set.counter !== null || isSubCounterSet(this.#sets.get(name))) this.revision++;
    if (set.partitions.length === 0) this.#sets.delete(name);
    else this.#sets.set(name, set);
    this.encoded = this.#encode();
  }

  /** Forgets the sets of the keys that a split has given to another partition. */
  keepOwned(owns: (key: Uint8Array) => boolean): void {
    for (const key of [...this.#sets.keys()].map(fromLatin1)) if (!owns(key)) this.set(key, UNSALTED);
  }

  has(key: Uint8Array): boolean {
    return this.#sets.has(toLatin1(key));
  }

  /** Returns a key's set of sub-counters, or null if it has none. */
  subCounterSetOf(key: Uint8Array): SubCounterSet | null {
    const set = this.#sets.size === 0 ? undefined : this.#sets.get(toLatin1(key));
    return isSubCounterSet(set) ? set : null;
  }

  /** Returns each salted user key, as a latin1 string, with its salt set. */
  all(): IterableIterator<[string, SaltSet]> {
    return this.#sets.entries();
  }

  /**
   * Encodes each salted key as: u32 key length, u32 salt set length, key, salt set (`encodeSet`). This covers
   * both keys with copies and salted counters. Returns an empty buffer if no key is salted.
   */
  #encode(): Buffer {
    const parts = [...this.#sets].flatMap(([name, set]) => {
      const key = Buffer.from(name, 'latin1');
      const encoded = encodeSet(set);
      const header = Buffer.alloc(8);
      header.writeUInt32LE(key.byteLength);
      header.writeUInt32LE(encoded.byteLength, 4);
      return [header, key, encoded];
    });
    return detached(Buffer.concat(parts));
  }

  /** Decodes salt sets from the format of `encoded`. Throws `DamagedRowError`. */
  static decode(bytes: Uint8Array): SaltSets {
    const buffer = asBuffer(bytes);
    const sets = new SaltSets();
    try {
      for (let offset = 0; offset < buffer.byteLength;) {
        const keyEnd = offset + 8 + buffer.readUInt32LE(offset);
        const end = keyEnd + buffer.readUInt32LE(offset + 4);
        sets.set(buffer.subarray(offset + 8, keyEnd), decodeSet(buffer.subarray(keyEnd, end)));
        offset = end;
      }
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      throw new DamagedRowError('the list of salted keys extends beyond the end of its row');
    }
    return sets;
  }
}
