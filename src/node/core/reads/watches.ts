/**
 * Those who watch one partition at its leader: each asks what has been written behind an index, and is answered once there is something, or its
 * patience is over. What is at the end of the log is told from memory when it is decided; what is further back is read from the WAL, with
 * its outcomes from the store. Nobody is remembered: the next question names the index that the last answer ended at.
 * INVARIANT: what is told is decided, in the log's order, and without gaps up to `index` of the answer; an entry is told whole or not at all.
 * INVARIANT: an answer ends further on than its question began, unless the log ends there.
 * INVARIANT: those who wait are bounded over the node, and those who read the WAL (watch-load.ts); more are answered early, or wait for their turn.
 */

import { keyAfter } from '../../../common/bytes.ts';
import { DiskError } from '../../../common/disk/disk.ts';
import { SCAN_BYTES_MAX, WATCH_WAIT_MS_MAX } from '../../../common/limits.ts';
import type { Change, Request } from '../../../wire/protocol/index.ts';
import type { StoreRow, StoreView } from '../../store/index.ts';
import type { WalEntry } from '../../wal/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import type { Leader, Replica } from '../replication/index.ts';
import {
  DamagedRowError,
  damagedRead,
  decodeEntry,
  effectsOf,
  entryOf,
  failedRead,
  type KeyEffect,
  type LogItem,
  type Machine,
  openRow,
  outcomeRow,
  rowKey,
  TABLE_OUTCOMES,
} from '../state/index.ts';
import { changesOf, type Wanted } from './changes.ts';
import { rangeOf } from './key-range.ts';
import { pageBytes } from './scans.ts';
import type { WatchLoad } from './watch-load.ts';

/** Entries that are looked at from memory in one go; more are read from the WAL, which lets others have their turn. */
const ENTRIES_AT_ONCE = 1_024;
/** An answer leaves this long before the time of the request is over, ms. */
const LAST_WORDS_MS = 50;

interface Watcher extends Wanted {
  readonly handle: RequestHandle;
  readonly bytesMax: number;
  /** When it is answered without news, on the core's clock, ms. */
  readonly until: number;
  readonly after: number;
  /** What was decided when it was asked: an answer that ends there or further on has told everything that was acknowledged before. */
  readonly readIndex: number;
  /** Everything up to this entry has been looked at. */
  at: number;
  readonly changes: Change[];
  bytes: number;
  /** It reads the WAL, or waits for its turn to. */
  reading: boolean;
}

/** The watchers of one leadership. */
export class Watches {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #load: WatchLoad;
  readonly #waiting = new Set<Watcher>();
  /** What entries have done, while all who wait are told of them. */
  readonly #effects = new Map<number, readonly KeyEffect[]>();

  constructor(replica: Replica, leader: Leader, load: WatchLoad) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
    this.#load = load;
  }

  get isIdle(): boolean {
    return this.#waiting.size === 0;
  }

  /** Takes a watch whose read point is decided: it is answered now, or later. */
  take(handle: RequestHandle, { watch, keyspace }: Request): void {
    const { after, now, keysOnly, bytesMax, waitMs } = watch!;
    const decided = this.#machine.decidedIndex;
    if (now) return this.#host.reply(handle, { result: 'changes', changes: { changes: [], index: decided } });
    if (after > decided)
      return this.#replica.refuse(handle, 'INVALID_ARGUMENT', `the log ends at ${decided}, before ${after}`);
    const patience = this.#load.hasRoom ? Math.min(waitMs, WATCH_WAIT_MS_MAX) : 0;
    const watcher: Watcher = {
      handle,
      range: rangeOf(keyspace, watch!),
      keysOnly,
      bytesMax: pageBytes(bytesMax),
      until: Math.min(this.#host.now + patience, handle.deadline - LAST_WORDS_MS),
      after,
      readIndex: decided,
      at: after,
      changes: [],
      bytes: 0,
      reading: false,
    };
    this.#waiting.add(watcher);
    this.#replica.hasReads = true;
    this.#load.waiting++;
    this.#serve(watcher);
  }

  /** Tells what has been decided. */
  serve(): void {
    for (const watcher of this.#waiting) if (!watcher.reading) this.#serve(watcher);
    this.#effects.clear();
  }

  /** Ends those whose patience is over, and those who have gone. */
  tick(): void {
    if (this.isIdle && this.#effects.size === 0) return;
    // Nobody else could lead while they wait, and the process could not end.
    if (this.#leader.isPaused) this.end();
    else this.serve();
  }

  /** Nothing is told any more. */
  end(): void {
    for (const { handle } of this.#waiting) this.#replica.refuse(handle, 'NOT_LEADER', 'the leadership ends');
    this.#load.waiting -= this.#waiting.size;
    this.#waiting.clear();
  }

  #serve(watcher: Watcher): void {
    if (!this.#host.isOpen(watcher.handle)) return this.#leave(watcher);
    const { decidedIndex, outcomes } = this.#machine;
    if (watcher.at < outcomes.since) return this.#tooOld(watcher);
    const inMemory = Math.max(this.#replica.log.firstInMemory, outcomes.forgotten + 1);
    const isNear = watcher.at + 1 >= inMemory && decidedIndex - watcher.at <= ENTRIES_AT_ONCE;
    if (watcher.changes.length === 0 && isNear && !this.#look(watcher, decidedIndex)) return;
    // Also in the middle of the log: the next question goes on there. It must not begin where this one did, or it would never get further.
    const hasMoved = watcher.at > watcher.after || watcher.at === decidedIndex;
    if (watcher.changes.length > 0 || (this.#host.now >= watcher.until && hasMoved)) this.#answer(watcher);
    else if (watcher.at < decidedIndex) this.#readOn(watcher);
  }

  /** Looks at entries in memory up to `last`; false: it has ended with that. */
  #look(watcher: Watcher, last: number): boolean {
    const { log } = this.#replica;
    while (watcher.at < last && watcher.bytes < watcher.bytesMax) {
      const item = log.at(watcher.at + 1)!;
      if (!this.#add(watcher, item.index, () => this.#effectsAt(item))) return false;
    }
    return true;
  }

  /** What an entry in memory has done, looked up once for all who are told of it. */
  #effectsAt(item: LogItem): readonly KeyEffect[] {
    const known = this.#effects.get(item.index);
    if (known !== undefined) return known;
    const effects = effectsOf(entryOf(item), this.#machine.outcomes.of(item.index));
    // The encoded form is the smaller one.
    item.entry = null;
    this.#effects.set(item.index, effects);
    return effects;
  }

  /** Adds what an entry has changed of what is watched; false: it cannot be told, and the watch has ended. */
  #add(watcher: Watcher, index: number, effects: () => readonly KeyEffect[]): boolean {
    try {
      for (const change of changesOf(index, effects(), watcher)) {
        watcher.changes.push(change);
        watcher.bytes += change.key.byteLength + change.value.byteLength + 64;
      }
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error;
      this.#damaged(watcher, error.message);
      return false;
    }
    watcher.at = index;
    return true;
  }

  #answer(watcher: Watcher): void {
    const { changes, at: index, readIndex } = watcher;
    this.#leave(watcher);
    const told = { changes, index, more: index < readIndex };
    this.#host.reply(watcher.handle, { result: 'changes', changes: told });
  }

  #leave(watcher: Watcher): void {
    if (this.#waiting.delete(watcher)) this.#load.waiting--;
  }

  #tooOld(watcher: Watcher): void {
    this.#leave(watcher);
    const text = `the log does not reach back to entry ${watcher.at + 1} any more`;
    this.#replica.refuse(watcher.handle, 'TOO_OLD', text);
  }

  #damaged(watcher: Watcher, reason: string): void {
    this.#leave(watcher);
    this.#host.fail(watcher.handle, damagedRead(this.#replica.partition));
    this.#replica.markDamaged(`an outcome: ${reason}`);
  }

  // ---------------------------------------------------------------- further back

  /** Reads the next entries from the WAL, when it is its turn. */
  #readOn(watcher: Watcher): void {
    watcher.reading = true;
    this.#load.turn(() => {
      if (!this.#waiting.has(watcher)) return false;
      this.#read(watcher);
      return true;
    });
  }

  #read(watcher: Watcher): void {
    const { appendEntriesMax, appendBytesTarget } = this.#host.options;
    this.#host.readWal({
      partition: this.#replica.partition,
      from: watcher.at + 1,
      countMax: appendEntriesMax,
      bytesMax: appendBytesTarget,
      done: (error, result) => {
        if (!this.#waiting.has(watcher)) return this.#hasRead(watcher);
        if (error !== null || result === undefined) return this.#readFailed(watcher, error);
        if (result.gone) {
          this.#hasRead(watcher);
          return this.#tooOld(watcher);
        }
        const { decidedIndex } = this.#machine;
        this.#readOutcomes(
          watcher,
          result.entries.filter(({ index }) => index <= decidedIndex),
        );
      },
    });
  }

  #hasRead(watcher: Watcher): void {
    watcher.reading = false;
    this.#load.done();
  }

  #readFailed(watcher: Watcher, error: DiskError | null): void {
    this.#hasRead(watcher);
    this.#leave(watcher);
    this.#host.fail(watcher.handle, failedRead(this.#replica.partition, error));
    if (error !== null) this.#replica.readFailed('what is watched', error);
  }

  /** Reads the outcomes of entries from the WAL: from the store, and what that has not finished from memory. */
  #readOutcomes(watcher: Watcher, entries: readonly WalEntry[]): void {
    const [first, last] = [entries[0], entries[entries.length - 1]];
    if (first === undefined || last === undefined) return this.#took(watcher, [], new Map());
    const rows = new Map<number, Uint8Array>();
    for (const { index } of entries) {
      const row = this.#machine.outcomes.of(index);
      if (row !== null) rows.set(index, row);
    }
    if (first.index > this.#machine.outcomes.forgotten) return this.#took(watcher, entries, rows);
    const keyOf = (index: number) => this.#machine.keyOf(TABLE_OUTCOMES, outcomeRow(index));
    const to = keyOf(last.index + 1);
    this.#host.store({
      kind: 'openView',
      done: (error, view) => {
        if (error !== null || view === undefined) return this.#readFailed(watcher, error);
        this.#readRows({ view, from: keyOf(first.index), to }, rows, (failure) => {
          this.#host.store({ kind: 'closeView', view });
          if (failure !== null) this.#readFailed(watcher, failure);
          else this.#took(watcher, entries, rows);
        });
      },
    });
  }

  #readRows(
    range: { readonly view: StoreView; readonly from: Uint8Array; readonly to: Uint8Array },
    into: Map<number, Uint8Array>,
    done: (error: DiskError | null) => void,
  ): void {
    this.#host.store({
      kind: 'readView',
      ...range,
      bytesMax: SCAN_BYTES_MAX,
      done: (error, page) => {
        if (error !== null || page === undefined)
          return done(error ?? new DiskError('EOTHER', 'nothing was read'));
        const last = page.rows[page.rows.length - 1];
        try {
          for (const row of page.rows) into.set(...opened(row));
        } catch (failure) {
          if (!(failure instanceof DamagedRowError)) throw failure;
          return done(new DiskError('EIO', failure.message));
        }
        if (!page.more || last === undefined) return done(null);
        this.#readRows({ ...range, from: keyAfter(last.key) }, into, done);
      },
    });
  }

  #took(watcher: Watcher, entries: readonly WalEntry[], rows: ReadonlyMap<number, Uint8Array>): void {
    this.#hasRead(watcher);
    if (!this.#waiting.has(watcher)) return;
    // Their outcomes may have gone with the head of the log before they were read.
    if (watcher.at < this.#machine.outcomes.since) return this.#tooOld(watcher);
    for (const { index, payload } of entries) {
      if (watcher.bytes >= watcher.bytesMax) break;
      if (!this.#add(watcher, index, () => effectsOf(decodeEntry(payload), rows.get(index) ?? null))) return;
    }
    this.#serve(watcher);
  }
}

/** Index and outcome of a row of the store. Throws `DamagedRowError`. */
function opened({ key, value }: StoreRow): [number, Uint8Array] {
  const row = Buffer.from(rowKey(key));
  return [Number(row.readBigUInt64BE(0)), openRow(row, value)];
}
