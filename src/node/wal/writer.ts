/**
 * Implements the open WAL: it appends records, writes MARK records, handles a full disk and drops old
 * segments. One group of records (group.ts) is written and fsynced at a time. Records appended in the
 * meantime form the next group. The crash-safety argument is in docs/internals/log.md.
 * INVARIANT: group g + 1 is written only after the fsync of group g has returned. The `durableLsn` in a
 * record therefore proves that all records up to that LSN were durable.
 * INVARIANT: nothing is retried after a failed fsync. A group whose write failed on a full disk is written
 * again at the same offset, byte for byte, possibly followed by more records.
 */
import { type Disk, DiskError } from '../../common/disk/disk.ts';
import { assert } from '../../common/errors.ts';
import type { ReplicaMeta, Wal, WalAppend, WalEntry, WalListener } from './contract.ts';
import { Group } from './group.ts';
import { encodeMark, encodeMeta, encodeRewrite } from './payloads.ts';
import { EntryReader } from './reader.ts';
import {
  FLAG_RESET,
  FLAG_REWRITE,
  NO_PARTITION,
  TYPE_DROP,
  TYPE_ENTRY,
  TYPE_MARK,
  TYPE_META,
  TYPE_TRUNCATE,
} from './record.ts';
import type { RecoveredWal } from './recovery.ts';
import { rewritePinningLogs } from './rewrites.ts';
import { SEGMENT_HEADER_BYTES } from './segment.ts';
import { SegmentFiles, type SegmentSizes } from './segment-files.ts';
import { SlabPool } from './slab-pool.ts';
import { SpaceReserve } from './space-reserve.ts';
import { SummaryWriter } from './summary-writer.ts';
import { firstNeededSegment, PartitionLog } from './wal-index.ts';

/** Tuning options of the WAL writer. Sizes are in bytes and times in milliseconds. */
export interface WriterOptions extends SegmentSizes {
  /** The size of the reserve file, whose deletion frees space for META records on a full disk. */
  readonly reserveBytes: number;
  /** How long the WAL must be idle before it writes a MARK record, which proves the last records durable. */
  readonly markIdleMs: number;
  /** The interval between checks for free space while the disk is full. */
  readonly fullRetryMs: number;
  /**
   * The delay after startup before background work begins: filling the reserve file and summarizing finished
   * segments.
   */
  readonly startMs: number;
  /**
   * Limits on the bytes of old entries that one `truncateHead` call rewrites to the end of the log.
   * `rewriteBytes` limits the total. The first partition alone may exceed it, up to `rewriteRunBytes`.
   */
  readonly rewriteBytes: number;
  readonly rewriteRunBytes: number;
}

/**
 * A planned truncation of the log's head: the segments before `segment` are dropped once `lsn` is durable.
 */
interface HeadTruncation {
  readonly segment: number;
  readonly lsn: number;
  readonly floors: ReadonlyMap<number, number>;
}

type Phase = 'idle' | 'writing' | 'waiting' | 'failed' | 'closed';

const EMPTY = new Uint8Array(0);
/**
 * If the current segment is at least this full when the WAL closes, a new segment is started. This speeds up
 * the next start, which must read and copy the last segment in full.
 */
const CLOSE_ROLL_FRACTION = 1 / 8;

export class WalWriter implements Wal {
  readonly #schedule: (delayMs: number, run: () => void) => void;
  readonly #listener: WalListener;
  readonly #options: WriterOptions;
  readonly #logs: Map<number, PartitionLog>;
  readonly #files: SegmentFiles;
  readonly #reader: EntryReader;
  readonly #space: SpaceReserve;
  readonly #summaries: SummaryWriter;
  readonly #pool = new SlabPool();
  /** The writer's state. 'waiting' means that a group could not be written and is waiting for disk space. */
  #phase: Phase = 'idle';
  /** The group that receives newly appended records. It is the next one to be written. */
  #building = new Group(this.#pool);
  /** The group that is being written or is waiting for disk space. Null if there is none. */
  #writing: Group | null = null;
  /** The on-disk LSN of the last appended record, which may not be durable yet. */
  #lastLsn: number;
  /**
   * The number of records that the WAL has appended for its own purposes since it was opened. The LSNs
   * returned to callers are lower than the on-disk LSNs by this amount.
   */
  #internalRecords = 0;
  #durableLsn: number;
  /**
   * The durable LSN at the time of the last standalone MARK record. Another MARK is due if `#durableLsn` is
   * higher.
   */
  #markedLsn: number;
  /**
   * The number of groups written so far. The MARK timer uses it to detect whether the WAL has stayed idle.
   */
  #groupCount = 0;
  #markArmed = false;
  /** True from the moment the WAL runs out of disk space until its reserve file has been restored. */
  #full = false;
  /** True while the reserve file is being written. */
  #restoring = false;
  /** True while entries that pin old segments are being read and rewritten to the end of the log. */
  #rewriting = false;
  #headTruncation: HeadTruncation | null = null;
  /** The callback passed to `close`. Null until `close` is called. */
  #closing: ((error: DiskError | null) => void) | null = null;
  /** True once `close` has started writing the final MARK record. */
  #hasLastMark = false;
  #failure: DiskError | null = null;

  /** Creates the writer and takes ownership of the recovered segments and partition logs. */
  constructor(
    disk: Disk,
    directory: string,
    recovered: RecoveredWal,
    schedule: (delayMs: number, run: () => void) => void,
    listener: WalListener,
    options: WriterOptions,
  ) {
    this.#schedule = schedule;
    this.#listener = listener;
    this.#options = options;
    this.#logs = recovered.logs;
    this.#lastLsn = recovered.lastLsn;
    this.#durableLsn = recovered.lastLsn;
    this.#markedLsn = recovered.lastLsn;
    this.#files = new SegmentFiles(disk, directory, recovered.salt, recovered.segments, options);
    this.#reader = new EntryReader(this.#files, recovered.salt);
    const spareBytes = Math.min(options.segmentBytes, Math.max(options.reserveBytes, 64 * 1024));
    this.#space = new SpaceReserve(disk, directory, options.reserveBytes, spareBytes);
    const hasSpace = () => !this.#full;
    const damaged = (problem: string) => listener.damaged(problem);
    this.#summaries = new SummaryWriter(
      { disk, directory, files: this.#files, schedule, hasSpace, damaged },
      recovered,
    );
    if (!this.#space.allocateInitial(this.#files.current.bytes)) schedule(0, () => this.#enterFull());
    schedule(options.startMs, () => {
      if (!this.#acceptsAppends()) return;
      if (!this.#full) this.#restoreReserve();
      this.#summaries.wake();
    });
  }

  // ------------------------------------------------------------ Wal

  append(record: WalAppend): number {
    const lsn = this.#append(record) - this.#internalRecords;
    this.#building.callerLsn = lsn;
    return lsn;
  }

  #append(record: WalAppend): number {
    assert(this.#closing === null, 'nothing is appended to a closing WAL');
    if (this.#building.empty) this.#beginGroup();
    const lsn = ++this.#lastLsn;
    const log = this.#logs.get(record.partition);
    this.#building.lastLsn = lsn;
    if (record.type === 'meta') {
      this.#appendMeta(log ?? this.#newLog(record.partition), record.meta, lsn);
      return lsn;
    }
    if (!log?.meta) assert(false, `partition ${record.partition} has a meta before any ${record.type}`);
    const { partition, lastLsn } = log;
    if (record.type === 'entry') {
      const { index, epoch, payload } = record;
      log.extend(index, epoch);
      const copy = this.#building.add(TYPE_ENTRY, 0, partition, index, epoch, lsn, lastLsn, payload);
      const entry = { log, index, epoch, payload: copy, offset: 0, dead: false, rewrittenAt: null };
      log.addPending(entry);
      this.#building.entries.push(entry);
    } else if (record.type === 'truncate') {
      const { index } = record;
      assert(index <= log.lastIndex, `partition ${partition}: truncation to ${index} above ${log.lastIndex}`);
      const epoch = log.epochAt(index);
      log.truncate(index, epoch);
      this.#building.add(TYPE_TRUNCATE, 0, partition, index, epoch, lsn, lastLsn, EMPTY);
    } else {
      log.reset(0, 0);
      this.#logs.delete(partition);
      this.#building.add(TYPE_DROP, 0, partition, 0, 0, lsn, lastLsn, EMPTY);
    }
    log.lastLsn = lsn;
    return lsn;
  }

  flush(): void {
    if (this.#building.empty) return;
    if (this.#phase === 'idle') this.#start();
    else if (this.#phase === 'waiting' && this.#building.metas.length > 0) this.#retry();
  }

  read(
    partition: number,
    from: number,
    countMax: number,
    bytesMax: number,
    done: (error: DiskError | null, result?: { gone: boolean; entries: WalEntry[] }) => void,
  ): void {
    this.#reader.read(this.#logs.get(partition), from, countMax, bytesMax, done);
  }

  truncateHead(floors: ReadonlyMap<number, number>, keepBytes: number): void {
    // Ignoring this call is safe, because the next checkpoint requests a truncation again.
    if (this.#rewriting || this.#headTruncation !== null || !this.#acceptsAppends()) return;
    const segment = this.#files.firstSegmentToKeep(keepBytes);
    if (segment <= this.#files.firstNumber) return;
    this.#rewriting = true;
    const job = {
      logs: this.#logs,
      floors,
      segment,
      bytesMax: this.#files.bytesBefore(segment) / 4,
      callBytesMax: this.#options.rewriteBytes,
      runBytesMax: this.#options.rewriteRunBytes,
      mayAppend: () => !this.#full && this.#acceptsAppends(),
      append: (log: PartitionLog, from: number, stored: readonly WalEntry[]) =>
        this.#appendRewriteRun(log, from, stored),
    };
    rewritePinningLogs(job, this.#reader, (reached) => {
      this.#rewriting = false;
      if (this.#acceptsAppends()) this.#planHeadTruncation(reached, floors);
    });
  }

  firstIndex(partition: number): number {
    return this.#logs.get(partition)?.firstIndex ?? 1;
  }

  durableLsn(): number {
    return this.#durableLsn;
  }

  bytes(): number {
    return this.#files.bytes();
  }
  writtenBytes(): number {
    return this.#files.writtenBytes;
  }

  close(done: (error: DiskError | null) => void): void {
    assert(this.#closing === null, 'a WAL is closed once');
    this.#closing = done;
    if (this.#phase === 'idle') this.#continueClosing();
    else if (this.#phase === 'waiting')
      this.#finishClosing(new DiskError('ENOSPC', 'the last records are not written'));
    else if (this.#phase === 'failed') this.#finishClosing(this.#failure);
  }

  // ------------------------------------------------------------ appending

  #newLog(partition: number): PartitionLog {
    const log = new PartitionLog(partition);
    this.#logs.set(partition, log);
    return log;
  }

  #appendMeta(log: PartitionLog, meta: ReplicaMeta, lsn: number): void {
    const reset = log.meta?.replica !== meta.replica;
    if (reset) log.reset(meta.baseIndex, meta.baseEpoch);
    else log.raiseBase(meta.baseIndex, meta.baseEpoch);
    log.meta = meta;
    if (reset) log.metaSegment = 0;
    const { partition, lastIndex, lastLsn } = log;
    const payload = encodeMeta(meta);
    const flags = reset ? FLAG_RESET : 0;
    const epoch = log.epochAt(lastIndex);
    this.#building.add(TYPE_META, flags, partition, lastIndex, epoch, lsn, lastLsn, payload);
    this.#building.metas.push(log);
    log.lastLsn = lsn;
  }

  /**
   * Decides whether the new group starts a new segment. This must be decided before any record is added,
   * because a segment begins with a MARK record.
   */
  #beginGroup(): void {
    const writing = this.#writing;
    // If the group being written starts a new segment, only the segment header precedes it.
    const before = writing?.roll ? SEGMENT_HEADER_BYTES : this.#files.current.bytes;
    const ahead = before + (writing?.bytes ?? 0);
    if (ahead < this.#options.segmentBytes) return;
    this.#building.roll = true;
    this.#addMark();
  }

  #addMark(): void {
    const lines = [];
    for (const log of this.#logs.values()) lines.push(log.markLine());
    this.#building.add(TYPE_MARK, 0, NO_PARTITION, 0, 0, this.#lastLsn, 0, encodeMark(lines));
  }

  // ------------------------------------------------------------ groups

  #start(): void {
    const group = this.#building;
    this.#building = new Group(this.#pool);
    this.#writing = group;
    this.#phase = 'writing';
    if (this.#full) group.roll = false;
    if (this.#full && !this.#mayWrite(group)) this.#failOnDiskError(() => this.#wait(group));
    else if (!group.roll) this.#write(group);
    else {
      this.#files.roll(this.#durableLsn + 1, (error) => {
        group.roll = false;
        if (error?.code === 'ENOSPC') this.#enterFull();
        else if (error !== null) this.#fail(error);
        // If there is no space for a new segment, try to write the group to the current one.
        if (this.#phase === 'writing') this.#write(group);
        if (error === null && this.#closing === null) this.#summaries.wake();
      });
    }
  }

  #write(group: Group): void {
    this.#phase = 'writing';
    const { seed, current } = this.#files;
    const chunks = group.finalize(this.#durableLsn, seed, current.bytes);
    this.#files.append(chunks, group.bytes, !this.#full, (error, written) => {
      if (error === null) this.#finish(group);
      else if (written || error.code !== 'ENOSPC') this.#fail(error);
      else this.#failOnDiskError(() => this.#onNoSpace(group));
    });
  }

  #finish(group: Group): void {
    const segment = this.#files.current.number;
    for (const entry of group.entries) {
      if (!entry.dead) entry.log.storePending(segment, entry);
    }
    for (const log of group.metas) log.metaSegment = segment;
    group.recycle();
    this.#writing = null;
    this.#phase = 'idle';
    this.#groupCount++;
    if (group.lastLsn === 0) this.#markedLsn = this.#durableLsn;
    else {
      this.#durableLsn = group.lastLsn;
      if (group.callerLsn !== 0) this.#listener.durable(group.callerLsn);
    }
    this.#failOnDiskError(() => this.#next());
  }

  /** Chooses the writer's next action after a group has been written or discarded. */
  #next(): void {
    this.#finishHeadTruncation();
    if (this.#full) this.#leaveFull();
    else if (this.#space.isTooSmallFor(this.#files.current.bytes)) this.#restoreReserve();
    if (this.#phase !== 'idle') return;
    if (!this.#building.empty) this.#start();
    else if (this.#closing !== null) this.#continueClosing();
    else if (this.#markedLsn < this.#durableLsn) this.#armMark();
  }

  /**
   * Schedules a MARK record to be written once the WAL has been idle for `markIdleMs`. At most one timer is
   * pending.
   */
  #armMark(): void {
    if (this.#markArmed) return;
    this.#markArmed = true;
    const groups = this.#groupCount;
    this.#schedule(this.#options.markIdleMs, () => {
      this.#markArmed = false;
      if (this.#phase === 'failed' || this.#phase === 'closed') return;
      if (this.#markedLsn === this.#durableLsn) return;
      if (this.#phase !== 'idle' || this.#groupCount !== groups || !this.#building.empty) this.#armMark();
      else this.#writeMark();
    });
  }

  #writeMark(): void {
    this.#addMark();
    this.#start();
  }

  #fail(error: DiskError): void {
    if (this.#phase === 'failed') return;
    this.#phase = 'failed';
    this.#failure = error;
    this.#summaries.stop();
    this.#listener.failed(error);
    if (this.#closing !== null) this.#finishClosing(error);
  }

  /** Calls `run`, and fails the WAL permanently if it throws a DiskError. */
  #failOnDiskError(run: () => void): void {
    try {
      run();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#fail(error);
    }
  }

  // ------------------------------------------------------------ full disk

  #onNoSpace(group: Group): void {
    this.#files.truncateToLastGroup();
    this.#enterFull();
    if (group.metas.length > 0 && this.#space.free()) this.#write(group);
    else this.#wait(group);
  }

  /**
   * Checks whether a group may be written while the disk counts as full. A group with META records always
   * may. Any other group must leave enough space for the reserve file.
   */
  #mayWrite(group: Group): boolean {
    return group.metas.length > 0 || this.#space.hasSpaceFor(group.bytes);
  }

  #wait(group: Group): void {
    if (group.lastLsn === 0) {
      // The group holds only a MARK record, so discard it instead of waiting for disk space.
      group.recycle();
      this.#writing = null;
      this.#phase = 'idle';
      this.#markedLsn = this.#durableLsn;
      this.#next();
    } else if (this.#closing !== null) {
      this.#finishClosing(new DiskError('ENOSPC', 'the last records are not written'));
    } else {
      this.#phase = 'waiting';
      // META records that were appended in the meantime must not wait for disk space, because they can use
      // the reserve.
      if (this.#building.metas.length > 0 && this.#space.isPresent) this.#retry();
    }
  }

  #enterFull(): void {
    if (this.#full || this.#phase === 'failed' || this.#phase === 'closed') return;
    this.#full = true;
    this.#armFullRetry();
    this.#listener.full(true);
  }

  #armFullRetry(): void {
    this.#schedule(this.#options.fullRetryMs, () => {
      if (!this.#full || this.#phase === 'failed' || this.#phase === 'closed') return;
      this.#failOnDiskError(() => {
        if (this.#phase === 'waiting') this.#retry();
        else if (this.#phase === 'idle') this.#leaveFull();
      });
      if (this.#full) this.#armFullRetry();
    });
  }

  /**
   * Retries the write of the group that is waiting for disk space, together with all records appended since.
   */
  #retry(): void {
    const group = this.#writing;
    assert(group !== null && this.#phase === 'waiting', 'a group waits');
    group.absorb(this.#building);
    this.#building = new Group(this.#pool);
    if (this.#mayWrite(group)) this.#write(group);
  }

  #leaveFull(): void {
    if (this.#space.hasEnoughSpace()) this.#restoreReserve();
  }

  #restoreReserve(): void {
    if (this.#restoring) return;
    this.#restoring = true;
    this.#space.restore((error) => {
      this.#restoring = false;
      if (this.#phase === 'failed' || this.#phase === 'closed') return;
      if (error !== null) {
        if (error.code === 'ENOSPC') this.#enterFull();
        else this.#fail(error);
        return;
      }
      if (!this.#full) return;
      this.#full = false;
      this.#listener.full(false);
    });
  }

  // ------------------------------------------------------------ head truncation and closing

  /** Checks whether records may still be appended: the WAL is not closing, closed or failed. */
  #acceptsAppends(): boolean {
    return this.#closing === null && this.#phase !== 'failed' && this.#phase !== 'closed';
  }

  /**
   * Appends rewrites of a log's entries, from the last one down to index `from`. `stored` holds the entries
   * that were read from disk. The later ones are still pending in memory.
   */
  #appendRewriteRun(log: PartitionLog, from: number, stored: readonly WalEntry[]): void {
    const { partition, removals: rewrittenAt } = log;
    for (let index = log.lastIndex; index >= from; index--) {
      const entry = stored[index - from] ?? log.pendingAt(index);
      assert(entry?.index === index, `partition ${partition}: entry ${index} is there to be copied`);
      if (this.#building.empty) this.#beginGroup();
      const { epoch } = entry;
      const payload = encodeRewrite(log.epochAt(index - 1), entry.payload);
      const lsn = this.#nextInternalLsn();
      this.#building.add(TYPE_ENTRY, FLAG_REWRITE, partition, index, epoch, lsn, log.lastLsn, payload);
      this.#building.entries.push({
        log,
        index,
        epoch,
        payload: EMPTY,
        offset: 0,
        dead: false,
        rewrittenAt,
      });
      log.lastLsn = lsn;
    }
    this.flush();
  }

  #planHeadTruncation(segment: number, floors: ReadonlyMap<number, number>): void {
    if (segment <= this.#files.firstNumber) return;
    for (const log of this.#logs.values()) {
      if (log.metaSegment >= segment || log.meta === null) continue;
      if (this.#building.empty) this.#beginGroup();
      this.#appendMeta(log, log.meta, this.#nextInternalLsn());
    }
    this.#headTruncation = { segment, lsn: this.#lastLsn, floors };
    this.flush();
    this.#finishHeadTruncation();
  }

  /**
   * Allocates an LSN for an internal record. It is left out of the numbering that `append` returns, because
   * callers rely on consecutive LSNs.
   */
  #nextInternalLsn(): number {
    this.#internalRecords++;
    this.#building.lastLsn = ++this.#lastLsn;
    return this.#lastLsn;
  }

  #finishHeadTruncation(): void {
    const truncation = this.#headTruncation;
    if (truncation === null || this.#durableLsn < truncation.lsn) return;
    this.#headTruncation = null;
    // Check again which segments are needed: a log that changed during its rewrite may still have its entries
    // in the old segments.
    const segment = firstNeededSegment(this.#logs, truncation.floors, truncation.segment);
    this.#failOnDiskError(() => {
      try {
        this.#files.dropBefore(segment, this.#durableLsn);
      } catch (error) {
        // There is no space to write the new manifest. Free the reserve and retry. Without a reserve, the old
        // segments stay until the next checkpoint.
        if (!(error instanceof DiskError) || error.code !== 'ENOSPC') throw error;
        this.#enterFull();
        if (!this.#space.free()) return;
        this.#files.dropBefore(segment, this.#durableLsn);
      }
      for (const log of this.#logs.values()) log.dropSegmentsBefore(segment);
    });
  }

  #continueClosing(): void {
    const isLong = this.#files.current.bytes >= this.#options.segmentBytes * CLOSE_ROLL_FRACTION;
    if (!this.#building.empty) this.#start();
    else if (!this.#hasLastMark && (isLong || this.#markedLsn < this.#durableLsn)) {
      this.#hasLastMark = true;
      this.#building.roll = isLong;
      this.#writeMark();
    } else {
      this.#phase = 'closed';
      this.#summaries.close(() => this.#finishClosing(null));
    }
  }

  #finishClosing(error: DiskError | null): void {
    const done = this.#closing;
    assert(done !== null, 'somebody closes');
    this.#phase = 'closed';
    this.#summaries.stop();
    this.#space.stop();
    this.#files.close(error === null);
    done(error);
  }
}
