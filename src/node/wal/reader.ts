/**
 * Reads log entries back from the WAL's segments, using the in-memory index and verifying every checksum.
 * Nearby entries of a partition are fetched with one disk read even if records of other partitions lie
 * between them. A large gap starts a new read.
 * Entry locations are captured when the read begins. The bytes of a segment never change, so concurrent
 * changes to the log cannot affect the result. An entry is looked up again only if its segment has been
 * deleted.
 * INVARIANT: every returned entry has passed both checksums (header and payload) and is the entry that was
 * requested.
 */
import { DiskError } from '../../disk/disk.ts';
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

/**
 * The largest distance between two requested entries that one disk read still covers. Entries further apart
 * get separate reads.
 */
const HOLE_BYTES = 16 * 1024;
/** The approximate maximum size of one disk read. A single longer record may exceed it. */
const WINDOW_BYTES = 256 * 1024;
/** The number of bytes fetched for the last record of a disk read, whose real length is not yet known. */
const GUESS_BYTES = 4 * 1024;
/** The maximum number of entries that one call of `read` fetches from disk. */
const ENTRIES_PER_READ_MAX = 1024;

type ReadCallback = (error: DiskError | null, result?: { gone: boolean; entries: WalEntry[] }) => void;

interface EntryLocation {
  readonly index: number;
  readonly epoch: number;
  readonly segment: number;
  readonly offset: number;
}

/**
 * Decodes the entry that `location` describes from offset `at` of `bytes`. Returns the entry, or the number
 * of bytes needed from `at` if the buffer is too short, or null if the record is damaged or is not the
 * expected entry.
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

  /**
   * Implements `Wal.read`. If the requested entries are still buffered in memory, `done` is called
   * synchronously.
   */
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
        // The segment was deleted during the read. Retry, because the entry may have been copied to a newer
        // segment.
        if (error?.code === 'ENOENT' && isMoved(log, locations))
          this.read(log, from, countMax, bytesMax, done);
        else done(error, result);
      });
    }
  }

  #readBuffered(log: PartitionLog, from: number, countMax: number, bytesMax: number): WalEntry[] {
    const entries: WalEntry[] = [];
    let bytes = 0;
    for (const entry of log.pendingFrom(from)) {
      entries.push(entry);
      bytes += entry.payload.length;
      if (entries.length >= countMax || bytes >= bytesMax) break;
    }
    return entries;
  }

  #fetch(partition: number, locations: readonly EntryLocation[], bytesMax: number, done: ReadCallback): void {
    const entries: WalEntry[] = [];
    let bytes = 0;
    const finish = (error: DiskError | null): void => {
      // Return the valid entries that precede a damaged one. The next read starts at the damaged entry and
      // reports the error.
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

/**
 * Checks whether the first of the given entries is no longer in the segment that its location names, because
 * it was removed from the log or copied to a newer segment.
 */
function isMoved(log: PartitionLog, [first]: readonly EntryLocation[]): boolean {
  if (first === undefined || first.index < log.firstIndex || first.index > log.lastStoredIndex) return true;
  return log.locate(first.index).segment !== first.segment;
}

/**
 * Chooses the byte range to read for `locations[at]` and the entries near it. Old entries that were copied to
 * the end of the WAL are stored in descending index order, so the range may begin before `locations[at]`.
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
