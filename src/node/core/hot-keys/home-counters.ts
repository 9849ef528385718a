/**
 * The salted counters of a partition as its leader sees them. To salt one, it has a sub-counter opened in each partition, holds back the writes of
 * the key until it knows what that holds, and appends the set; to unsalt it, it has all of them closed, and appends one entry that adds what they have come to and ends the
 * set. Whatever leader comes next goes on from what is decided: a set that was never appended is named nowhere, and what was closed stays so.
 * INVARIANT: while a set is in the log, nothing is appended that touches its key but increments that the set allows, and its end.
 * INVARIANT: a set is appended only after all of its sub-counters are open, its end only after all of them are closed.
 */

import { toLatin1 } from '../../../common/bytes.ts';
import { assert, type ErrorCode } from '../../../common/errors.ts';
import { SALT_PROTOCOL, SALTS_MAX } from '../../../common/limits.ts';
import { isInt64, narrow } from '../../../common/text.ts';
import type { SaltOperation, Salts } from '../../../wire/protocol/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import type { Leader, Proposal, ReadIndex, Replica } from '../replication/index.ts';
import {
  type Command,
  canBeSalted,
  countOf,
  type Entry,
  incrementOf,
  isExpired,
  isSubSet,
  type Machine,
  makeSetId,
  type SubSet,
} from '../state/index.ts';
import { CounterOrders } from './counter-orders.ts';
import { CounterSums } from './counter-sums.ts';
import type { Home } from './home.ts';
import { chooseCopies } from './placement.ts';
import {
  type CounterWish,
  counterReport,
  isOwnPart,
  isSet,
  namedKeys,
  type SaltedCounter,
  saltedCounter,
} from './salted-counter.ts';
import type { SaltReport } from './salted-key.ts';

/** Sub-counters that are not open after so long are given up, so that writes go on, ms. */
const OPEN_MS = 3_000;
/** A counter that cannot be unsalted since its sum does not fit is left alone for so long, ms. */
const OVERFLOW_MS = 1_000;
/** Sub-counters are looked at for one that an earlier leader had closed, each after so long, ms. */
const LOOK_MS = 5_000;

/** The salted counters of one leadership. */
export class HomeCounters {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #readIndex: ReadIndex;
  readonly #home: Home;
  readonly sums: CounterSums;
  readonly orders: CounterOrders;
  /** By user key (latin1). */
  readonly #keys = new Map<string, SaltedCounter>();
  /** Writes of keys that are about to be salted, in order; bounded like all open requests. */
  #waiting: Proposal[] = [];

  constructor(replica: Replica, leader: Leader, readIndex: ReadIndex, home: Home) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
    this.#readIndex = readIndex;
    this.#home = home;
    this.orders = new CounterOrders(replica, leader);
    this.sums = new CounterSums(replica, leader, this.orders, (key, set) => this.#foundClosed(key, set));
  }

  /** An earlier leader has appended this set. */
  inherit(key: Uint8Array, set: SubSet, phase: 'salted' | 'setting'): void {
    this.#keys.set(toLatin1(key), saltedCounter(key, set, phase));
    this.#home.enlist();
  }

  #find(key: Uint8Array): SaltedCounter | undefined {
    return this.#keys.size === 0 ? undefined : this.#keys.get(toLatin1(key));
  }

  get size(): number {
    return this.#keys.size;
  }

  get waitingCount(): number {
    return this.#waiting.length;
  }

  /** Whether a key is a salted counter, or is about to be one. */
  has(key: Uint8Array): boolean {
    return this.#find(key) !== undefined;
  }

  /** What is salted here, for those who look at it. */
  report(): SaltReport[] {
    return [...this.#keys.values()].map((salted) => {
      const waiting = this.#waiting.filter(({ command }) => this.#named(command).includes(salted));
      return counterReport(salted, this.#replica.partition, waiting.length);
    });
  }

  /** Where increments of a key may go as well; null: nowhere. */
  of(key: Uint8Array): Salts | null {
    const salted = this.#find(key);
    if (salted?.phase !== 'salted' || salted.isStuck) return null;
    return saltsOf(salted.set, this.#machine.decidedIndex);
  }

  // ---------------------------------------------------------------- writes

  #named(command: Command): SaltedCounter[] {
    return namedKeys(command).flatMap((key) => this.#find(key) ?? []);
  }

  /** Takes a write of a salted counter that has to wait, or is refused; false: it is one like any other. */
  holds(proposal: Proposal): boolean {
    if (this.#keys.size === 0) return false;
    const named = this.#named(proposal.command);
    if (named.some(({ phase }) => phase === 'reading')) {
      this.#waiting.push(proposal);
      return true;
    }
    const against = named.find((salted) => isSet(salted) && !isOwnPart(salted, proposal));
    if (against === undefined) return false;
    this.#replica.refuse(proposal.handle, 'COUNTER_SALTED', whyRefused(against.set, proposal));
    return true;
  }

  /** An entry that this leader appends. */
  appended(command: Command): void {
    if (this.#keys.size === 0) return;
    for (const salted of this.#named(command))
      assert(
        salted.phase === 'opening' || (isSet(salted) && incrementOf(command) !== null),
        'a salted counter is written by increments alone',
      );
  }

  /** What has waited for a key goes on. */
  #release(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const proposal of waiting) {
      if (!this.#host.isOpen(proposal.handle)) continue;
      if (this.#named(proposal.command).some(({ phase }) => phase === 'reading'))
        this.#waiting.push(proposal);
      else this.#home.resume(proposal);
    }
  }

  // ---------------------------------------------------------------- what clients ask for

  /** Makes a key a salted counter, or one like any other, for a client, who is told once that is decided. */
  request(handle: RequestHandle, key: Uint8Array, operation: SaltOperation): void {
    const known = this.#find(key);
    const { copies } = operation;
    if (known !== undefined && known.phase !== 'salted')
      return this.#replica.refuse(handle, 'OVERLOADED', 'the sub-counters of this key are being changed', 50);
    if (copies === 0) {
      if (known === undefined) this.#confirm(handle, key, null);
      else this.#close(known, handle, null);
      return;
    }
    if (operation.counter !== true) {
      const message = 'the key is a counter with sub-counters, and has no copies besides: unsalt it first';
      return this.#replica.refuse(handle, 'COUNTER_SALTED', message);
    }
    if (this.#home.hasCopies(key))
      return this.#replica.refuse(
        handle,
        'INVALID_ARGUMENT',
        'the key has copies, and no sub-counters besides: unsalt it first',
      );
    const wish: CounterWish = { copies, delta: BigInt(operation.delta ?? 0), handle };
    if (known === undefined) return this.#begin(key, wish);
    const isSame =
      known.set.counter.delta === wish.delta && known.set.partitions.length === this.#most(key, copies);
    if (isSame) this.#confirm(handle, key, known.set);
    else this.#close(known, null, wish);
  }

  /** Tells a client that nothing is to be done, once a quorum has confirmed who says so. */
  #confirm(handle: RequestHandle, key: Uint8Array, set: SubSet | null): void {
    this.#readIndex.read(handle, () => {
      if ((this.#find(key)?.set ?? null) === set) this.#tell(handle, set);
      else this.#replica.refuse(handle, 'OVERLOADED', 'the sub-counters of this key are being changed', 50);
    });
  }

  #most(key: Uint8Array, copies: number): number {
    return chooseCopies(key, copies, this.#host).length;
  }

  /** Why a key cannot be salted; empty: it can. */
  #obstacle(partitions: readonly number[]): string {
    if (!this.#leader.serving) return 'the leader is not established yet';
    if (this.#home.count() >= SALTS_MAX) return `a partition has at most ${SALTS_MAX} salted keys`;
    if (partitions.length === 0) return 'no other node leads a partition that could have a sub-counter';
    return this.#leader.protocolObstacle(SALT_PROTOCOL);
  }

  // ---------------------------------------------------------------- salting

  #begin(key: Uint8Array, { copies, delta, handle }: CounterWish): void {
    const partitions = chooseCopies(key, copies, this.#host);
    const trouble = this.#obstacle(partitions);
    if (trouble !== '') return this.#replica.refuse(handle, 'UNAVAILABLE', trouble, 250);
    const counter = { id: makeSetId(this.#host.uniqueId(), delta), delta };
    const set: SubSet = { partitions, automatic: false, counter };
    const rest = { until: this.#host.now + OPEN_MS, handles: [handle] };
    const salted: SaltedCounter = { ...saltedCounter(key, set, 'opening'), ...rest };
    this.#keys.set(toLatin1(key), salted);
    this.#home.enlist();
    this.#open(salted);
  }

  #open(salted: SaltedCounter): void {
    const { key, set } = salted;
    let missing = set.partitions.length;
    salted.pendingOrders = set.partitions.map((partition) =>
      this.orders.order('COUNTER_OPEN', key, set.counter, partition, ({ closed }) => {
        // An id that was used before would be.
        if (!closed) missing--;
        if (missing > 0) return;
        salted.phase = 'reading';
        salted.heldAt = this.#replica.log.lastIndex;
        this.#read(salted);
      }),
    );
  }

  /** Reads what the key holds, once all is decided that may touch it. */
  #read(salted: SaltedCounter): void {
    if (salted.phase !== 'reading' || salted.isReading || this.#machine.decidedIndex < salted.heldAt) return;
    salted.isReading = true;
    const isWanted = (): boolean => this.#find(salted.key) === salted;
    this.#machine.read(salted.key, isWanted, (error, stored) => {
      salted.isReading = false;
      if (error !== null || !isWanted() || salted.phase !== 'reading') return;
      // Expiry is about to remove it. The key is read again when that entry is decided.
      if (isExpired(stored?.expiresAt ?? 0, this.#leader.clock)) return;
      if (stored !== null && stored.kind !== 'counter')
        return this.#drop(salted, 'NOT_A_COUNTER', 'the key holds a value that is no counter');
      if (!canBeSalted(stored))
        return this.#drop(salted, 'INVALID_ARGUMENT', 'the counter has a time to live: let it stay first');
      this.#append(salted);
    });
  }

  #append(salted: SaltedCounter): void {
    if (this.#leader.isPaused || this.#find(salted.key) !== salted) return;
    // The entry itself may be appended.
    salted.phase = 'setting';
    this.#leader.append({ kind: 'salt', salted: salted.key, set: salted.set });
    this.#release();
  }

  /** It is not salted after all. What was opened for it is cleared away by who has it (sub-sweep.ts). */
  #drop(salted: SaltedCounter, code: ErrorCode, message: string): void {
    for (const pending of salted.pendingOrders) this.orders.callOff(pending);
    this.#keys.delete(toLatin1(salted.key));
    for (const handle of salted.handles) this.#replica.refuse(handle, code, message);
    this.#release();
  }

  // ---------------------------------------------------------------- unsalting

  #close(salted: SaltedCounter, handle: RequestHandle | null, next: CounterWish | null): void {
    const { key, set } = salted;
    salted.phase = 'closing';
    salted.handles = handle === null ? [] : [handle];
    salted.next = next;
    salted.finals.clear();
    salted.pendingOrders = set.partitions.map((partition) =>
      this.orders.order('COUNTER_CLOSE', key, set.counter, partition, ({ value }) => {
        salted.finals.set(partition, value);
        this.#fold(salted);
      }),
    );
  }

  /** A sub-counter is closed: an earlier leader has begun to unsalt its key. */
  #foundClosed(key: Uint8Array, set: SubSet): void {
    const salted = this.#find(key);
    if (salted?.phase !== 'salted' || salted.set.counter.id !== set.counter.id) return;
    if (this.#host.now >= salted.notBefore) this.#close(salted, null, null);
  }

  /** Appends the end of a set, once all of its sub-counters are closed. */
  #fold(salted: SaltedCounter): void {
    const { key, set, finals } = salted;
    const isReady = salted.phase === 'closing' && finals.size === set.partitions.length;
    if (!isReady || salted.isReading || !this.#leader.mayAppend) return;
    salted.isReading = true;
    const isWanted = (): boolean => this.#find(key) === salted;
    this.#machine.read(key, isWanted, (error, stored) => {
      salted.isReading = false;
      if (error !== null || !isWanted() || salted.phase !== 'closing' || this.#leader.isPaused) return;
      const sum = [...finals.values()].reduce((total, value) => total + value, 0n);
      if (!isInt64(sum) || !isInt64(countOf(stored) + sum)) return this.#overflowed(salted);
      salted.phase = 'folding';
      this.#leader.append({ kind: 'fold', salted: key, id: set.counter.id, sum });
    });
  }

  /** Its sub-counters stay closed, and are summed, until the sum fits: all increments come here, and may add anything. */
  #overflowed(salted: SaltedCounter): void {
    salted.phase = 'salted';
    salted.isStuck = true;
    salted.notBefore = this.#host.now + OVERFLOW_MS;
    const handles = askersOf(salted);
    salted.handles = [];
    salted.next = null;
    const message = 'the sum of the sub-counters does not fit into 64 bits: bring it down first';
    for (const handle of handles) this.#replica.refuse(handle, 'COUNTER_OVERFLOW', message);
  }

  // ---------------------------------------------------------------- what is decided

  /** An entry was decided. */
  decided({ command }: Entry): void {
    if (this.#keys.size === 0) return;
    if (command.kind === 'salt' && isSubSet(command.set)) this.#decidedSet(command.salted, command.set);
    else if (command.kind === 'fold') this.#decidedFold(command.salted, command.id);
    else for (const salted of this.#keys.values()) if (salted.phase === 'reading') this.#read(salted);
  }

  #decidedSet(key: Uint8Array, set: SubSet): void {
    const salted = this.#find(key);
    if (salted?.set.counter.id !== set.counter.id) return;
    const isThere = this.#machine.salts.subSetOf(key)?.counter.id === set.counter.id;
    // No leader appends a set that has no effect.
    if (!isThere) return this.#drop(salted, 'UNAVAILABLE', 'the key was written meanwhile');
    salted.phase = 'salted';
    for (const handle of salted.handles) this.#tell(handle, set);
    salted.handles = [];
    this.#event('counter_salted', set);
  }

  /** Whether this leader, which a quorum has confirmed, knows of a set in its log, or is about to append it. If not, nobody ever will. */
  isOfKey(key: Uint8Array, id: number): boolean {
    const sets = [this.#find(key)?.set, this.#machine.salts.subSetOf(key)];
    return sets.some((set) => set?.counter.id === id);
  }

  #decidedFold(key: Uint8Array, id: number): void {
    const salted = this.#find(key);
    if (salted === undefined || salted.set.counter.id !== id) return;
    if (this.#machine.salts.subSetOf(key) !== null) return this.#overflowed(salted);
    const { set, handles, next, pendingOrders } = salted;
    for (const pending of pendingOrders) this.orders.callOff(pending);
    for (const partition of set.partitions)
      this.orders.order('COUNTER_FORGET', salted.key, set.counter, partition, () => {});
    this.#keys.delete(toLatin1(key));
    for (const handle of handles) this.#tell(handle, null);
    this.#event('counter_unsalted', set);
    if (next !== null) this.#begin(salted.key, next);
  }

  #event(event: string, { partitions, counter }: SubSet): void {
    const details = { delta: String(counter.delta), partitions: partitions.join(' ') };
    this.#replica.event('info', event, details);
  }

  // ---------------------------------------------------------------- time

  tick(): void {
    this.orders.tick();
    this.sums.tick();
    if (this.#keys.size === 0) return;
    this.#expire();
    for (const salted of [...this.#keys.values()]) {
      if (!isSet(salted) && this.#host.now >= salted.until) {
        const where = salted.set.partitions.join(', ');
        const message = `the leaders of partitions ${where} have not opened sub-counters in time`;
        this.#drop(salted, 'UNAVAILABLE', message);
      }
      this.#read(salted);
      this.#fold(salted);
      if (!this.#leader.serving || salted.phase !== 'salted' || this.#host.now < salted.lookAt) continue;
      salted.lookAt = this.#host.now + LOOK_MS;
      this.sums.look(salted.key);
    }
  }

  #expire(): void {
    this.#waiting = this.#waiting.filter(({ handle }) => {
      if (!this.#host.isOpen(handle)) return false;
      if (this.#leader.isPaused) this.#replica.refuse(handle, 'NOT_LEADER', 'the leader is about to change');
      else if (handle.deadline <= this.#host.now)
        this.#replica.refuse(
          handle,
          'DEADLINE_EXCEEDED',
          'the counter is being salted, which has taken too long',
        );
      else return true;
      return false;
    });
    for (const salted of this.#keys.values())
      for (const handle of askersOf(salted))
        if (handle.deadline <= this.#host.now)
          this.#giveUp(
            salted,
            handle,
            'DEADLINE_EXCEEDED',
            'the sub-counters of the key have not changed in time',
          );
  }

  /** Tells who waits for a change that it is not seen here any more. What has begun may yet be brought to its end, here or by the next leader. */
  #giveUp(salted: SaltedCounter, handle: RequestHandle, code: ErrorCode, message: string): void {
    const outcome = isSet(salted) ? 'unknown' : 'not_applied';
    this.#replica.fail(handle, code, message, outcome);
  }

  #tell(handle: RequestHandle, set: SubSet | null): void {
    this.#home.tell(handle, set === null ? { partitions: [] } : saltsOf(set, this.#machine.decidedIndex));
  }

  /** The leadership ends. */
  end(): void {
    for (const { handle } of this.#waiting) this.#replica.refuse(handle, 'NOT_LEADER', 'deposed');
    for (const salted of this.#keys.values())
      for (const handle of askersOf(salted)) this.#giveUp(salted, handle, 'NOT_LEADER', 'deposed');
    this.#waiting = [];
    this.#keys.clear();
    this.sums.end();
    this.orders.end();
  }
}

function askersOf({ handles, next }: SaltedCounter): readonly RequestHandle[] {
  return next === null ? handles : [...handles, next.handle];
}

/** `index`: of an entry that is decided, as the set is. */
function saltsOf({ partitions, counter }: SubSet, index: number): Salts {
  return { partitions: [...partitions], set: counter.id, delta: narrow(counter.delta), index };
}

function whyRefused({ counter: { delta } }: SubSet, { command, unread }: Proposal): string {
  const only = delta === 0n ? 'increments without a result' : `increments by ${delta} without a result`;
  const isOther = command.kind === 'increment' && unread !== null;
  const what = isOther ? `one by ${command.delta}` : 'anything else';
  return `the counter is salted, and takes only ${only} (\`add\`) until it is unsalted, not ${what}`;
}
