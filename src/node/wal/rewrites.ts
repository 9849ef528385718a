/**
 * What holds the log's head back, and reading it so that it can be rewritten to the end: which partitions, in
 * which order, how much. Appends nothing itself and cuts nothing; the argument is in docs/internals/log.md,
 * "Rewrites".
 * INVARIANT: a run is handed over whole, in the event in which it was found complete: all that the disk has
 * of it, the rest being pending; and only if nothing was taken out of the log since it was read.
 * INVARIANT: the segment that is reached is not behind the first one that a partition without a run needs.
 */

import type { WalEntry } from './contract.ts';
import { rewriteLength } from './payloads.ts';
import type { EntryReader } from './reader.ts';
import type { PartitionLog } from './wal-index.ts';

/** Entries and bytes that one read asks for. */
const READ_COUNT = 1024;
const READ_BYTES = 1024 * 1024;

/** What is to be rewritten, and how. */
export interface RewriteJob {
  readonly logs: ReadonlyMap<number, PartitionLog>;
  /** Per partition, the lowest index that is needed. */
  readonly floors: ReadonlyMap<number, number>;
  /** The segments before this one are to go. */
  readonly segment: number;
  /** Bytes of records: in all, all runs but for a longer first one, the first run. */
  readonly bytesMax: number;
  readonly callBytesMax: number;
  readonly runBytesMax: number;
  /** Whether a run may be appended now. */
  readonly mayAppend: () => boolean;
  /** Appends the run of `log` down to `from`: `stored` from there on, then what is pending. */
  readonly append: (log: PartitionLog, from: number, stored: readonly WalEntry[]) => void;
}

/** A log whose entries hold the head back, from segment `segment` on. */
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
  for (let index = log.lastStoredIndex + 1; index <= log.lastIndex; index++) {
    bytes += rewriteLength(log.pendingAt(index)?.payload.length ?? 0);
  }
  return bytes;
}

/**
 * Reads what the disk has of a run; null if it is longer than `bytesMax`, unreadable, or not the log's any
 * more.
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
 * Hands over the runs of the logs that hold the head back, the oldest first, as far as the limits go. `done`
 * is told the segment before which nothing is needed any more once the runs are durable; at once if nothing
 * holds the head back.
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
      // It was truncated or replaced while the others were read.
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
