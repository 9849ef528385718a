/**
 * What clears away sub-counters that nobody will ever ask for again: their home was to be salted and is not, or was unsalted by a leader that could
 * not tell so any more. The leader of the partition that has them goes over their rows, and asks the leaders of the homes.
 * INVARIANT: a sub-counter is cleared away only if a confirmed leader of its home has said that its set is neither in the log there nor about to
 * be: a set is appended by the leadership that has made it alone, so it never will be.
 */

import { keyAfter } from '../../../common/bytes.ts';
import { partitionOf } from '../../../common/hash.ts';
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
  splitUserKey,
  storeRange,
  TABLE_VALUES,
} from '../state/index.ts';
import type { CounterRequests } from './counter-requests.ts';

/** Rows are gone over when a leadership begins and, as long as there are any, each after so long, ms. */
const SWEEP_INTERVAL_MS = 300_000;
/** A store that does not answer is asked again after this, ms. */
const RETRY_MS = 5_000;
/** Of rows that are asked for at a time: their homes may have no leader for long. */
const PAGE_BYTES = 4 * 1024;

/** The sweeps of one leadership. */
export class SubCounterSweeper {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #requests: CounterRequests;
  /** Not before this time, ms. */
  #nextAt = 0;
  #isReading = false;
  /** Where the next page begins; null: at the first row. */
  #cursor: Uint8Array | null = null;
  /** Rows have come since the view was opened that is read. */
  #hasNewRows = false;
  /** Questions of this page that are not answered yet. */
  #pendingCount = 0;

  constructor(replica: Replica, leader: Leader, requests: CounterRequests) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
    this.#requests = requests;
  }

  /** An entry was decided. */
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
        // One that was told of its end goes by itself.
        if (decodeValue(row, value).expiresAt === 0) this.#queryHome(parseSubCounterKey(row));
      }
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error;
      this.#replica.markDamaged(`a sub-counter: ${error.message}`);
    }
  }

  #queryHome({ counter, isOpen, key }: SubCounterKey): void {
    const salted = Buffer.from(key);
    const home = partitionOf(splitUserKey(salted).key, this.#host.partitionCount);
    this.#pendingCount++;
    this.#requests.send('COUNTER_ASK', salted, counter, home, ({ closed: isUnused }) => {
      this.#pendingCount--;
      if (!isUnused || !this.#leader.mayAppend) return;
      if (isOpen) this.#leader.append({ kind: 'sub', action: 'close', salted, counter });
      this.#leader.append({ kind: 'sub', action: 'forget', salted, counter });
    });
  }
}
