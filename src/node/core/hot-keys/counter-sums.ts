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
  buildGetReply,
  encodeCounter,
  type Machine,
  readCounter,
  readError,
  type StoredValue,
  type SubCounterSet,
} from '../state/index.ts';
import type { CounterRequests, CounterResult, PendingCounterRequest } from './counter-requests.ts';

/** A read of a sum waits for so long at the most, ms, until a partition has failed over; then it asks again: its place is for others. */
const WAIT_MS_MAX = 5_000;
/** Reads of sums that may wait, of all counters of a partition. */
const READERS_MAX = 1_024;

/** Is told a sum; null: the counter is not salted any more, or anew, and is to be read again. */
export type SumCallback = (sum: Value | null) => void;

interface Reader {
  readonly handle: RequestHandle;
  readonly done: SumCallback;
  /** Until then it waits. */
  readonly deadline: number;
}

interface Round {
  readonly set: SubCounterSet;
  readers: Reader[];
  readonly pendingRequests: PendingCounterRequest[];
  sum: bigint;
  missing: number;
}

interface SumState {
  readonly key: Uint8Array;
  /** They came while a round was under way. */
  waiting: Reader[];
  round: Round | null;
}

/** The sums of one leadership. */
export class CounterSums {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #requests: CounterRequests;
  readonly #onClosedFound: (key: Uint8Array, set: SubCounterSet) => void;
  /** By user key (latin1). */
  readonly #states = new Map<string, SumState>();
  /** Those that wait. */
  #readerCount = 0;

  /** `foundClosed` is told of sets of which a sub-counter is closed. */
  constructor(
    replica: Replica,
    leader: Leader,
    requests: CounterRequests,
    onClosedFound: (key: Uint8Array, set: SubCounterSet) => void,
  ) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
    this.#requests = requests;
    this.#onClosedFound = onClosedFound;
  }

  /** Takes a read of a counter that has these sub-counters. `weak`: it need not be linearizable. */
  add(handle: RequestHandle, key: Uint8Array, set: SubCounterSet, weak: boolean, done: SumCallback): void {
    if (!weak && set.counter.delta === 0n) {
      const message =
        'the sub-counters of this key accept increments of any size, so their sum is not linearizable: ' +
        'read the key at `session`, or unsalt it';
      return this.#replica.refuse(handle, 'COUNTER_SALTED', message);
    }
    if (this.#readerCount >= READERS_MAX)
      return this.#replica.refuse(
        handle,
        'OVERLOADED',
        'too many reads of salted counters are pending; retry later',
        50,
      );
    const state = this.#getOrCreate(key);
    this.#readerCount++;
    const { now } = this.#host;
    state.waiting.push({ handle, done, deadline: Math.min(handle.deadline, now + WAIT_MS_MAX) });
    this.#startRound(state);
  }

  /** Asks all sub-counters of a key once, so that one that is closed is found. */
  poll(key: Uint8Array): void {
    this.#startRound(this.#getOrCreate(key), true);
  }

  #getOrCreate(key: Uint8Array): SumState {
    const name = toLatin1(key);
    const known = this.#states.get(name);
    if (known !== undefined) return known;
    const state: SumState = { key: Buffer.from(key), waiting: [], round: null };
    this.#states.set(name, state);
    return state;
  }

  #startRound(state: SumState, force = false): void {
    if (state.round !== null || (state.waiting.length === 0 && !force)) return;
    const readers = state.waiting;
    state.waiting = [];
    const set = this.#machine.salts.subCounterSetOf(state.key);
    if (set === null) {
      this.#readerCount -= readers.length;
      for (const { done } of readers) done(null);
      return;
    }
    const round: Round = { set, readers, pendingRequests: [], sum: 0n, missing: set.partitions.length };
    state.round = round;
    for (const partition of set.partitions) {
      const onResult = ({ closed, value }: CounterResult): void => {
        round.sum += value;
        round.missing--;
        if (closed) this.#onClosedFound(state.key, set);
        if (round.missing === 0) this.#readHome(state, round);
      };
      round.pendingRequests.push(
        this.#requests.send('COUNTER_LOOK', state.key, set.counter, partition, onResult),
      );
    }
  }

  /** The home's own part is read last. */
  #readHome(state: SumState, round: Round): void {
    const isWanted = (): boolean => this.#leader.isCurrent;
    this.#machine.read(state.key, isWanted, (error, stored, index) => {
      if (state.round !== round) return;
      state.round = null;
      this.#readerCount -= round.readers.length;
      for (const reader of round.readers) {
        if (error === null) this.#completeRead(reader, state.key, round, stored, index);
        else this.#host.fail(reader.handle, readError(this.#replica.partition, error));
      }
      this.#startRound(state);
    });
  }

  #completeRead(
    { handle, done }: Reader,
    key: Uint8Array,
    { set, sum }: Round,
    stored: StoredValue | null,
    index: number,
  ): void {
    const { salts, partition } = this.#machine;
    // What was read belongs to this set only if that is in effect still.
    if (salts.subCounterSetOf(key)?.counter.id !== set.counter.id) return done(null);
    const total = sum + readCounter(stored);
    if (stored === null || !isInt64(total)) {
      const message = 'the sum of the sub-counters does not fit into 64 bits';
      return this.#replica.refuse(handle, 'COUNTER_OVERFLOW', message);
    }
    // It is of no single write.
    done(buildGetReply({ ...stored, ...encodeCounter(total), version: 0, epoch: 0 }, partition, index));
  }

  /** Ends what is past its deadline. */
  tick(): void {
    if (this.#states.size === 0) return;
    for (const [name, state] of this.#states) {
      const { round } = state;
      state.waiting = state.waiting.filter((waiting) => this.#keepOrExpire(waiting, null));
      if (round !== null) {
        const remaining = round.readers.filter((waiting) => this.#keepOrExpire(waiting, round));
        const isAbandoned = remaining.length === 0 && round.readers.length > 0;
        round.readers = remaining;
        if (isAbandoned) this.#abortRound(state, round);
      }
      this.#startRound(state);
      if (state.round === null && state.waiting.length === 0) this.#states.delete(name);
    }
  }

  #abortRound(state: SumState, round: Round): void {
    for (const pending of round.pendingRequests) this.#requests.cancel(pending);
    state.round = null;
  }

  /** Whether somebody still waits; tells who has waited for too long. */
  #keepOrExpire({ handle, deadline }: Reader, round: Round | null): boolean {
    const { now } = this.#host;
    if (this.#host.isOpen(handle) && deadline > now) return true;
    this.#readerCount--;
    if (!this.#host.isOpen(handle)) return false;
    const where = round === null ? '' : ` of partitions ${round.set.partitions.join(', ')}`;
    const message = `the leaders${where}, which hold sub-counters of the key, did not all respond in time`;
    if (handle.deadline <= now) this.#replica.refuse(handle, 'DEADLINE_EXCEEDED', message);
    else this.#replica.refuse(handle, 'UNAVAILABLE', message, 250);
    return false;
  }

  /** The leadership ends: nothing that waits may be answered. */
  end(): void {
    for (const { waiting, round } of this.#states.values())
      for (const { handle } of [...waiting, ...(round?.readers ?? [])])
        this.#replica.refuse(handle, 'NOT_LEADER', 'deposed');
    this.#states.clear();
    this.#readerCount = 0;
  }
}
