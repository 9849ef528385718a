/**
 * Computes the total of a salted counter: the sum of its sub-counters in other partitions, plus the part that
 * is stored in the counter's own (home) partition. Each round reads the sub-counters linearizably from their
 * leaders, then reads the home partition's part, and checks that the counter still has the same set of
 * sub-counters.
 *
 * A read arrives here once it may be answered from the home partition's current state. For a linearizable
 * read, a quorum has confirmed this leader since the read was invoked, so anything that a later leader has
 * written is newer than the invocation.
 *
 * If all increments add the same amount, the sum is linearizable: it lies between the counter's value at the
 * invocation and its value when the last part was read, so the counter had exactly that value at some moment
 * in between. With mixed amounts the counter may never have had that value, so only reads that need not be
 * linearizable get the sum.
 * INVARIANT: a read joins only a round that starts after the read arrived, and all parts of a sum belong to
 * one set of sub-counters.
 */

import { ownCopy, toLatin1 } from '../../../common/bytes/bytes.ts';
import { isInt64 } from '../../../common/text/text.ts';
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

/**
 * Longest time that a read waits for the sum of a salted counter, which is enough for a partition to fail
 * over. The read then fails and the client must retry, which makes room among the `READERS_MAX` reads that
 * may wait.
 */
const WAIT_MS_MAX = 5_000;
/** Maximum number of reads waiting for a sum, across all salted counters of a partition. */
const READERS_MAX = 1_024;

/**
 * Receives the total of a salted counter. Null means that the counter was unsalted or salted again, and the
 * read must be repeated.
 */
export type SumCallback = (sum: Value | null) => void;

interface Reader {
  readonly handle: RequestHandle;
  readonly done: SumCallback;
  /** Time at which the read stops waiting for the sum, in ms on the core's clock. */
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
  /**
   * Reads that arrived while the sub-counters were already being queried, and that wait for the next round of
   * queries.
   */
  waiting: Reader[];
  round: Round | null;
}

/** Computes the totals of salted counters for one leadership. */
export class CounterSums {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #requests: CounterRequests;
  readonly #onClosedFound: (key: Uint8Array, set: SubCounterSet) => void;
  /** The state of each counter that is being summed, by user key (latin1). */
  readonly #states = new Map<string, SumState>();
  /** Number of reads waiting for a sum, across all counters. */
  #readerCount = 0;

  /**
   * Creates the component. `onClosedFound` is called when a queried sub-counter turns out to be closed, which
   * means that some leader has started to unsalt the counter.
   */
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

  /**
   * Queues a read of the salted counter whose sub-counters are `set`. `weak` means that the read does not
   * need to be linearizable.
   */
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

  /**
   * Queries every sub-counter of a key once, to detect any that an earlier leader has closed in order to
   * unsalt the key.
   */
  poll(key: Uint8Array): void {
    this.#startRound(this.#getOrCreate(key), true);
  }

  #getOrCreate(key: Uint8Array): SumState {
    const name = toLatin1(key);
    const known = this.#states.get(name);
    if (known !== undefined) return known;
    const state: SumState = { key: ownCopy(key), waiting: [], round: null };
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

  /**
   * Reads the part of the counter that this partition stores itself, after all sub-counters have been read,
   * and answers the waiting reads with the total.
   */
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
    // This partition's part of the counter can be added to the sub-counters' sum only if the counter still
    // has the same set of sub-counters.
    if (salts.subCounterSetOf(key)?.counter.id !== set.counter.id) return done(null);
    const total = sum + readCounter(stored);
    if (stored === null || !isInt64(total)) {
      const message = 'the sum of the sub-counters does not fit into 64 bits';
      return this.#replica.refuse(handle, 'COUNTER_OVERFLOW', message);
    }
    // The total does not come from a single write, so its version and epoch are 0.
    done(buildGetReply({ ...stored, ...encodeCounter(total), version: 0, epoch: 0 }, partition, index));
  }

  /**
   * Fails the reads that are past their deadline, and starts querying the sub-counters for those still
   * waiting.
   */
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

  /** Returns whether a read is still waiting for its sum. Fails the read if it has waited too long. */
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

  /** Fails all waiting reads with `NOT_LEADER` when the leadership ends. */
  end(): void {
    for (const { waiting, round } of this.#states.values())
      for (const { handle } of [...waiting, ...(round?.readers ?? [])])
        this.#replica.refuse(handle, 'NOT_LEADER', 'this node is no longer the leader');
    this.#states.clear();
    this.#readerCount = 0;
  }
}
