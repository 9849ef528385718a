/**
 * Manages, on a partition's leader, the sub-counters that the partition stores for salted counters of other
 * partitions. A request from the leader of a counter's own partition to open, close or forget a sub-counter
 * is appended to this partition's log, and answered once it is decided (apply-salts.ts). Increments of
 * sub-counters are ordinary client writes. Requests may be late, duplicated or sent by a deposed leader; this
 * is safe because a decided change to a sub-counter is final, whoever requested it.
 */

import { ownCopy } from '../../../common/bytes/bytes.ts';
import { recoveryEpochOf } from '../../../common/cluster/topology.ts';
import { narrowBigInt } from '../../../common/text/text.ts';
import type { CounterOrder } from '../../../wire/protocol/index.ts';
import type { Leader, ReadIndex, Replica, Requester } from '../replication/index.ts';
import {
  type Command,
  type CounterSet,
  closedSubCounterKey,
  type Entry,
  type Machine,
  openSubCounterKey,
  readCounter,
  type StoredValue,
} from '../state/index.ts';
import type { HomeCounters } from './home-counters.ts';

type SubCounterAction = Extract<Command, { kind: 'sub' }>['action'];

interface PendingRequest {
  readonly action: SubCounterAction;
  readonly index: number;
  requester: Requester;
  request: CounterOrder;
}

/**
 * The stored rows of a sub-counter: `open` while it accepts increments, and `closed` with its final value
 * afterwards. At most one of the two exists.
 */
interface SubCounterRows {
  readonly open: StoredValue | null;
  readonly closed: StoredValue | null;
}

const ACTIONS = {
  COUNTER_OPEN: 'open',
  COUNTER_CLOSE: 'close',
  COUNTER_FORGET: 'forget',
} as const satisfies Partial<Record<CounterOrder['kind'], SubCounterAction>>;

/** Handles the sub-counter requests that one leadership receives. */
export class SubCounters {
  readonly #machine: Machine;
  readonly #leader: Leader;
  readonly #readIndex: ReadIndex;
  readonly #counters: HomeCounters;
  /** Requests whose log entries are not decided yet. */
  #waiting: PendingRequest[] = [];

  constructor(replica: Replica, leader: Leader, readIndex: ReadIndex, counters: HomeCounters) {
    this.#machine = replica.machine;
    this.#leader = leader;
    this.#readIndex = readIndex;
    this.#counters = counters;
  }

  /**
   * Handles a request about a sub-counter from another partition's leader. Ignoring a request is safe,
   * because the sender retries.
   */
  onRequest(requester: Requester, request: CounterOrder): void {
    if (!this.#leader.serving) return;
    const { kind } = request;
    if (kind === 'COUNTER_ASK') this.#readIndex.confirm(() => this.#replyAsHome(requester, request));
    else if (kind === 'COUNTER_LOOK' || kind === 'COUNTER_FORGET')
      this.#readIndex.confirm(() => this.#process(requester, request, kind));
    else this.#process(requester, request, kind);
  }

  /**
   * Answers a `COUNTER_ASK` request, in which a leader that stores a sub-counter asks whether a counter of
   * this partition still uses it. The reply's `closed` flag is true if the sub-counter is not in use.
   */
  #replyAsHome(requester: Requester, request: CounterOrder): void {
    // After a split, only the counter's new home knows. The sender asks there once it has heard of the split.
    if (!this.#leader.owns(request.key)) return;
    // In this kind of request, `home` is the sender's partition.
    const isKnown = this.#counters.usesSubCounter(request.key, request.set, request.home);
    this.#reply(requester, request, null, !isKnown);
  }

  #process(requester: Requester, request: CounterOrder, kind: 'COUNTER_LOOK' | keyof typeof ACTIONS): void {
    this.#read(request, ({ open, closed }) => {
      // A recovery may have lost the sub-counter. Open it again at 0, so that its counter can be read and unsalted.
      const mayBeLost = open === null && closed === null && recoveryEpochOf(this.#leader.replica.record) > 0;
      if (mayBeLost && kind !== 'COUNTER_FORGET') return this.#append(requester, request, 'open');
      // Other requests to read or close a sub-counter that was never opened in this partition are not expected, and
      // get no reply.
      if (kind === 'COUNTER_LOOK') {
        if (open !== null || closed !== null)
          this.#reply(requester, request, open ?? closed, closed !== null);
      } else if (this.#isDone(ACTIONS[kind], { open, closed }))
        this.#reply(requester, request, open ?? closed, closed !== null);
      else if (kind !== 'COUNTER_CLOSE' || open !== null) this.#append(requester, request, ACTIONS[kind]);
    });
  }

  #isDone(action: SubCounterAction, { open, closed }: SubCounterRows): boolean {
    if (action === 'open') return open !== null || closed !== null;
    if (action === 'close') return closed !== null;
    return closed === null || closed.expiresAt > 0;
  }

  /**
   * Reads the decided rows of a sub-counter. Closing a sub-counter replaces its `open` row with a `closed`
   * row. The `open` row is read first, so that a sub-counter that is closed between the two reads is still
   * found.
   */
  #read(request: CounterOrder, done: (rows: SubCounterRows) => void): void {
    const { key } = request;
    const counter = counterSetOf(request);
    const isWanted = (): boolean => this.#leader.isCurrent;
    this.#machine.read(openSubCounterKey(counter, key), isWanted, (error, open) => {
      if (error !== null || !isWanted()) return;
      if (open !== null) return done({ open, closed: null });
      this.#machine.read(closedSubCounterKey(counter, key), isWanted, (failure, closed) => {
        if (failure === null && isWanted()) done({ open, closed });
      });
    });
  }

  #append(requester: Requester, request: CounterOrder, action: SubCounterAction): void {
    const isSame = (other: PendingRequest): boolean =>
      other.action === action &&
      other.request.set === request.set &&
      other.requester.epoch === requester.epoch;
    const existing = this.#waiting.find(isSame);
    if (existing !== undefined) {
      existing.requester = requester;
      existing.request = request;
      return;
    }
    if (!this.#leader.mayAppend) return;
    const salted = ownCopy(request.key);
    const command: Command = { kind: 'sub', action, salted, counter: counterSetOf(request) };
    const index = this.#leader.append(command);
    this.#waiting.push({ action, index, requester, request });
  }

  /** Answers the requests whose sub-counter entries are now decided. */
  onDecided({ command, index }: Entry): void {
    if (command.kind !== 'sub' || this.#waiting.length === 0) return;
    const ready = this.#waiting.filter((pending) => pending.index <= index);
    this.#waiting = this.#waiting.filter((pending) => pending.index > index);
    for (const { requester, request } of ready) this.onRequest(requester, request);
  }

  #reply(requester: Requester, request: CounterOrder, row: StoredValue | null, closed: boolean): void {
    const value = narrowBigInt(readCounter(row));
    const counterReply = { number: request.number, homeEpoch: requester.epoch, closed, value };
    this.#leader.send(requester.replica, { body: 'counterReply', counterReply }, request.home);
  }
}

function counterSetOf({ set, delta }: CounterOrder): CounterSet {
  return { id: set, delta: BigInt(delta) };
}
