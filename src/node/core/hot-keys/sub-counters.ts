/**
 * The sub-counters of salted counters of other partitions that are in this one, as its leader sees them: what the leader of a counter's home
 * orders is appended to this partition's log, and answered once that is decided (apply-salts.ts). Their increments are writes of clients like
 * all others. Orders may come late, again, or from a leader that is deposed: what is decided about a set is final, whoever has asked for it.
 */

import { SALT_PROTOCOL } from '../../../common/limits.ts';
import { narrow } from '../../../common/text.ts';
import type { CounterOrder } from '../../../wire/protocol/index.ts';
import type { Leader, ReadIndex, Replica } from '../replication/index.ts';
import {
  type Command,
  type CounterSet,
  closedSubRow,
  countOf,
  type Entry,
  type Machine,
  openSubRow,
  type StoredValue,
} from '../state/index.ts';
import type { HomeCounters } from './home-counters.ts';
import type { Asker } from './relay.ts';

type SubAction = Extract<Command, { kind: 'sub' }>['action'];

interface Waiting {
  readonly action: SubAction;
  readonly index: number;
  asker: Asker;
  order: CounterOrder;
}

/** What there is of a sub-counter: at most one of both. */
interface Rows {
  readonly open: StoredValue | null;
  readonly closed: StoredValue | null;
}

const ACTIONS = {
  COUNTER_OPEN: 'open',
  COUNTER_CLOSE: 'close',
  COUNTER_FORGET: 'forget',
} as const satisfies Partial<Record<CounterOrder['kind'], SubAction>>;

/** The sub-counters that one leadership looks after. */
export class SubCounters {
  readonly #machine: Machine;
  readonly #leader: Leader;
  readonly #readIndex: ReadIndex;
  readonly #counters: HomeCounters;
  /** Orders whose entries are not decided yet. */
  #waiting: Waiting[] = [];

  constructor(replica: Replica, leader: Leader, readIndex: ReadIndex, counters: HomeCounters) {
    this.#machine = replica.machine;
    this.#leader = leader;
    this.#readIndex = readIndex;
    this.#counters = counters;
  }

  /** Takes an order of the leader of a counter's home. An order that is not answered is repeated. */
  onOrder(asker: Asker, order: CounterOrder): void {
    if (!this.#leader.serving) return;
    const { kind } = order;
    if (kind === 'COUNTER_ASK') this.#readIndex.confirm(() => this.#answerHome(asker, order));
    else if (kind === 'COUNTER_LOOK' || kind === 'COUNTER_FORGET')
      this.#readIndex.confirm(() => this.#look(asker, order, kind));
    else this.#look(asker, order, kind);
  }

  /** Here is the home of what is asked for. */
  #answerHome(asker: Asker, order: CounterOrder): void {
    const isOfKey = this.#counters.isOfKey(order.key, order.set);
    this.#answer(asker, order, null, !isOfKey);
  }

  #look(asker: Asker, order: CounterOrder, kind: 'COUNTER_LOOK' | keyof typeof ACTIONS): void {
    this.#read(order, ({ open, closed }) => {
      // Nobody asks for the value of a set that was never opened here, nor closes it.
      if (kind === 'COUNTER_LOOK') {
        if (open !== null || closed !== null) this.#answer(asker, order, open ?? closed, closed !== null);
      } else if (this.#isDone(ACTIONS[kind], { open, closed }))
        this.#answer(asker, order, open ?? closed, closed !== null);
      else if (kind !== 'COUNTER_CLOSE' || open !== null) this.#append(asker, order, ACTIONS[kind]);
    });
  }

  #isDone(action: SubAction, { open, closed }: Rows): boolean {
    if (action === 'open') return open !== null || closed !== null;
    if (action === 'close') return closed !== null;
    return closed === null || closed.expiresAt > 0;
  }

  /** Reads what is decided. The open row first: what is closed in between is found by its other row. */
  #read(order: CounterOrder, done: (rows: Rows) => void): void {
    const { key } = order;
    const counter = counterOf(order);
    const isWanted = (): boolean => this.#leader.isCurrent;
    this.#machine.read(openSubRow(counter, key), isWanted, (error, open) => {
      if (error !== null || !isWanted()) return;
      if (open !== null) return done({ open, closed: null });
      this.#machine.read(closedSubRow(counter, key), isWanted, (failure, closed) => {
        if (failure === null && isWanted()) done({ open, closed });
      });
    });
  }

  #append(asker: Asker, order: CounterOrder, action: SubAction): void {
    const isSame = (other: Waiting): boolean =>
      other.action === action && other.order.set === order.set && other.asker.epoch === asker.epoch;
    const known = this.#waiting.find(isSame);
    if (known !== undefined) {
      known.asker = asker;
      known.order = order;
      return;
    }
    if (!this.#leader.mayAppend) return;
    // Who does not know the entry would take it for damage.
    if (action === 'open' && this.#leader.protocolObstacle(SALT_PROTOCOL) !== '') return;
    const salted = Buffer.from(order.key);
    const command: Command = { kind: 'sub', action, salted, counter: counterOf(order) };
    const index = this.#leader.append(command);
    this.#waiting.push({ action, index, asker, order });
  }

  /** An entry was decided: answers those whose it was. */
  decided({ command, index }: Entry): void {
    if (command.kind !== 'sub' || this.#waiting.length === 0) return;
    const ready = this.#waiting.filter((one) => one.index <= index);
    this.#waiting = this.#waiting.filter((one) => one.index > index);
    for (const { asker, order } of ready) this.onOrder(asker, order);
  }

  #answer(asker: Asker, order: CounterOrder, row: StoredValue | null, closed: boolean): void {
    const value = narrow(countOf(row));
    const counterReply = { number: order.number, homeEpoch: asker.epoch, closed, value };
    this.#leader.send(asker.replica, { body: 'counterReply', counterReply }, order.home);
  }
}

function counterOf({ set, delta }: CounterOrder): CounterSet {
  return { id: set, delta: BigInt(delta) };
}
