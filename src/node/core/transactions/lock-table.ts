/**
 * Tracks the locks of a partition as of the end of its leader's log. The state machine knows only the decided
 * locks, but a leader must respect a lock from the moment that it appends the `prepare` entry, because it may
 * acknowledge a later write before that entry is decided.
 * INVARIANT: a lock is in the table from the append of its `prepare` entry until the append of its `finish`
 * entry, or until the state machine refuses the `prepare`.
 */

import { assert } from '../../../common/errors.ts';
import {
  type Command,
  endsLock,
  type Footprint,
  FootprintIndex,
  footprintBytes,
  footprintOfPrepare,
} from '../state/index.ts';
import type { TransactionContext, TransactionUsage } from './context.ts';

/** The locks of a part whose `prepare` entry, at `index`, may still be undecided. */
export interface HeldLock {
  readonly id: string;
  readonly index: number;
  readonly footprint: Footprint;
  /** When this leader took or inherited the lock, in ms on the core's clock. */
  readonly since: number;
}

/** The locks that one leadership must respect. */
export class LockTable {
  readonly #context: TransactionContext;
  readonly #usage: TransactionUsage;
  readonly #byId = new Map<string, HeldLock>();
  readonly footprints = new FootprintIndex<HeldLock>();
  /** The keys that each undecided `finish` entry writes, by the entry's index. */
  readonly #finishing = new Map<number, readonly string[]>();
  /** The approximate size of the locks. */
  bytes = 0;

  /** Inherits the locks of the decided state and of the undecided entries. */
  constructor(context: TransactionContext) {
    this.#context = context;
    this.#usage = context.usage;
    const { machine, log } = context.replica;
    for (const { id, index, footprint } of machine.transactions.locks.values())
      this.#add(id, index, footprint);
    for (const { command, index } of log.entriesAbove(machine.decidedIndex)) this.onAppended(command, index);
  }

  get size(): number {
    return this.#byId.size;
  }

  get isEmpty(): boolean {
    return this.#byId.size + this.#finishing.size === 0;
  }

  get(id: string): HeldLock | undefined {
    return this.#byId.get(id);
  }

  all(): Iterable<HeldLock> {
    return this.#byId.values();
  }

  /** Returns the user keys, as latin1 strings, that the undecided `finish` entry at `index` writes. */
  writesOfFinish(index: number): readonly string[] {
    return this.#finishing.get(index) ?? [];
  }

  onAppended(command: Command, index: number): void {
    if (command.kind === 'prepare') this.#add(command.id, index, footprintOfPrepare(command));
    if (command.kind !== 'finish') return;
    const lock = this.#byId.get(command.id);
    if (lock === undefined || !endsLock(command, lock)) return;
    this.#finishing.set(index, command.vote > 0 ? lock.footprint.writes : []);
    this.delete(lock);
  }

  /** Records that the `finish` entry at `index` is decided. */
  onFinishDecided(index: number): void {
    this.#finishing.delete(index);
  }

  #add(id: string, index: number, footprint: Footprint): void {
    // An inherited `prepare` entry with this id may be undecided here, although its leader saw it refused.
    const refused = this.#byId.get(id);
    if (refused !== undefined) this.delete(refused);
    const lock = { id, index, footprint, since: this.#context.host.now };
    this.#byId.set(id, lock);
    this.footprints.add(lock);
    this.#account(footprintBytes(footprint));
  }

  delete(lock: HeldLock): void {
    assert(this.#byId.get(lock.id) === lock, 'only a held lock is released');
    this.#byId.delete(lock.id);
    this.footprints.delete(lock);
    this.#account(-footprintBytes(lock.footprint));
  }

  #account(bytes: number): void {
    this.bytes += bytes;
    this.#usage.lockBytes += bytes;
  }

  end(): void {
    for (const lock of this.#byId.values()) this.delete(lock);
  }
}
