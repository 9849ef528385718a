/**
 * Tracks a replica's log: its indexes, epochs and durability, and the entries that are still in memory. These
 * are the unapplied entries, and earlier ones that a follower still lacks. The WAL holds the persistent log;
 * appends and truncations are passed to the `emit` callback as WAL records.
 * INVARIANT: entries in memory are contiguous up to lastIndex; LSNs increase with the index; durableIndex
 * covers exactly the entries whose LSN is fsynced; nothing at or below commitIndex is ever truncated.
 */
import { assert } from '../../../common/errors.ts';
import type { WalAppend } from '../../wal/index.ts';
import { decodeEntry, type Entry, keyCommands } from './entry.ts';

/** A log entry in memory. `entry` caches its decoded form, and is null while that is not cached. */
export interface LogItem {
  readonly index: number;
  readonly epoch: number;
  readonly bytes: Uint8Array;
  /** The LSN of the entry's WAL record. 0 for an entry recovered at startup, which is already durable. */
  readonly lsn: number;
  /** The estimated memory use of this entry and all earlier ones since the log was opened, in bytes. */
  readonly cumulativeBytes: number;
  entry: Entry | null;
  /** True if this process, as the leader, acknowledged the entry before it was committed. */
  isAckedEarly: boolean;
}

/** Returns the decoded entry of an item. Throws `UnknownEntryError`. */
export function entryOf(item: LogItem): Entry {
  item.entry ??= decodeEntry(item.bytes);
  return item.entry;
}

/** Entries are evicted from memory in steps of at least this many bytes, unless a step evicts half of them. */
const EVICT_BYTES_MIN = 64 * 1024;

/** The estimated memory overhead of an entry per key, for the item object, buffer header and array slots. */
const ITEM_BYTES = 256;

function memoryBytesOf(bytes: Uint8Array, { command }: Entry): number {
  const keys = 'key' in command ? 1 : Math.max(1, keyCommands(command).length);
  return bytes.length + ITEM_BYTES * keys;
}

/** Appends a record to the WAL and returns its LSN. */
export type Emit = (record: WalAppend) => number;

/** Holds the indexes, the epoch boundaries and the in-memory entries of one replica's log. */
export class ReplicaLog {
  readonly partition: number;
  readonly #emit: Emit;
  #items: LogItem[] = [];
  /** Epoch changes: from `index` on, entries have `epoch`. The first one is the lowest index whose epoch is known. */
  #epochs: { index: number; epoch: number }[];
  lastIndex: number;
  /** All entries up to this index are fsynced on this node. */
  durableIndex: number;
  /** All entries up to this index are known to be committed. */
  commitIndex: number;
  /** The number of times that entries were removed from the end of the log. */
  truncations = 0;
  /** The timestamp of the last entry, in ms. */
  lastTimestamp: number;
  /** The timestamp of the entry just before the first entry that is still in memory. */
  #floorTimestamp: number;
  /** The `cumulativeBytes` of the entry just before the first entry in memory. */
  #floorBytes = 0;
  /** The number of entries loaded or appended since the log was opened. `#bytes` is their total size. */
  #count = 0;
  #bytes = 0;

  constructor(
    partition: number,
    emit: Emit,
    start: {
      baseIndex: number;
      baseEpoch: number;
      lastIndex: number;
      commitIndex: number;
      /** The epoch of the entry at `commitIndex`. It is needed if the WAL no longer contains that entry. */
      commitEpoch?: number;
      logTime: number;
    },
    epochs: readonly { index: number; epoch: number }[],
  ) {
    this.partition = partition;
    this.#emit = emit;
    // If old WAL segments were deleted, the epochs of the entries after the last installed snapshot
    // (`baseIndex`) are unknown, up to the store's applied index or the first recovered epoch change.
    const { baseIndex, baseEpoch, commitIndex, commitEpoch = 0 } = start;
    const first = epochs[0];
    this.#epochs = [{ index: baseIndex, epoch: baseEpoch }];
    if (commitIndex > baseIndex && (first === undefined || first.index > commitIndex)) {
      this.#epochs = [{ index: commitIndex, epoch: commitEpoch }];
    } else if (first !== undefined && first.index > baseIndex + 1) {
      this.#epochs = [{ ...first }];
    }
    for (const change of epochs) this.#pushEpoch(change.index, change.epoch);
    this.lastIndex = start.lastIndex;
    this.durableIndex = start.lastIndex;
    this.commitIndex = start.commitIndex;
    this.#floorTimestamp = start.logTime;
    this.lastTimestamp = start.logTime;
  }

  #recordEntrySize(entry: Uint8Array): void {
    this.#count++;
    this.#bytes += entry.length;
  }

  /** The mean encoded size of the entries added since the log was opened, or 0 if there are none. */
  get meanBytes(): number {
    return this.#count === 0 ? 0 : this.#bytes / this.#count;
  }

  get lastEpoch(): number {
    return this.#epochs[this.#epochs.length - 1]!.epoch;
  }

  #cumulativeBytesAt(index: number): number {
    const at = Math.min(index - this.firstInMemory, this.#items.length - 1);
    return this.#items[at]?.cumulativeBytes ?? this.#floorBytes;
  }

  /** Returns the estimated memory use in bytes of the in-memory entries with `from < index <= to`. */
  memoryBytesBetween(from: number, to: number): number {
    return Math.max(0, this.#cumulativeBytesAt(to) - this.#cumulativeBytesAt(from));
  }

  /** Lowest index whose entry is in memory; lastIndex + 1 when none is. */
  get firstInMemory(): number {
    return this.lastIndex + 1 - this.#items.length;
  }

  #pushEpoch(index: number, epoch: number): void {
    const last = this.#epochs[this.#epochs.length - 1]!;
    assert(epoch >= last.epoch, 'epochs never decrease along a log');
    if (epoch > last.epoch) this.#epochs.push({ index, epoch });
  }

  /**
   * Returns the epoch of the entry at `index`, which may be the last entry of the installed snapshot. Returns
   * undefined if the index is past the end of the log or before the first known epoch.
   */
  epochAt(index: number): number | undefined {
    if (index > this.lastIndex) return undefined;
    for (let i = this.#epochs.length - 1; i >= 0; i--) {
      if (this.#epochs[i]!.index <= index) return this.#epochs[i]!.epoch;
    }
    return undefined;
  }

  /** Returns the first known index of the epoch that the entry at `index` belongs to. */
  epochStart(index: number): number {
    return (this.#epochs.findLast((change) => change.index <= index) ?? this.#epochs[0]!).index;
  }

  /** Puts recovered, durable entries back into memory; they must end at lastIndex. Throws `UnknownEntryError`. */
  load(items: readonly { index: number; epoch: number; payload: Uint8Array }[]): void {
    const last = items[items.length - 1];
    assert(last === undefined || last.index === this.lastIndex, 'recovered entries end at lastIndex');
    let cumulativeBytes = 0;
    for (const { index, epoch, payload } of items) {
      // Decode now to detect an unknown entry before it is relied on, but keep only the smaller encoded form.
      const decoded = decodeEntry(payload);
      this.lastTimestamp = decoded.timestamp;
      cumulativeBytes += memoryBytesOf(payload, decoded);
      this.#recordEntrySize(payload);
      this.#items.push({
        index,
        epoch,
        bytes: payload,
        lsn: 0,
        cumulativeBytes,
        entry: null,
        isAckedEarly: false,
      });
    }
  }

  /** Appends the next entry. */
  append(epoch: number, bytes: Uint8Array, entry: Entry | null): LogItem {
    const index = this.lastIndex + 1;
    this.#pushEpoch(index, epoch);
    const decoded = entry ?? decodeEntry(bytes);
    const lsn = this.#emit({ type: 'entry', partition: this.partition, index, epoch, payload: bytes });
    const below = this.#items[this.#items.length - 1]?.cumulativeBytes ?? this.#floorBytes;
    const cumulativeBytes = below + memoryBytesOf(bytes, decoded);
    const item: LogItem = { index, epoch, bytes, lsn, cumulativeBytes, entry: decoded, isAckedEarly: false };
    this.#items.push(item);
    this.#recordEntrySize(bytes);
    this.lastIndex = index;
    const { timestamp } = decoded;
    assert(timestamp >= this.lastTimestamp, 'log time never decreases');
    this.lastTimestamp = timestamp;
    return item;
  }

  /** Removes the entries above `index` and returns them. They are still in memory, as all uncommitted ones are. */
  truncate(index: number): LogItem[] {
    assert(index >= this.commitIndex, 'nothing at or below the commit index is truncated');
    assert(index >= this.firstInMemory - 1, 'the uncommitted suffix is in memory');
    this.#emit({ type: 'truncate', partition: this.partition, index });
    const removed = this.#items.splice(index + 1 - this.firstInMemory);
    this.truncations++;
    this.lastIndex = index;
    this.durableIndex = Math.min(this.durableIndex, index);
    while (this.#epochs.length > 1 && this.#epochs[this.#epochs.length - 1]!.index > index)
      this.#epochs.pop();
    const last = this.#items[this.#items.length - 1];
    this.lastTimestamp = last === undefined ? this.#floorTimestamp : entryOf(last).timestamp;
    return removed;
  }

  /** Records that the WAL is fsynced up to `lsn`. Returns true if `durableIndex` advanced. */
  advanceDurable(lsn: number): boolean {
    let index = Math.max(this.durableIndex + 1, this.firstInMemory);
    while (index <= this.lastIndex && this.#items[index - this.firstInMemory]!.lsn <= lsn) index++;
    if (index - 1 <= this.durableIndex) return false;
    this.durableIndex = index - 1;
    return true;
  }

  /** Returns the item at `index`, or undefined if it is not in memory. */
  at(index: number): LogItem | undefined {
    return this.#items[index - this.firstInMemory];
  }

  /** Yields the decoded entries after `index`, which must all be in memory. */
  *entriesAbove(index: number): Iterable<Entry> {
    for (let at = index + 1; at <= this.lastIndex; at++) yield entryOf(this.at(at)!);
  }

  /**
   * Returns encoded entries starting at `from`, which must be in memory. The result is limited by `countMax`
   * and `bytesMax`, but always includes the first entry.
   */
  slice(from: number, countMax: number, bytesMax: number): Uint8Array[] {
    const result: Uint8Array[] = [];
    let bytes = 0;
    for (let i = from - this.firstInMemory; i < this.#items.length && result.length < countMax; i++) {
      const item = this.#items[i]!;
      bytes += item.bytes.length;
      if (result.length > 0 && bytes > bytesMax) break;
      result.push(item.bytes);
    }
    return result;
  }

  /** Evicts entries at or below `index` from memory, until the remaining ones use at most `keepBytes`. */
  evict(index: number, keepBytes: number): void {
    const limit = Math.min(index, this.durableIndex);
    const excess = this.memoryBytesBetween(0, this.lastIndex) - keepBytes;
    if (limit < this.firstInMemory || excess <= 0) return;
    let count = 0;
    while (count < this.#items.length && this.#items[count]!.index <= limit) {
      if (this.#items[count++]!.cumulativeBytes - this.#floorBytes >= excess) break;
    }
    const last = this.#items[count - 1];
    // Avoid a small step that shifts a long rest of the array. Other steps do not wait, because even a small entry
    // keeps the whole message in memory in which it has arrived.
    const isTooSmall = last === undefined || last.cumulativeBytes - this.#floorBytes < EVICT_BYTES_MIN;
    if (last === undefined || (isTooSmall && 2 * count < this.#items.length)) return;
    this.#floorTimestamp = entryOf(last).timestamp;
    this.#floorBytes = last.cumulativeBytes;
    this.#items.splice(0, count);
  }

  /**
   * Makes the log start after the entry (`index`, `epoch`), the last entry of an installed snapshot. Later
   * entries are kept if the log contains that entry, and discarded otherwise.
   */
  rebase(index: number, epoch: number, logTime: number): void {
    this.#floorTimestamp = logTime;
    if (this.epochAt(index) === epoch && index >= this.firstInMemory - 1) {
      this.#floorBytes = this.#cumulativeBytesAt(index);
      this.#items.splice(0, Math.max(index + 1 - this.firstInMemory, 0));
      const kept = this.#epochs.filter((change) => change.index > index);
      this.#epochs = [{ index, epoch }, ...kept];
      this.durableIndex = Math.max(this.durableIndex, index);
    } else {
      this.#items = [];
      this.truncations++;
      this.#floorBytes = 0;
      this.#epochs = [{ index, epoch }];
      this.lastIndex = index;
      this.durableIndex = index;
      this.lastTimestamp = logTime;
    }
    this.commitIndex = Math.max(this.commitIndex, index);
  }
}
