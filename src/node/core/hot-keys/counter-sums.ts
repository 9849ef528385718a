/**
 * What a salted counter has come to: the sum of its sub-counters, which their leaders tell in rounds, as linearizable reads, and of the home's
 * own part, which is read last, while the set is still the same. A read comes here when it may be answered from the home's present state: a
 * quorum has confirmed this leader since it was called, if it is to be linearizable. What another leader has done since is newer than its call.
 * If all increments add the same, a sum is linearizable: it is between what the counter was at the call and what it is when the last part was
 * read, so at some moment in between the counter was just that. With other deltas it may never have been that: only weaker reads are told it.
 * INVARIANT: a read joins only a round that begins after it came; a sum is of one set.
 */

import { toLatin1 } from '../../../common/bytes.ts';
import { isInt64 } from '../../../common/text.ts';
import type { Value } from '../../../wire/protocol/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import type { Leader, Replica } from '../replication/index.ts';
import {
  answerOf,
  counterOf,
  countOf,
  failedRead,
  type Machine,
  type StoredValue,
  type SubSet,
} from '../state/index.ts';
import type { CounterAnswer, CounterOrders, PendingOrder } from './counter-orders.ts';

/** A read of a sum waits for so long at the most, ms, until a partition has failed over; then it asks again: its place is for others. */
const WAIT_MS = 5_000;
/** Reads of sums that may wait, of all counters of a partition. */
const READERS_MAX = 1_024;

/** Is told a sum; null: the counter is not salted any more, or anew, and is to be read again. */
export type SumDone = (sum: Value | null) => void;

interface Waiting {
  readonly handle: RequestHandle;
  readonly done: SumDone;
  /** Until then it waits. */
  readonly until: number;
}

interface Round {
  readonly set: SubSet;
  readers: Waiting[];
  readonly pendingOrders: PendingOrder[];
  sum: bigint;
  missing: number;
}

interface Summed {
  readonly key: Uint8Array;
  /** They came while a round was under way. */
  waiting: Waiting[];
  round: Round | null;
}

/** The sums of one leadership. */
export class CounterSums {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #orders: CounterOrders;
  readonly #foundClosed: (key: Uint8Array, set: SubSet) => void;
  /** By user key (latin1). */
  readonly #summed = new Map<string, Summed>();
  /** Those that wait. */
  #readers = 0;

  /** `foundClosed` is told of sets of which a sub-counter is closed. */
  constructor(
    replica: Replica,
    leader: Leader,
    orders: CounterOrders,
    foundClosed: (key: Uint8Array, set: SubSet) => void,
  ) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
    this.#orders = orders;
    this.#foundClosed = foundClosed;
  }

  /** Takes a read of a counter that has these sub-counters. `weak`: it need not be linearizable. */
  add(handle: RequestHandle, key: Uint8Array, set: SubSet, weak: boolean, done: SumDone): void {
    if (!weak && set.counter.delta === 0n) {
      const message =
        'the sub-counters of this key take increments of any size, so that no sum of them is linearizable: read it at `session`, or unsalt it';
      return this.#replica.refuse(handle, 'COUNTER_SALTED', message);
    }
    if (this.#readers >= READERS_MAX)
      return this.#replica.refuse(
        handle,
        'OVERLOADED',
        'too many reads of salted counters wait for their sums',
        50,
      );
    const summed = this.#of(key);
    this.#readers++;
    const { now } = this.#host;
    summed.waiting.push({ handle, done, until: Math.min(handle.deadline, now + WAIT_MS) });
    this.#begin(summed);
  }

  /** Asks all sub-counters of a key once, so that one that is closed is found. */
  look(key: Uint8Array): void {
    this.#begin(this.#of(key), true);
  }

  #of(key: Uint8Array): Summed {
    const name = toLatin1(key);
    const known = this.#summed.get(name);
    if (known !== undefined) return known;
    const summed: Summed = { key: Buffer.from(key), waiting: [], round: null };
    this.#summed.set(name, summed);
    return summed;
  }

  #begin(summed: Summed, always = false): void {
    if (summed.round !== null || (summed.waiting.length === 0 && !always)) return;
    const readers = summed.waiting;
    summed.waiting = [];
    const set = this.#machine.salts.subSetOf(summed.key);
    if (set === null) {
      this.#readers -= readers.length;
      for (const { done } of readers) done(null);
      return;
    }
    const round: Round = { set, readers, pendingOrders: [], sum: 0n, missing: set.partitions.length };
    summed.round = round;
    for (const partition of set.partitions) {
      const told = ({ closed, value }: CounterAnswer): void => {
        round.sum += value;
        round.missing--;
        if (closed) this.#foundClosed(summed.key, set);
        if (round.missing === 0) this.#readHome(summed, round);
      };
      round.pendingOrders.push(this.#orders.order('COUNTER_LOOK', summed.key, set.counter, partition, told));
    }
  }

  /** The home's own part is read last. */
  #readHome(summed: Summed, round: Round): void {
    const isWanted = (): boolean => this.#leader.isCurrent;
    this.#machine.read(summed.key, isWanted, (error, stored, index) => {
      if (summed.round !== round) return;
      summed.round = null;
      this.#readers -= round.readers.length;
      for (const reader of round.readers) {
        if (error === null) this.#tell(reader, summed.key, round, stored, index);
        else this.#host.fail(reader.handle, failedRead(this.#replica.partition, error));
      }
      this.#begin(summed);
    });
  }

  #tell(
    { handle, done }: Waiting,
    key: Uint8Array,
    { set, sum }: Round,
    stored: StoredValue | null,
    index: number,
  ): void {
    const { salts, partition } = this.#machine;
    // What was read belongs to this set only if that is in effect still.
    if (salts.subSetOf(key)?.counter.id !== set.counter.id) return done(null);
    const total = sum + countOf(stored);
    if (stored === null || !isInt64(total)) {
      const message = 'the sum of the sub-counters does not fit into 64 bits';
      return this.#replica.refuse(handle, 'COUNTER_OVERFLOW', message);
    }
    // It is of no single write.
    done(answerOf({ ...stored, ...counterOf(total), version: 0, epoch: 0 }, partition, index));
  }

  /** Ends what is past its deadline. */
  tick(): void {
    if (this.#summed.size === 0) return;
    for (const [name, summed] of this.#summed) {
      const { round } = summed;
      summed.waiting = summed.waiting.filter((waiting) => this.#isWanted(waiting, null));
      if (round !== null) {
        const wanted = round.readers.filter((waiting) => this.#isWanted(waiting, round));
        const isGivenUp = wanted.length === 0 && round.readers.length > 0;
        round.readers = wanted;
        if (isGivenUp) this.#giveUp(summed, round);
      }
      this.#begin(summed);
      if (summed.round === null && summed.waiting.length === 0) this.#summed.delete(name);
    }
  }

  #giveUp(summed: Summed, round: Round): void {
    for (const pending of round.pendingOrders) this.#orders.callOff(pending);
    summed.round = null;
  }

  /** Whether somebody still waits; tells who has waited for too long. */
  #isWanted({ handle, until }: Waiting, round: Round | null): boolean {
    const { now } = this.#host;
    if (this.#host.isOpen(handle) && until > now) return true;
    this.#readers--;
    if (!this.#host.isOpen(handle)) return false;
    const where = round === null ? '' : ` of partitions ${round.set.partitions.join(', ')}`;
    const message = `the leaders${where}, which have sub-counters of the key, have not all told them in time`;
    if (handle.deadline <= now) this.#replica.refuse(handle, 'DEADLINE_EXCEEDED', message);
    else this.#replica.refuse(handle, 'UNAVAILABLE', message, 250);
    return false;
  }

  /** The leadership ends: nothing that waits may be answered. */
  end(): void {
    for (const { waiting, round } of this.#summed.values())
      for (const { handle } of [...waiting, ...(round?.readers ?? [])])
        this.#replica.refuse(handle, 'NOT_LEADER', 'deposed');
    this.#summed.clear();
    this.#readers = 0;
  }
}
