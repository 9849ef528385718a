/**
 * Serves the watches of one partition on its leader. A watch request is a long poll: it asks for the changes
 * after a log index, and is answered when there are some or its wait time ends. Recent entries are served
 * from memory as they are decided. Older entries are read from the WAL, and the changes that they made are
 * read from the store's outcomes table (../state/outcomes.ts). No state is kept between requests: the next
 * request names the index at which the previous reply ended. A request may list the ranges of many watches, which then
 * catch up in one pass over the log. Watches that are current wait in a subscription instead (subscriptions.ts).
 * INVARIANT: a reply contains only decided changes, in log order, without gaps up to the reply's `index`. The
 * changes of one entry are never split across replies.
 * INVARIANT: a reply ends at a higher index than its request started from, unless the log ends there.
 * INVARIANT: a watch without changes is told the index that it has reached long before a replica discards the
 * entries after its previous index, and when the leadership ends. If the log does not grow, the watch is not
 * answered before its wait time ends.
 * INVARIANT: a watch gets the changes of the keys that its modulus selects, up to the entry before the `split` that ends
 * this modulus. It is refused only from there on, so that both halves continue at the same index.
 * INVARIANT: the number of waiting watches and the number of WAL reads are bounded per node
 * (watch-limiter.ts). Excess watches are answered early, and excess reads are queued.
 */

import { SCAN_BYTES_MAX, WATCH_PROGRESS_MS } from '../../../common/limits.ts';
import { DiskError } from '../../../disk/disk.ts';
import {
  type Change,
  type Changes,
  type LeaderClock,
  type LogStamp,
  pageBytesOfChange,
  type Request,
  type WatchNews,
} from '../../../wire/protocol/index.ts';
import type { Page, StoreRow } from '../../store/index.ts';
import type { WalEntry } from '../../wal/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import { type Leader, MEMORY_ENTRIES_MAX, type Replica } from '../replication/index.ts';
import {
  DamagedRowError,
  damagedReadError,
  decodeEntry,
  endOfModulus,
  type Machine,
  outcomeRow,
  ownsKey,
  placingKey,
  readError,
  rowKey,
  stripRowChecksum,
  TABLE_OUTCOMES,
} from '../state/index.ts';
import { packArchiveEntry } from './backup-records.ts';
import { changesOf, type DecidedEntry, ReusedChanges, toDecidedEntry } from './changes.ts';
import { type KeyRange, rangeOf } from './key-range.ts';
import { pageBytes } from './scans.ts';
import { listFilter, rangeFilter, type WatchFilter } from './watch-filters.ts';
import type { WatchLimiter } from './watch-limiter.ts';
import { isInMemory, isProgressUrgent, joinableIndexOf, replyTimeOf } from './watch-rules.ts';

/** A request with a list of ranges is answered after this time, even if it could read more of the log. */
const LIST_READ_MS = 250;

interface Watcher {
  readonly handle: RequestHandle;
  readonly range: KeyRange;
  /** True if the request has a list of ranges in place of `range`. */
  readonly isList: boolean;
  readonly filter: WatchFilter;
  readonly bytesMax: number;
  /** Time at which the watch is answered even without changes, in ms on the core's clock. */
  readonly replyAt: number;
  /** Time at which the request arrived, in ms on the core's clock. */
  readonly addedAt: number;
  /** The value of `Host.appendedBytes` when the request arrived. */
  readonly appendedBytes: number;
  readonly after: number;
  /** The modulus of the request, or 0 for the base. */
  readonly modulus: number;
  /**
   * The decided index when the request arrived. A reply that reaches this index includes every write
   * acknowledged before the request.
   */
  readonly readIndex: number;
  /** Index of the last log entry that has been scanned for this watch. */
  scannedIndex: number;
  readonly changes: Change[];
  /** The entries for a backup, which receives them instead of `changes`. Null for other watches. */
  readonly archive: Uint8Array[] | null;
  /** True if the entries for a backup include their idempotency records. */
  readonly records: boolean;
  /** True if the entries for a backup include the changes of sub-counters. */
  readonly adds: boolean;
  /** True if the reply ends after one entry of the log, whatever it has changed. */
  readonly isOneEntry: boolean;
  /** The leader's clock when the request arrived, in Unix ms. */
  readonly arrivalTime: number;
  /** The timestamp of the entry at `scannedIndex`, or 0 if none has been scanned. */
  scannedTime: number;
  /** The size of the reply so far. */
  bytes: number;
  /** True while the watch is reading the WAL or is queued to do so. */
  isReading: boolean;
}

/** Describes the leader's clock at the log time `arrivalTime`, at which a request arrived. */
function clockAt(arrivalTime: number, { logAheadMs }: RequestHandle): LeaderClock {
  return { time: arrivalTime - logAheadMs, logAheadMs };
}

/**
 * Returns whether a reply is large enough to be sent before the end of the log. The client sends a list of ranges again with
 * each request, so its reply may become as large as the request, whose memory is limited.
 */
function isFilled({ isList, bytes, bytesMax, handle }: Watcher): boolean {
  return isList ? bytes >= Math.min(bytesMax, handle.bytes) : bytes > 0;
}

/** Serves the watch requests of one leadership. */
export class Watches {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #limiter: WatchLimiter;
  readonly #waiting = new Set<Watcher>();
  /**
   * Caches the decoded changes of entries, by log index, so that all watchers share them during one call of
   * `serve`.
   */
  readonly #effects = new Map<number, DecidedEntry>();
  readonly #changes = new ReusedChanges();
  /** The log time of the first `LogStamp`, by which a backup tells this leadership from all others. */
  #firstStampAt = 0;

  constructor(replica: Replica, leader: Leader, limiter: WatchLimiter) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
    this.#limiter = limiter;
  }

  get isIdle(): boolean {
    return this.#waiting.size === 0;
  }

  /**
   * Accepts a watch request, after the leadership has been confirmed as for a linearizable read. Answers it
   * at once, or later when there are changes or its wait time ends. `arrivalTime` is the leader's clock
   * before that confirmation, which says nothing about the writes that were acknowledged while it took place.
   * `fence` is the result of `fenceOf` at the same moment.
   */
  add(
    handle: RequestHandle,
    { watch, keyspace, modulus = 0 }: Request,
    arrivalTime: number,
    fence: number,
  ): void {
    const { after, now, keysOnly, bytesMax, waitMs, archive, subscription, oneEntry = false } = watch!;
    const decided = this.#machine.decidedIndex;
    const { archiveTarget, archivedIndex } = watch!;
    if (archive && archiveTarget && archivedIndex)
      this.#leader.archive.onArchived(archiveTarget, archivedIndex);
    if ((now ? decided : after) >= this.#lastIndexOf(modulus)) return this.#replica.refuseAsSplit(handle);
    if (now) {
      if (subscription) this.#leader.watched.onReply(decided, this.#host.now);
      const changes = {
        changes: [],
        index: decided,
        ...(subscription && { news: this.#news() }),
        ...(archive && {
          time: arrivalTime,
          clock: clockAt(arrivalTime, handle),
          stamp: {
            ...this.#stamp(decided, 0, arrivalTime),
            fence,
            oldestLock: this.#oldestLock(),
            ...(after > 0 && this.#machine.epochs.timesAround(after, this.#machine.logTime)),
          },
        }),
      };
      return this.#host.reply(handle, { result: 'changes', changes });
    }
    if (after > decided)
      return this.#replica.refuse(handle, 'INVALID_ARGUMENT', `the log ends at ${decided}, before ${after}`);
    const range = rangeOf(keyspace, watch!);
    const watcher: Watcher = {
      handle,
      range,
      isList: Boolean(subscription),
      filter: subscription ? listFilter(subscription.ranges) : rangeFilter(range, keysOnly),
      bytesMax: pageBytes(bytesMax),
      replyAt: replyTimeOf(handle, this.#limiter.mayWait(handle.user) ? waitMs : 0, this.#host.now),
      addedAt: this.#host.now,
      appendedBytes: this.#host.appendedBytes,
      after,
      modulus,
      readIndex: decided,
      scannedIndex: after,
      changes: [],
      archive: archive ? [] : null,
      records: watch!.records === true,
      adds: watch!.adds === true,
      isOneEntry: oneEntry,
      arrivalTime,
      scannedTime: 0,
      bytes: 0,
      isReading: false,
    };
    this.#waiting.add(watcher);
    this.#replica.hasReads = true;
    this.#limiter.waiting.add(handle.user, 1);
    this.#serve(watcher);
  }

  /** Sends newly decided changes to the waiting watchers. */
  serve(): void {
    for (const watcher of this.#waiting) if (!watcher.isReading) this.#serve(watcher);
    this.#effects.clear();
    this.#changes.clear();
  }

  /** Answers the watchers whose wait time has ended, and removes those whose request was closed. */
  tick(): void {
    if (this.isIdle && this.#effects.size === 0) return;
    // If the leader has stopped accepting writes for a handover or a shutdown, answer the waiting watchers,
    // because their open requests would block that handover or shutdown.
    if (this.#leader.isPaused) this.end();
    else this.serve();
  }

  /**
   * Answers all waiting watchers. Those that have advanced are told their index, because the next leader may
   * have a shorter log. The others fail with `NOT_LEADER`.
   */
  end(): void {
    for (const watcher of this.#waiting) {
      if (watcher.scannedIndex > watcher.after) this.#reply(watcher);
      else this.#refuse(watcher, 'NOT_LEADER', 'this node is no longer the leader');
    }
  }

  /** Returns the index of the last entry for watches with this modulus. It is infinite until a split ends the modulus. */
  #lastIndexOf(modulus: number): number {
    return endOfModulus(this.#machine.ownership, modulus) - 1;
  }

  #serve(watcher: Watcher): void {
    if (!this.#host.isOpen(watcher.handle)) return this.#remove(watcher);
    const { decidedIndex, outcomes } = this.#machine;
    const lastIndex = this.#lastIndexOf(watcher.modulus);
    if (watcher.after >= lastIndex) {
      this.#remove(watcher);
      return this.#replica.refuseAsSplit(watcher.handle);
    }
    if (watcher.scannedIndex < outcomes.since) return this.#failTooOld(watcher);
    const canScanMemory =
      isInMemory(this.#replica, watcher.scannedIndex + 1) &&
      decidedIndex - watcher.scannedIndex <= MEMORY_ENTRIES_MAX;
    // The next tick serves it, if no new entry does.
    if (!isFilled(watcher) && watcher.scannedIndex < decidedIndex && canScanMemory && !this.#limiter.hasRoom)
      return;
    if (!isFilled(watcher) && canScanMemory && !this.#scanMemory(watcher, Math.min(decidedIndex, lastIndex)))
      return;
    if (isFilled(watcher) || watcher.scannedIndex === lastIndex || this.#isReplyDue(watcher))
      this.#reply(watcher);
    else if (watcher.scannedIndex < decidedIndex) this.#scheduleRead(watcher);
  }

  /**
   * Returns whether to answer a watcher whose reply is not filled. After a crash or a lost connection, the client
   * asks again from the last index that it was told, so that index must stay in the log of every replica.
   */
  #isReplyDue({ isList, after, readIndex, scannedIndex, replyAt, addedAt, appendedBytes }: Watcher): boolean {
    const { now } = this.#host;
    if (isList) return scannedIndex >= readIndex || (scannedIndex > after && now >= addedAt + LIST_READ_MS);
    // A watch may be answered in the middle of the log, and the next request continues there. Such a reply
    // must advance the index, or the client would never make progress.
    if (scannedIndex === after) return now >= replyAt && scannedIndex === this.#machine.decidedIndex;
    if (now >= Math.min(replyAt, addedAt + WATCH_PROGRESS_MS)) return true;
    return isProgressUrgent(this.#leader, after, appendedBytes);
  }

  /**
   * Collects changes from the in-memory entries up to index `last`. Returns false if the watch failed on a
   * damaged row.
   */
  #scanMemory(watcher: Watcher, last: number): boolean {
    while (watcher.scannedIndex < last && watcher.bytes < watcher.bytesMax) {
      const index = watcher.scannedIndex + 1;
      if (!this.#addChanges(watcher, () => this.#effectsAt(index))) return false;
    }
    return true;
  }

  /** Returns the effects of an in-memory entry, decoding them only once for all watchers. */
  #effectsAt(index: number): DecidedEntry {
    const cached = this.#effects.get(index);
    if (cached !== undefined) return cached;
    const effects = toDecidedEntry(
      this.#replica.log.read(index).toEntry(),
      this.#machine.outcomes.get(index),
    );
    this.#effects.set(index, effects);
    return effects;
  }

  /**
   * Adds the changes that an entry made to the watched keys to the watcher's reply. If the stored
   * record of those changes is damaged, fails the watch and returns false.
   */
  #addChanges(watcher: Watcher, decode: () => DecidedEntry): boolean {
    let decided: DecidedEntry;
    try {
      decided = this.#withinModulus(decode(), watcher.modulus);
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error;
      this.#failDamaged(watcher, error.message);
      return false;
    }
    const { index, timestamp } = decided.entry;
    if (watcher.archive === null) {
      const reused = this.#effects.has(index) ? this.#changes : undefined;
      for (const change of changesOf(index, decided.effects, watcher.filter, reused)) {
        watcher.changes.push(change);
        watcher.bytes += pageBytesOfChange(change);
      }
    } else {
      const packed = packArchiveEntry(this.#replica.partition, decided, watcher);
      if (packed !== null) watcher.archive.push(packed);
      watcher.bytes += watcher.isOneEntry ? watcher.bytesMax : (packed?.length ?? 0);
    }
    watcher.scannedIndex = index;
    watcher.scannedTime = timestamp;
    return true;
  }

  /** Removes the changes of the other half from an entry that precedes a split. */
  #withinModulus(decided: DecidedEntry, modulus: number): DecidedEntry {
    const { partition, ownership } = this.#machine;
    if (modulus === 0 || decided.entry.index > endOfModulus(ownership, modulus / 2)) return decided;
    return {
      ...decided,
      effects: decided.effects.filter(({ key }) => ownsKey(partition, modulus, placingKey(key))),
    };
  }

  #reply(watcher: Watcher): void {
    const { changes, archive, scannedIndex: index, readIndex } = watcher;
    this.#remove(watcher);
    this.#limiter.addReplyBytes(watcher.bytes);
    const isSplit = watcher.modulus < this.#machine.ownership.modulus;
    const reply: Changes = { changes, index, more: index < readIndex || isSplit };
    if (watcher.isList) reply.news = this.#news();
    if (archive !== null) {
      this.#leader.archive.onRead(index);
      reply.archive = Buffer.concat(archive);
      reply.time = reply.more ? watcher.scannedTime : watcher.arrivalTime;
      reply.clock = clockAt(watcher.arrivalTime, watcher.handle);
      reply.stamp = this.#stamp(index, watcher.scannedTime, watcher.arrivalTime);
      if (watcher.adds) reply.stamp.hasAdds = true;
    } else {
      // Other watches from where a list has begun may join a poll next.
      this.#leader.watched.onReply(watcher.isList && !reply.more ? watcher.after : index, this.#host.now);
    }
    this.#host.reply(watcher.handle, { result: 'changes', changes: reply });
  }

  #news(): WatchNews {
    const { outcomes, decidedIndex } = this.#machine;
    return {
      node: this.#host.options.nodeId,
      oldestIndex: outcomes.since,
      newestIndex: decidedIndex,
      joinableIndex: joinableIndexOf(this.#replica),
    };
  }

  /** Describes the entry at `index`, which is the last decided one, or was scanned and has the timestamp `scannedTime`. */
  #stamp(index: number, scannedTime: number, arrivalTime: number): LogStamp {
    const { mark } = this.#machine;
    this.#firstStampAt ||= arrivalTime;
    return {
      entryTime: index === mark.index ? mark.logTime : scannedTime,
      leadership: this.#firstStampAt,
      hasRecords: true,
    };
  }

  /** Returns the lowest vote of the parts that may still write, or 0 if there are none. */
  #oldestLock(): number {
    let oldest = 0;
    for (const { index, footprint } of this.#machine.transactions.locks.values())
      if (footprint.writes.length > 0 && (oldest === 0 || index < oldest)) oldest = index;
    return oldest;
  }

  #remove(watcher: Watcher): void {
    if (this.#waiting.delete(watcher)) this.#limiter.waiting.add(watcher.handle.user, -1);
  }

  #refuse(watcher: Watcher, code: 'NOT_LEADER' | 'TOO_OLD', text: string): void {
    this.#remove(watcher);
    this.#replica.refuse(watcher.handle, code, text);
  }

  #failTooOld(watcher: Watcher): void {
    this.#refuse(watcher, 'TOO_OLD', `the log no longer contains entry ${watcher.scannedIndex + 1}`);
  }

  #failDamaged(watcher: Watcher, reason: string): void {
    this.#remove(watcher);
    this.#host.fail(watcher.handle, damagedReadError(this.#replica.partition));
    this.#replica.markDamaged(`a row of the outcomes table is corrupt: ${reason}`);
  }

  // ---------------------------------------------------------------- older entries, read from the WAL

  /** Queues a read of the watcher's next entries from the WAL. */
  #scheduleRead(watcher: Watcher): void {
    watcher.isReading = true;
    this.#limiter.reads.schedule(() => {
      if (!this.#waiting.has(watcher)) return false;
      this.#readWal(watcher);
      return true;
    });
  }

  #readWal(watcher: Watcher): void {
    const { appendEntriesMax, appendBytesTarget } = this.#host.options;
    this.#host.readWal({
      partition: this.#replica.partition,
      from: watcher.scannedIndex + 1,
      countMax: appendEntriesMax,
      bytesMax: appendBytesTarget,
      done: (error, result) => {
        if (!this.#waiting.has(watcher)) return this.#finishRead(watcher);
        if (error !== null || result === undefined) return this.#onReadError(watcher, error);
        if (result.gone) {
          this.#finishRead(watcher);
          return this.#failTooOld(watcher);
        }
        const last = Math.min(this.#machine.decidedIndex, this.#lastIndexOf(watcher.modulus));
        this.#readOutcomes(
          watcher,
          result.entries.filter(({ index }) => index <= last),
        );
      },
    });
  }

  #finishRead(watcher: Watcher): void {
    watcher.isReading = false;
    this.#limiter.reads.finish();
  }

  /**
   * Fails a watch whose read failed. Only EIO means damage. After any other error, such as a revoked view or
   * a lack of file descriptors, the client retries.
   */
  #onReadError(watcher: Watcher, error: DiskError | null): void {
    this.#finishRead(watcher);
    this.#remove(watcher);
    this.#host.fail(watcher.handle, readError(this.#replica.partition, error));
    if (error?.code === 'EIO') this.#replica.onReadError('the data for a watch', error);
  }

  /**
   * Loads the rows of the outcomes table, which record what each entry changed, for entries that were read
   * from the WAL. The rows come from the store, or from memory if the store has not finished writing them.
   * Only one page of rows is read, because a row can be far larger than its entry. Later entries are read again.
   */
  #readOutcomes(watcher: Watcher, entries: readonly WalEntry[]): void {
    const [first, last] = [entries[0], entries[entries.length - 1]];
    if (first === undefined || last === undefined) return this.#onEntriesRead(watcher, [], new Map());
    const rows = new Map<number, Uint8Array>();
    for (const { index } of entries) {
      const row = this.#machine.outcomes.get(index);
      if (row !== null) rows.set(index, row);
    }
    if (first.index > this.#machine.outcomes.evictedIndex) return this.#onEntriesRead(watcher, entries, rows);
    const keyOf = (index: number) => this.#machine.keyOf(TABLE_OUTCOMES, outcomeRow(index));
    const range = { from: keyOf(first.index), to: keyOf(last.index + 1), bytesMax: SCAN_BYTES_MAX };
    this.#host.store({
      kind: 'openView',
      done: (error, view) => {
        if (error !== null || view === undefined) return this.#onReadError(watcher, error);
        const done = (failure: DiskError | null, page?: Page): void => {
          this.#host.store({ kind: 'closeView', view });
          if (failure !== null || page === undefined) this.#onReadError(watcher, failure);
          else this.#onOutcomesRead(watcher, entries, rows, page);
        };
        this.#host.store({ kind: 'readView', view, ...range, done });
      },
    });
  }

  #onOutcomesRead(
    watcher: Watcher,
    entries: readonly WalEntry[],
    rows: Map<number, Uint8Array>,
    page: Page,
  ): void {
    let stored: [number, Uint8Array][];
    try {
      stored = page.rows.map(decodeOutcomeRow);
    } catch (failure) {
      if (!(failure instanceof DamagedRowError)) throw failure;
      return this.#onReadError(watcher, new DiskError('EIO', failure.message));
    }
    for (const [index, row] of stored) rows.set(index, row);
    const [lastIndex] = stored.at(-1) ?? [0];
    this.#onEntriesRead(
      watcher,
      page.more ? entries.filter(({ index }) => index <= lastIndex) : entries,
      rows,
    );
  }

  #onEntriesRead(
    watcher: Watcher,
    entries: readonly WalEntry[],
    rows: ReadonlyMap<number, Uint8Array>,
  ): void {
    this.#finishRead(watcher);
    if (!this.#waiting.has(watcher)) return;
    // A checkpoint may have deleted the stored changes of these entries, together with the start of the log,
    // before they were read.
    if (watcher.scannedIndex < this.#machine.outcomes.since) return this.#failTooOld(watcher);
    for (const { index, payload } of entries) {
      if (watcher.bytes >= watcher.bytesMax) break;
      if (!this.#addChanges(watcher, () => toDecidedEntry(decodeEntry(payload), rows.get(index) ?? null)))
        return;
    }
    this.#serve(watcher);
  }
}

/**
 * Decodes a row of the outcomes table into a log index and the encoded changes of that entry. Throws
 * `DamagedRowError`.
 */
function decodeOutcomeRow({ key, value }: StoreRow): [number, Uint8Array] {
  const row = Buffer.from(rowKey(key));
  return [Number(row.readBigUInt64BE(0)), stripRowChecksum(row, value)];
}
