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
  readSubRow,
  rowKey,
  SUB_ROWS,
  type SubRow,
  splitUserKey,
  storeRange,
  TABLE_VALUES,
} from '../state/index.ts';
import type { CounterOrders } from './counter-orders.ts';

/** Rows are gone over when a leadership begins and, as long as there are any, each after so long, ms. */
const SWEEP_MS = 300_000;
/** A store that does not answer is asked again after this, ms. */
const AGAIN_MS = 5_000;
/** Of rows that are asked for at a time: their homes may have no leader for long. */
const PAGE_BYTES = 4 * 1024;

/** The sweeps of one leadership. */
export class SubSweep {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #orders: CounterOrders;
  /** Not before this time, ms. */
  #nextAt = 0;
  #isReading = false;
  /** Where the next page begins; null: at the first row. */
  #from: Uint8Array | null = null;
  /** Rows have come since the view was opened that is read. */
  #hasNew = false;
  /** Questions of this page that are not answered yet. */
  #open = 0;

  constructor(replica: Replica, leader: Leader, orders: CounterOrders) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
    this.#orders = orders;
  }

  /** An entry was decided. */
  decided({ command }: Entry): void {
    if (command.kind !== 'sub') return;
    this.#hasNew = true;
    this.#nextAt = Math.min(this.#nextAt, this.#host.now + SWEEP_MS);
  }

  tick(): void {
    if (!this.#leader.serving || !this.#leader.mayAppend || this.#host.overloaded) return;
    if (this.#host.now >= this.#nextAt && !this.#isReading && this.#open === 0) this.#read();
  }

  #read(): void {
    const from = this.#from ?? this.#machine.keyOf(TABLE_VALUES, SUB_ROWS);
    const { to } = storeRange(this.#replica.partition, this.#machine.generation, TABLE_VALUES);
    this.#isReading = true;
    this.#hasNew = false;
    this.#nextAt = this.#host.now + AGAIN_MS;
    this.#replica.readPage({ from, to, bytesMax: PAGE_BYTES }, (error, page) => {
      this.#isReading = false;
      if (!this.#leader.isCurrent) return;
      if (error !== null) return this.#replica.readFailed('sub-counters', error);
      if (page !== undefined) this.#take(page);
    });
  }

  #take({ rows, more }: Page): void {
    const last = rows[rows.length - 1];
    const isAll = !more || last === undefined;
    const isEmpty = rows.length === 0 && this.#from === null && !this.#hasNew;
    this.#from = isAll ? null : keyAfter(last.key);
    if (isEmpty) this.#nextAt = Number.POSITIVE_INFINITY;
    else this.#nextAt = isAll ? this.#host.now + SWEEP_MS : this.#host.now;
    try {
      for (const { key, value } of rows) {
        const row = rowKey(key);
        // One that was told of its end goes by itself.
        if (decodeValue(row, value).expiresAt === 0) this.#ask(readSubRow(row));
      }
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error;
      this.#replica.markDamaged(`a sub-counter: ${error.message}`);
    }
  }

  #ask({ counter, isOpen, key }: SubRow): void {
    const salted = Buffer.from(key);
    const home = partitionOf(splitUserKey(salted).key, this.#host.partitionCount);
    this.#open++;
    this.#orders.order('COUNTER_ASK', salted, counter, home, ({ closed: isUnused }) => {
      this.#open--;
      if (!isUnused || !this.#leader.mayAppend) return;
      if (isOpen) this.#leader.append({ kind: 'sub', action: 'close', salted, counter });
      this.#leader.append({ kind: 'sub', action: 'forget', salted, counter });
    });
  }
}
