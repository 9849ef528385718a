/**
 * All that one leader does about salted keys. As their home it has keys with copies (home-copies.ts) and counters with sub-counters
 * (home-counters.ts); for other homes it holds copies (held-copies.ts) and sub-counters (sub-counters.ts, sub-sweep.ts).
 * INVARIANT: it is the leader's `gate` whenever a key of this partition is salted or about to be; otherwise no write comes here.
 */

import type { Replica as ReplicaName } from '../../../common/topology.ts';
import type { PeerMessage, SaltOperation, Salts } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Leader, Proposal, ReadIndex, Replica, WriteGate, WritePath } from '../replication/index.ts';
import { type Command, type Entry, isSubSet, type SaltSet, type SubSet } from '../state/index.ts';
import type { SumDone } from './counter-sums.ts';
import { HeldCopies } from './held-copies.ts';
import type { Home } from './home.ts';
import { HomeCopies } from './home-copies.ts';
import { HomeCounters } from './home-counters.ts';
import type { SaltReport } from './salted-key.ts';
import { SubCounters } from './sub-counters.ts';
import { SubSweep } from './sub-sweep.ts';

/** The salted keys of one leadership. */
export class Salting implements WriteGate {
  readonly keyCopies: HomeCopies;
  readonly counters: HomeCounters;
  readonly held: HeldCopies;
  readonly #subs: SubCounters;
  readonly #sweep: SubSweep;
  readonly #replica: Replica;
  readonly #leader: Leader;

  constructor(
    replica: Replica,
    leader: Leader,
    writes: WritePath,
    readIndex: ReadIndex,
    counts: { keyCopyBytes: number },
  ) {
    this.#replica = replica;
    this.#leader = leader;
    const home: Home = {
      enlist: () => {
        leader.gate = this;
      },
      resume: (proposal) => writes.take(proposal),
      count: () => this.size,
      isCounter: (key) => this.counters.has(key),
      hasCopies: (key) => this.keyCopies.setOf(key) !== null,
      tell: (handle, salts) => this.#tell(handle, salts),
    };
    this.keyCopies = new HomeCopies(replica, leader, readIndex, home);
    this.counters = new HomeCounters(replica, leader, readIndex, home);
    this.held = new HeldCopies(replica, leader, readIndex, counts);
    this.#subs = new SubCounters(replica, leader, readIndex, this.counters);
    this.#sweep = new SubSweep(replica, leader, this.counters.orders);
    const { machine, log } = replica;
    for (const [name, set] of machine.salts.all()) this.#inherit(Buffer.from(name, 'latin1'), set, 0);
    for (const { command, index } of log.entriesAbove(machine.decidedIndex))
      if (command.kind === 'salt') this.#inherit(command.salted, command.set, index);
  }

  /** `index`: of its entry; 0: it is decided. */
  #inherit(key: Uint8Array, set: SaltSet, index: number): void {
    if (isSubSet(set)) this.counters.inherit(key, set, index === 0 ? 'salted' : 'setting');
    else this.keyCopies.inherit(key, set, index);
  }

  /** Salted keys that are at home here. */
  get size(): number {
    return this.keyCopies.size + this.counters.size;
  }

  /** What is salted here, for those who look at it. */
  report(): SaltReport[] {
    return [...this.keyCopies.report(), ...this.counters.report()];
  }

  /** Salts or unsalts a key for a client, who is told once that is decided. */
  request(handle: RequestHandle, key: Uint8Array, salt: SaltOperation): void {
    if (this.#replica.host.diskFull)
      this.#replica.refuse(handle, 'DISK_FULL', 'the leader has no disk space', 1_000);
    else if (salt.counter === true || this.counters.has(key)) this.counters.request(handle, key, salt);
    else this.keyCopies.request(handle, key, salt.copies);
  }

  #tell(handle: RequestHandle, salts: Salts): void {
    const { host, partition, machine } = this.#replica;
    const version = machine.decidedIndex;
    host.succeed(handle, {
      ...{ partition, epoch: this.#leader.epoch, version, index: version, durability: 'quorum', logTime: 0 },
      ...{ duplicate: false, counter: 0, conditionFailed: false, items: [], repeated: false },
      salts,
    });
  }

  /** Takes an order of the leader of another partition, or its answer to one. */
  onMessage(from: ReplicaName, message: PeerMessage): void {
    const { body, epoch } = message;
    if (body === 'copyOrder') this.held.onOrder({ replica: from, epoch }, message.copyOrder!);
    else if (body === 'copyReply') this.keyCopies.orders.onReply(from, epoch, message.copyReply!);
    else if (body === 'counterOrder') this.#subs.onOrder({ replica: from, epoch }, message.counterOrder!);
    else if (body === 'counterReply') this.counters.orders.onReply(message.counterReply!);
  }

  /** An entry about salts was decided, or any entry while this is the gate. */
  decided(entry: Entry): void {
    this.keyCopies.decided(entry);
    this.counters.decided(entry);
    this.#subs.decided(entry);
    this.#sweep.decided(entry);
  }

  tick(): void {
    this.keyCopies.tick();
    this.counters.tick();
    this.#sweep.tick();
    if (this.size === 0) this.#leader.gate = null;
  }

  end(): void {
    this.keyCopies.end();
    this.held.end();
    this.counters.end();
  }

  // ---------------------------------------------------------------- what writes and reads ask

  holds(proposal: Proposal): boolean {
    return this.counters.holds(proposal) || this.keyCopies.holds(proposal);
  }

  mayExpire(key: Uint8Array): boolean {
    return this.keyCopies.mayExpire(key);
  }

  appended(command: Command, index: number): void {
    this.keyCopies.appended(command, index);
    this.counters.appended(command);
  }

  subCountersOf(key: Uint8Array): Salts | null {
    return this.counters.of(key);
  }

  copiesOf(key: Uint8Array): Salts | null {
    return this.keyCopies.of(key);
  }

  sum(handle: RequestHandle, key: Uint8Array, set: SubSet, weak: boolean, done: SumDone): void {
    this.counters.sums.add(handle, key, set, weak, done);
  }
}
