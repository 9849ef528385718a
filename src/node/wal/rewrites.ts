/**
 * Selects and reads the entries that keep old WAL segments from being dropped, so that they can be rewritten
 * to the end of the log. It decides which partitions to rewrite, in which order, and how many bytes. The
 * writer does the appending and the truncation. A run is the sequence of all entries that one partition still
 * needs. The correctness argument is in docs/internals/log.md, "Rewrites".
 * INVARIANT: a run is passed to `append` complete, in the same event in which its read finished: all of its
 * stored entries, with the rest still pending. It is passed only if no entry was removed from the log since
 * the read began.
 * INVARIANT: the segment passed to `done` is never later than the first segment needed by a partition that
 * was not rewritten.
 */

import type { WalEntry } from './contract.ts';
import { rewriteLength } from './payloads.ts';
import type { EntryReader } from './reader.ts';
import type { PartitionLog } from './wal-index.ts';

/** The maximum number of entries and of bytes that one read requests. */
const READ_COUNT = 1024;
const READ_BYTES = 1024 * 1024;

/**
 * The inputs, limits and callbacks for copying still needed entries from old segments to the end of the WAL,
 * so that those segments can be deleted.
 */
export interface RewriteJob {
  readonly logs: ReadonlyMap<number, PartitionLog>;
  /** The lowest index that each partition still needs. */
  readonly floors: ReadonlyMap<number, number>;
  /** The goal of the job: all segments with a number below this one should become deletable. */
  readonly segment: number;
  /**
   * Limits on the bytes of entries that the job copies to the end of the WAL. `bytesMax` is the hard limit on
   * the total. `callBytesMax` is the normal limit on the total. The first partition that is copied may exceed
   * the normal limit by itself, up to `runBytesMax`.
   */
  readonly bytesMax: number;
  readonly callBytesMax: number;
  readonly runBytesMax: number;
  /** Returns whether copies of old entries may be appended to the WAL now. */
  readonly mayAppend: () => boolean;
  /**
   * Appends copies of the entries of `log` to the WAL, from its last entry down to index `from`. `stored`
   * holds the entries read from disk, starting at `from`. The later entries are not yet fsynced and are still
   * in memory.
   */
  readonly append: (log: PartitionLog, from: number, stored: readonly WalEntry[]) => void;
}

/**
 * A partition's log whose needed entries (from index `floor`) keep `segment` and later segments from being
 * dropped.
 */
interface PinningLog {
  readonly log: PartitionLog;
  readonly floor: number;
  readonly segment: number;
}

interface RewriteRun {
  readonly from: number;
  readonly stored: readonly WalEntry[];
  readonly bytes: number;
}

function findPinningLogs({ logs, floors, segment }: RewriteJob): PinningLog[] {
  const pinning: PinningLog[] = [];
  for (const [partition, floor] of floors) {
    const log = logs.get(partition);
    const first = log?.segmentFrom(floor);
    if (log !== undefined && first !== undefined && first < segment)
      pinning.push({ log, floor, segment: first });
  }
  return pinning.sort((a, b) => a.segment - b.segment);
}

function pendingBytes(log: PartitionLog): number {
  let bytes = 0;
  for (const { payload } of log.pendingFrom(0)) bytes += rewriteLength(payload.length);
  return bytes;
}

/**
 * Reads from disk the fsynced entries that a partition still needs, so that they can be copied to the end of
 * the WAL. Passes null to `done` if the copies would exceed `bytesMax`, if the entries are unreadable, or if
 * entries were removed from the log during the read.
 */
function readRun(
  reader: EntryReader,
  { log, floor }: PinningLog,
  bytesMax: number,
  done: (run: RewriteRun | null) => void,
): void {
  const { removals } = log;
  const from = Math.max(log.firstIndex, floor);
  const stored: WalEntry[] = [];
  let bytes = 0;
  const step = (): void => {
    const next = from + stored.length;
    const left = log.lastIndex + 1 - next;
    if (bytes + left * rewriteLength(0) > bytesMax) done(null);
    else if (next > log.lastStoredIndex) {
      const totalBytes = bytes + pendingBytes(log);
      done(totalBytes > bytesMax ? null : { from, stored, bytes: totalBytes });
    } else {
      reader.read(log, next, READ_COUNT, READ_BYTES, (error, result) => {
        if (error !== null || result === undefined || log.removals !== removals) {
          done(null);
          return;
        }
        for (const entry of result.entries) {
          stored.push(entry);
          bytes += rewriteLength(entry.payload.length);
        }
        step();
      });
    }
  };
  step();
}

/**
 * Finds the partition logs whose needed entries keep old segments from being deleted, and passes those
 * entries to `job.append` to be copied to the end of the WAL. It starts with the log in the oldest segment,
 * and stops at the job's byte limits. `done` receives the first segment that will still be needed once the
 * copies are durable. It is called synchronously if no log needs an old segment.
 */
export function rewritePinningLogs(
  job: RewriteJob,
  reader: EntryReader,
  done: (reached: number) => void,
): void {
  const pinning = findPinningLogs(job);
  let rewritten = 0;
  const step = (at: number): void => {
    const pinningLog = pinning[at];
    if (pinningLog === undefined || !job.mayAppend()) {
      done(pinningLog?.segment ?? job.segment);
      return;
    }
    if ((pinningLog.log.segmentFrom(pinningLog.floor) ?? job.segment) >= job.segment) {
      // This partition's log no longer has needed entries in an old segment: it was truncated or replaced
      // while the other logs were being read.
      step(at + 1);
      return;
    }
    const limit = at === 0 ? Math.max(job.callBytesMax, job.runBytesMax) : job.callBytesMax;
    readRun(reader, pinningLog, Math.min(limit, job.bytesMax) - rewritten, (run) => {
      if (run === null || !job.mayAppend()) {
        done(pinningLog.segment);
        return;
      }
      job.append(pinningLog.log, run.from, run.stored);
      rewritten += run.bytes;
      step(at + 1);
    });
  };
  step(0);
}
