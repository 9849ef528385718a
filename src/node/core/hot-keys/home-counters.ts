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
import { isInt64, narrowBigInt } from '../../../common/text.ts';
import type { SaltOperation, Salts } from '../../../wire/protocol/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import type { Leader, Proposal, ReadIndex, Replica } from '../replication/index.ts';
import {
  type Command,
  canBeSalted,
  type Entry,
  incrementOf,
  isExpired,
  isSubCounterSet,
  type Machine,
  makeSetId,
  readCounter,
  type SubCounterSet,
} from '../state/index.ts';
import { CounterRequests } from './counter-requests.ts';
import { CounterSums } from './counter-sums.ts';
import type { HomePartition } from './home.ts';
import { chooseCopyPartitions } from './placement.ts';
import {
  buildCounterReport,
  createSaltedCounter,
  type DesiredCounter,
  isAllowedAtHome,
  isSetInLog,
  keysOfCommand,
  type SaltedCounter,
} from './salted-counter.ts';
import type { SaltReport } from './salted-key.ts';

/** Sub-counters that are not open after so long are given up, so that writes go on, ms. */
const OPEN_TIMEOUT_MS = 3_000;
/** A counter that cannot be unsalted since its sum does not fit is left alone for so long, ms. */
const OVERFLOW_BACKOFF_MS = 1_000;
/** Sub-counters are looked at for one that an earlier leader had closed, each after so long, ms. */
const POLL_INTERVAL_MS = 5_000;

/** The salted counters of one leadership. */
export class HomeCounters {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #readIndex: ReadIndex;
  readonly #home: HomePartition;
  readonly sums: CounterSums;
  readonly requests: CounterRequests;
  /** By user key (latin1). */
  readonly #keys = new Map<string, SaltedCounter>();
  /** Writes of keys that are about to be salted, in order; bounded like all open requests. */
  #waiting: Proposal[] = [];

  constructor(replica: Replica, leader: Leader, readIndex: ReadIndex, home: HomePartition) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
    this.#readIndex = readIndex;
    this.#home = home;
    this.requests = new CounterRequests(replica, leader);
    this.sums = new CounterSums(replica, leader, this.requests, (key, set) => this.#onClosedFound(key, set));
  }

  /** An earlier leader has appended this set. */
  inherit(key: Uint8Array, set: SubCounterSet, phase: 'salted' | 'setting'): void {
    this.#keys.set(toLatin1(key), createSaltedCounter(key, set, phase));
    this.#home.enableWriteGate();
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
      const waiting = this.#waiting.filter(({ command }) => this.#countersIn(command).includes(salted));
      return buildCounterReport(salted, this.#replica.partition, waiting.length);
    });
  }

  /** Where increments of a key may go as well; null: nowhere. */
  subCountersOf(key: Uint8Array): Salts | null {
    const salted = this.#find(key);
    if (salted?.phase !== 'salted' || salted.isStuck) return null;
    return saltsOf(salted.set, this.#machine.decidedIndex);
  }

  // ---------------------------------------------------------------- writes

  #countersIn(command: Command): SaltedCounter[] {
    return keysOfCommand(command).flatMap((key) => this.#find(key) ?? []);
  }

  /** Takes a write of a salted counter that has to wait, or is refused; false: it is one like any other. */
  intercept(proposal: Proposal): boolean {
    if (this.#keys.size === 0) return false;
    const counters = this.#countersIn(proposal.command);
    if (counters.some(({ phase }) => phase === 'reading')) {
      this.#waiting.push(proposal);
      return true;
    }
    const conflicting = counters.find((salted) => isSetInLog(salted) && !isAllowedAtHome(salted, proposal));
    if (conflicting === undefined) return false;
    this.#replica.refuse(proposal.handle, 'COUNTER_SALTED', describeRefusal(conflicting.set, proposal));
    return true;
  }

  /** An entry that this leader appends. */
  onAppended(command: Command): void {
    if (this.#keys.size === 0) return;
    for (const salted of this.#countersIn(command))
      assert(
        salted.phase === 'opening' || (isSetInLog(salted) && incrementOf(command) !== null),
        'a salted counter accepts only increments',
      );
  }

  /** What has waited for a key goes on. */
  #releaseWrites(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const proposal of waiting) {
      if (!this.#host.isOpen(proposal.handle)) continue;
      if (this.#countersIn(proposal.command).some(({ phase }) => phase === 'reading'))
        this.#waiting.push(proposal);
      else this.#home.resume(proposal);
    }
  }

  // ---------------------------------------------------------------- what clients ask for

  /** Makes a key a salted counter, or one like any other, for a client, who is told once that is decided. */
  request(handle: RequestHandle, key: Uint8Array, operation: SaltOperation): void {
    const existing = this.#find(key);
    const { copies } = operation;
    if (existing !== undefined && existing.phase !== 'salted')
      return this.#replica.refuse(handle, 'OVERLOADED', 'the sub-counters of this key are being changed', 50);
    if (copies === 0) {
      if (existing === undefined) this.#replyUnchanged(handle, key, null);
      else this.#close(existing, handle, null);
      return;
    }
    if (operation.counter !== true) {
      const message = 'the key has sub-counters and cannot also have copies: unsalt it first';
      return this.#replica.refuse(handle, 'COUNTER_SALTED', message);
    }
    if (this.#home.hasCopies(key))
      return this.#replica.refuse(
        handle,
        'INVALID_ARGUMENT',
        'the key has copies and cannot also have sub-counters: unsalt it first',
      );
    const desired: DesiredCounter = { copies, delta: BigInt(operation.delta ?? 0), handle };
    if (existing === undefined) return this.#beginSalting(key, desired);
    const isSame =
      existing.set.counter.delta === desired.delta &&
      existing.set.partitions.length === this.#placeableCount(key, copies);
    if (isSame) this.#replyUnchanged(handle, key, existing.set);
    else this.#close(existing, null, desired);
  }

  /** Tells a client that nothing is to be done, once a quorum has confirmed who says so. */
  #replyUnchanged(handle: RequestHandle, key: Uint8Array, set: SubCounterSet | null): void {
    this.#readIndex.read(handle, () => {
      if ((this.#find(key)?.set ?? null) === set) this.#reply(handle, set);
      else this.#replica.refuse(handle, 'OVERLOADED', 'the sub-counters of this key are being changed', 50);
    });
  }

  #placeableCount(key: Uint8Array, copies: number): number {
    return chooseCopyPartitions(key, copies, this.#host).length;
  }

  /** Why a key cannot be salted; empty: it can. */
  #blockingReason(partitions: readonly number[]): string {
    if (!this.#leader.serving) return 'the leader is not established yet';
    if (this.#home.saltedKeyCount() >= SALTS_MAX) return `a partition has at most ${SALTS_MAX} salted keys`;
    if (partitions.length === 0) return 'no other node leads a partition that could have a sub-counter';
    return this.#leader.checkProtocolSupport(SALT_PROTOCOL);
  }

  // ---------------------------------------------------------------- salting

  #beginSalting(key: Uint8Array, { copies, delta, handle }: DesiredCounter): void {
    const partitions = chooseCopyPartitions(key, copies, this.#host);
    const reason = this.#blockingReason(partitions);
    if (reason !== '') return this.#replica.refuse(handle, 'UNAVAILABLE', reason, 250);
    const counter = { id: makeSetId(this.#host.uniqueId(), delta), delta };
    const set: SubCounterSet = { partitions, automatic: false, counter };
    const overrides = { openDeadline: this.#host.now + OPEN_TIMEOUT_MS, handles: [handle] };
    const salted: SaltedCounter = { ...createSaltedCounter(key, set, 'opening'), ...overrides };
    this.#keys.set(toLatin1(key), salted);
    this.#home.enableWriteGate();
    this.#open(salted);
  }

  #open(salted: SaltedCounter): void {
    const { key, set } = salted;
    let missing = set.partitions.length;
    salted.pendingRequests = set.partitions.map((partition) =>
      this.requests.send('COUNTER_OPEN', key, set.counter, partition, ({ closed }) => {
        // An id that was used before would be.
        if (!closed) missing--;
        if (missing > 0) return;
        salted.phase = 'reading';
        salted.blockedAtIndex = this.#replica.log.lastIndex;
        this.#read(salted);
      }),
    );
  }

  /** Reads what the key holds, once all is decided that may touch it. */
  #read(salted: SaltedCounter): void {
    if (salted.phase !== 'reading' || salted.isReading || this.#machine.decidedIndex < salted.blockedAtIndex)
      return;
    salted.isReading = true;
    const isWanted = (): boolean => this.#find(salted.key) === salted;
    this.#machine.read(salted.key, isWanted, (error, stored) => {
      salted.isReading = false;
      if (error !== null || !isWanted() || salted.phase !== 'reading') return;
      // Expiry is about to remove it. The key is read again when that entry is decided.
      if (isExpired(stored?.expiresAt ?? 0, this.#leader.clock)) return;
      if (stored !== null && stored.kind !== 'counter')
        return this.#abortSalting(salted, 'NOT_A_COUNTER', 'the key holds a value that is not a counter');
      if (!canBeSalted(stored))
        return this.#abortSalting(
          salted,
          'INVALID_ARGUMENT',
          'the counter has a time to live: remove the time to live first',
        );
      this.#append(salted);
    });
  }

  #append(salted: SaltedCounter): void {
    if (this.#leader.isPaused || this.#find(salted.key) !== salted) return;
    // The entry itself may be appended.
    salted.phase = 'setting';
    this.#leader.append({ kind: 'salt', salted: salted.key, set: salted.set });
    this.#releaseWrites();
  }

  /** It is not salted after all. What was opened for it is cleared away by who has it (sub-counter-sweeper.ts). */
  #abortSalting(salted: SaltedCounter, code: ErrorCode, message: string): void {
    for (const pending of salted.pendingRequests) this.requests.cancel(pending);
    this.#keys.delete(toLatin1(salted.key));
    for (const handle of salted.handles) this.#replica.refuse(handle, code, message);
    this.#releaseWrites();
  }

  // ---------------------------------------------------------------- unsalting

  #close(salted: SaltedCounter, handle: RequestHandle | null, next: DesiredCounter | null): void {
    const { key, set } = salted;
    salted.phase = 'closing';
    salted.handles = handle === null ? [] : [handle];
    salted.next = next;
    salted.finalValues.clear();
    salted.pendingRequests = set.partitions.map((partition) =>
      this.requests.send('COUNTER_CLOSE', key, set.counter, partition, ({ value }) => {
        salted.finalValues.set(partition, value);
        this.#fold(salted);
      }),
    );
  }

  /** A sub-counter is closed: an earlier leader has begun to unsalt its key. */
  #onClosedFound(key: Uint8Array, set: SubCounterSet): void {
    const salted = this.#find(key);
    if (salted?.phase !== 'salted' || salted.set.counter.id !== set.counter.id) return;
    if (this.#host.now >= salted.unsaltNotBefore) this.#close(salted, null, null);
  }

  /** Appends the end of a set, once all of its sub-counters are closed. */
  #fold(salted: SaltedCounter): void {
    const { key, set, finalValues } = salted;
    const isReady = salted.phase === 'closing' && finalValues.size === set.partitions.length;
    if (!isReady || salted.isReading || !this.#leader.mayAppend) return;
    salted.isReading = true;
    const isWanted = (): boolean => this.#find(key) === salted;
    this.#machine.read(key, isWanted, (error, stored) => {
      salted.isReading = false;
      if (error !== null || !isWanted() || salted.phase !== 'closing' || this.#leader.isPaused) return;
      const sum = [...finalValues.values()].reduce((total, value) => total + value, 0n);
      if (!isInt64(sum) || !isInt64(readCounter(stored) + sum)) return this.#onOverflow(salted);
      salted.phase = 'folding';
      this.#leader.append({ kind: 'fold', salted: key, id: set.counter.id, sum });
    });
  }

  /** Its sub-counters stay closed, and are summed, until the sum fits: all increments come here, and may add anything. */
  #onOverflow(salted: SaltedCounter): void {
    salted.phase = 'salted';
    salted.isStuck = true;
    salted.unsaltNotBefore = this.#host.now + OVERFLOW_BACKOFF_MS;
    const handles = waitingHandles(salted);
    salted.handles = [];
    salted.next = null;
    const message = 'the sum of the sub-counters does not fit into 64 bits: bring it back into range first';
    for (const handle of handles) this.#replica.refuse(handle, 'COUNTER_OVERFLOW', message);
  }

  // ---------------------------------------------------------------- what is decided

  /** An entry was decided. */
  onDecided({ command }: Entry): void {
    if (this.#keys.size === 0) return;
    if (command.kind === 'salt' && isSubCounterSet(command.set))
      this.#onSetDecided(command.salted, command.set);
    else if (command.kind === 'fold') this.#onFoldDecided(command.salted, command.id);
    else for (const salted of this.#keys.values()) if (salted.phase === 'reading') this.#read(salted);
  }

  #onSetDecided(key: Uint8Array, set: SubCounterSet): void {
    const salted = this.#find(key);
    if (salted?.set.counter.id !== set.counter.id) return;
    const isApplied = this.#machine.salts.subCounterSetOf(key)?.counter.id === set.counter.id;
    // No leader appends a set that has no effect.
    if (!isApplied)
      return this.#abortSalting(
        salted,
        'UNAVAILABLE',
        'the key was written while it was being salted; retry',
      );
    salted.phase = 'salted';
    for (const handle of salted.handles) this.#reply(handle, set);
    salted.handles = [];
    this.#event('counter_salted', set);
  }

  /** Whether this leader, which a quorum has confirmed, knows of a set in its log, or is about to append it. If not, nobody ever will. */
  knowsSet(key: Uint8Array, id: number): boolean {
    const sets = [this.#find(key)?.set, this.#machine.salts.subCounterSetOf(key)];
    return sets.some((set) => set?.counter.id === id);
  }

  #onFoldDecided(key: Uint8Array, id: number): void {
    const salted = this.#find(key);
    if (salted === undefined || salted.set.counter.id !== id) return;
    if (this.#machine.salts.subCounterSetOf(key) !== null) return this.#onOverflow(salted);
    const { set, handles, next, pendingRequests } = salted;
    for (const pending of pendingRequests) this.requests.cancel(pending);
    for (const partition of set.partitions)
      this.requests.send('COUNTER_FORGET', salted.key, set.counter, partition, () => {});
    this.#keys.delete(toLatin1(key));
    for (const handle of handles) this.#reply(handle, null);
    this.#event('counter_unsalted', set);
    if (next !== null) this.#beginSalting(salted.key, next);
  }

  #event(event: string, { partitions, counter }: SubCounterSet): void {
    const details = { delta: String(counter.delta), partitions: partitions.join(' ') };
    this.#replica.event('info', event, details);
  }

  // ---------------------------------------------------------------- time

  tick(): void {
    this.requests.tick();
    this.sums.tick();
    if (this.#keys.size === 0) return;
    this.#expire();
    for (const salted of [...this.#keys.values()]) {
      if (!isSetInLog(salted) && this.#host.now >= salted.openDeadline) {
        const where = salted.set.partitions.join(', ');
        const message = `the leaders of partitions ${where} have not opened sub-counters in time`;
        this.#abortSalting(salted, 'UNAVAILABLE', message);
      }
      this.#read(salted);
      this.#fold(salted);
      if (!this.#leader.serving || salted.phase !== 'salted' || this.#host.now < salted.nextPollAt) continue;
      salted.nextPollAt = this.#host.now + POLL_INTERVAL_MS;
      this.sums.poll(salted.key);
    }
  }

  #expire(): void {
    this.#waiting = this.#waiting.filter(({ handle }) => {
      if (!this.#host.isOpen(handle)) return false;
      if (this.#leader.isPaused) this.#replica.refuse(handle, 'NOT_LEADER', 'the leader is about to change');
      else if (handle.deadline <= this.#host.now)
        this.#replica.refuse(handle, 'DEADLINE_EXCEEDED', 'timed out waiting for the counter to be salted');
      else return true;
      return false;
    });
    for (const salted of this.#keys.values())
      for (const handle of waitingHandles(salted))
        if (handle.deadline <= this.#host.now)
          this.#failChange(
            salted,
            handle,
            'DEADLINE_EXCEEDED',
            'timed out changing the sub-counters of the key',
          );
  }

  /** Tells who waits for a change that it is not seen here any more. What has begun may yet be brought to its end, here or by the next leader. */
  #failChange(salted: SaltedCounter, handle: RequestHandle, code: ErrorCode, message: string): void {
    const outcome = isSetInLog(salted) ? 'unknown' : 'not_applied';
    this.#replica.fail(handle, code, message, outcome);
  }

  #reply(handle: RequestHandle, set: SubCounterSet | null): void {
    this.#home.reply(handle, set === null ? { partitions: [] } : saltsOf(set, this.#machine.decidedIndex));
  }

  /** The leadership ends. */
  end(): void {
    for (const { handle } of this.#waiting) this.#replica.refuse(handle, 'NOT_LEADER', 'deposed');
    for (const salted of this.#keys.values())
      for (const handle of waitingHandles(salted)) this.#failChange(salted, handle, 'NOT_LEADER', 'deposed');
    this.#waiting = [];
    this.#keys.clear();
    this.sums.end();
    this.requests.end();
  }
}

function waitingHandles({ handles, next }: SaltedCounter): readonly RequestHandle[] {
  return next === null ? handles : [...handles, next.handle];
}

/** `index`: of an entry that is decided, as the set is. */
function saltsOf({ partitions, counter }: SubCounterSet, index: number): Salts {
  return { partitions: [...partitions], set: counter.id, delta: narrowBigInt(counter.delta), index };
}

function describeRefusal({ counter: { delta } }: SubCounterSet, { command, unread }: Proposal): string {
  const allowed = delta === 0n ? 'increments without a result' : `increments by ${delta} without a result`;
  const hasOtherDelta = command.kind === 'increment' && unread !== null;
  const attempted = hasOtherDelta ? `one by ${command.delta}` : 'anything else';
  return `the counter is salted, and takes only ${allowed} (\`add\`) until it is unsalted, not ${attempted}`;
}
