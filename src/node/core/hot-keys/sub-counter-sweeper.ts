/**
 * Removes orphaned sub-counters. They are left behind when salting a counter was aborted, or when the leader
 * that unsalted it could no longer notify their partitions. The leader of the partition that stores the
 * sub-counters scans their rows, and asks the leader of each counter's own (home) partition whether they are
 * still in use. The rows that a child has inherited in a split are orphans too, because no set lists the child.
 * INVARIANT: a sub-counter is removed only after a quorum-confirmed leader of its home partition has replied
 * that the `salt` entry that would list the sub-counter is neither in the log nor about to be appended. Only
 * the leader that created the sub-counter appends that entry, and only in the same epoch, so the entry can
 * never appear later.
 */

import { keyAfter, ownCopy } from '../../../common/bytes/bytes.ts';
import type { Page } from '../../store/index.ts';
import type { Host } from '../host/index.ts';
import type { Leader, Replica } from '../replication/index.ts';
import {
  DamagedRowError,
  decodeValue,
  type Entry,
  type Machine,
  parseSubCounterKey,
  rowKey,
  SUB_COUNTER_PREFIX,
  type SubCounterKey,
  storeRange,
  TABLE_VALUES,
} from '../state/index.ts';
import type { CounterRequests } from './counter-requests.ts';

/**
 * Interval between scans of the sub-counter rows for orphans. The first scan runs when a replica becomes the
 * leader, and scans repeat as long as such rows exist.
 */
const SWEEP_INTERVAL_MS = 300_000;
/** A store read that returns no page is retried after this time. */
const RETRY_MS = 5_000;
/**
 * Size of one page of sub-counter rows. It is small because each row causes a request to the partition of its
 * salted counter, which may be leaderless for a long time.
 */
const PAGE_BYTES = 4 * 1024;

/**
 * Scans the sub-counter rows of a partition on its leader, and removes those that no salted counter uses any
 * more.
 */
export class SubCounterSweeper {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #requests: CounterRequests;
  /**
   * Earliest time for reading the next page of sub-counter rows, in ms. Infinity if the partition has no
   * sub-counters.
   */
  #nextAt = 0;
  #isReading = false;
  /** Store key at which the next page of sub-counter rows begins. Null to start at the first row. */
  #cursor: Uint8Array | null = null;
  /**
   * True if an entry that changes a sub-counter was decided since the current read of sub-counter rows
   * started.
   */
  #hasNewRows = false;
  /**
   * Number of sub-counters on the current page for which the leader of their counter's partition has not yet
   * answered whether they are in use.
   */
  #pendingCount = 0;

  constructor(replica: Replica, leader: Leader, requests: CounterRequests) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
    this.#requests = requests;
  }

  /** Schedules a scan for orphaned sub-counters when an entry that changes a sub-counter is decided. */
  onDecided({ command }: Entry): void {
    if (command.kind !== 'sub') return;
    this.#hasNewRows = true;
    this.#nextAt = Math.min(this.#nextAt, this.#host.now + SWEEP_INTERVAL_MS);
  }

  tick(): void {
    if (!this.#leader.serving || !this.#leader.mayAppend || this.#host.overloaded) return;
    if (this.#host.now >= this.#nextAt && !this.#isReading && this.#pendingCount === 0) this.#read();
  }

  #read(): void {
    const from = this.#cursor ?? this.#machine.keyOf(TABLE_VALUES, SUB_COUNTER_PREFIX);
    const { to } = storeRange(this.#replica.partition, this.#machine.generation, TABLE_VALUES);
    this.#isReading = true;
    this.#hasNewRows = false;
    this.#nextAt = this.#host.now + RETRY_MS;
    this.#replica.readPage({ from, to, bytesMax: PAGE_BYTES }, (error, page) => {
      this.#isReading = false;
      if (!this.#leader.isCurrent) return;
      if (error !== null) return this.#replica.onReadError('sub-counters', error);
      if (page !== undefined) this.#processPage(page);
    });
  }

  #processPage({ rows, more }: Page): void {
    const last = rows[rows.length - 1];
    const isLastPage = !more || last === undefined;
    const isEmpty = rows.length === 0 && this.#cursor === null && !this.#hasNewRows;
    this.#cursor = isLastPage ? null : keyAfter(last.key);
    if (isEmpty) this.#nextAt = Number.POSITIVE_INFINITY;
    else this.#nextAt = isLastPage ? this.#host.now + SWEEP_INTERVAL_MS : this.#host.now;
    try {
      for (const { key, value } of rows) {
        const row = rowKey(key);
        // Skip a sub-counter that has an expiry time. A `forget` entry has already scheduled its removal,
        // which ordinary key expiry carries out.
        if (decodeValue(row, value).expiresAt === 0) this.#queryHome(parseSubCounterKey(row));
      }
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error;
      this.#replica.markDamaged(`the row of a sub-counter is corrupt: ${error.message}`);
    }
  }

  #queryHome({ counter, isOpen, key }: SubCounterKey): void {
    const salted = ownCopy(key);
    this.#pendingCount++;
    this.#requests.send('COUNTER_ASK', salted, counter, 'home', ({ closed: isUnused }) => {
      this.#pendingCount--;
      if (!isUnused || !this.#leader.mayAppend) return;
      if (isOpen) this.#leader.append({ kind: 'sub', action: 'close', salted, counter });
      this.#leader.append({ kind: 'sub', action: 'forget', salted, counter });
    });
  }
}
