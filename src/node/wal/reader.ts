/**
 * Reads entries back through the index, with few disk calls and every checksum verified. Neighbouring entries
 * of one partition are fetched with one call even though other partitions' records lie between; a large hole
 * starts a new call. The places are taken when the read begins: bytes of a segment never change, so what
 * happens to the log meanwhile cannot mix into the answer. Only if its segment is gone, an entry is looked up
 * again.
 * INVARIANT: no byte is returned that did not pass both checksums and is not the entry that was asked for.
 */
import { DiskError } from '../../common/disk/disk.ts';
import type { WalEntry } from './contract.ts';
import { rewrittenPayload } from './payloads.ts';
import {
  byteView,
  FLAG_REWRITE,
  getHeader,
  HEADER_BYTES,
  isPayloadIntact,
  payloadAt,
  recordLength,
  segmentSeed,
  TYPE_ENTRY,
} from './record.ts';
import type { SegmentFiles } from './segment-files.ts';
import type { PartitionLog } from './wal-index.ts';

/** Foreign bytes between two entries that are read along rather than skipped. */
const HOLE_BYTES = 16 * 1024;
/** One disk call reads at most about this much, unless a single record is longer. */
const WINDOW_BYTES = 256 * 1024;
/** What is read of the last record of a window before its length is known. */
const GUESS_BYTES = 4 * 1024;
/** Entries looked at in one call of `read`. */
const ENTRIES_PER_READ_MAX = 1024;

type ReadCallback = (error: DiskError | null, result?: { gone: boolean; entries: WalEntry[] }) => void;

interface EntryLocation {
  readonly index: number;
  readonly epoch: number;
  readonly segment: number;
  readonly offset: number;
}

/**
 * Where the entry at `place` lies in a read's bytes: its payload, or the length that is needed, or null if it
 * is bad.
 */
export function decodeEntryAt(
  bytes: Uint8Array,
  at: number,
  seed: number,
  partition: number,
  location: EntryLocation,
): WalEntry | number | null {
  const source = byteView(bytes);
  if (at + HEADER_BYTES > bytes.length) return HEADER_BYTES;
  const header = getHeader(source, at, seed, location.offset);
  if (header === null || header.type !== TYPE_ENTRY || header.partition !== partition) return null;
  if (header.index !== location.index || header.epoch !== location.epoch) return null;
  const length = recordLength(header.payloadLength);
  if (at + length > bytes.length) return length;
  if (!isPayloadIntact(bytes, at, header)) return null;
  const payload = payloadAt(bytes, at, header);
  const entryPayload = (header.flags & FLAG_REWRITE) === 0 ? payload : rewrittenPayload(payload);
  return { index: location.index, epoch: location.epoch, payload: entryPayload.slice() };
}

export class EntryReader {
  readonly #files: SegmentFiles;
  readonly #salt: Uint8Array;

  constructor(files: SegmentFiles, salt: Uint8Array) {
    this.#files = files;
    this.#salt = salt;
  }

  /** See `Wal.read`. Buffered entries are answered before the call returns. */
  read(
    log: PartitionLog | undefined,
    from: number,
    countMax: number,
    bytesMax: number,
    done: ReadCallback,
  ): void {
    if (log === undefined || from < log.firstIndex) done(null, { gone: true, entries: [] });
    else if (from > log.lastIndex) done(null, { gone: false, entries: [] });
    else if (from > log.lastStoredIndex) {
      done(null, { gone: false, entries: this.#readBuffered(log, from, countMax, bytesMax) });
    } else {
      const locations: EntryLocation[] = [];
      const count = Math.max(1, Math.min(countMax, ENTRIES_PER_READ_MAX, log.lastStoredIndex - from + 1));
      for (let index = from; index < from + count; index++) {
        locations.push({ index, epoch: log.epochAt(index), ...log.locate(index) });
      }
      this.#fetch(log.partition, locations, bytesMax, (error, result) => {
        // The head went meanwhile; the entry may have a rewrite.
        if (error?.code === 'ENOENT' && isMoved(log, locations))
          this.read(log, from, countMax, bytesMax, done);
        else done(error, result);
      });
    }
  }

  #readBuffered(log: PartitionLog, from: number, countMax: number, bytesMax: number): WalEntry[] {
    const entries: WalEntry[] = [];
    let bytes = 0;
    for (let index = from; index <= log.lastIndex; index++) {
      const entry = log.pendingAt(index);
      if (entry === undefined) break;
      entries.push({ index, epoch: entry.epoch, payload: entry.payload.slice() });
      bytes += entry.payload.length;
      if (entries.length >= countMax || bytes >= bytesMax) break;
    }
    return entries;
  }

  #fetch(partition: number, locations: readonly EntryLocation[], bytesMax: number, done: ReadCallback): void {
    const entries: WalEntry[] = [];
    let bytes = 0;
    const finish = (error: DiskError | null): void => {
      // What was read before a bad entry is good; the next read meets the bad one first.
      if (error !== null && entries.length === 0) done(error);
      else done(null, { gone: false, entries });
    };
    const step = (at: number, lengthMin: number): void => {
      const first = locations[at];
      if (first === undefined || (entries.length > 0 && bytes >= bytesMax)) {
        finish(null);
        return;
      }
      const { from, length: guessed } = planReadWindow(locations, at, bytesMax - bytes);
      const length = Math.max(first.offset - from + lengthMin, guessed);
      this.#files.read(first.segment, from, length, (error, window) => {
        if (error !== null || window === undefined) {
          finish(error ?? new DiskError('EIO', 'nothing was read'));
          return;
        }
        const seed = segmentSeed(this.#salt, first.segment);
        let next = at;
        for (; next < locations.length && (entries.length === 0 || bytes < bytesMax); next++) {
          const location = locations[next];
          if (location === undefined || location.segment !== first.segment) break;
          const within = location.offset - from;
          if (within < 0 || within >= length) break;
          const entry = decodeEntryAt(window, within, seed, partition, location);
          const isCutOff = typeof entry === 'number' && next > at;
          if (isCutOff) break;
          if (typeof entry === 'number' && within + entry > length) {
            step(at, entry);
            return;
          }
          if (entry === null || typeof entry === 'number') {
            const where = `segment ${location.segment} at ${location.offset}`;
            finish(new DiskError('EIO', `damaged: partition ${partition} entry ${location.index}, ${where}`));
            return;
          }
          entries.push(entry);
          bytes += entry.payload.length;
        }
        step(next, 0);
      });
    };
    step(0, 0);
  }
}

/** Whether the first of `places` is not where it was. */
function isMoved(log: PartitionLog, [first]: readonly EntryLocation[]): boolean {
  if (first === undefined || first.index < log.firstIndex || first.index > log.lastStoredIndex) return true;
  return log.locate(first.index).segment !== first.segment;
}

/**
 * The bytes to read for `places[at]` and its neighbours. Rewrites lie in descending order, so it may begin
 * before.
 */
function planReadWindow(
  locations: readonly EntryLocation[],
  at: number,
  bytesMax: number,
): { from: number; length: number } {
  let last = locations[at];
  let from = last?.offset ?? 0;
  let to = from;
  const limit = Math.min(WINDOW_BYTES, Math.max(bytesMax, 0) + GUESS_BYTES);
  for (let next = at + 1; next < locations.length; next++) {
    const location = locations[next];
    if (last === undefined || location === undefined) break;
    if (location.segment !== last.segment || Math.abs(location.offset - last.offset) > HOLE_BYTES) break;
    if (Math.max(to, location.offset) - Math.min(from, location.offset) > limit) break;
    from = Math.min(from, location.offset);
    to = Math.max(to, location.offset);
    last = location;
  }
  return { from, length: to - from + GUESS_BYTES };
}
