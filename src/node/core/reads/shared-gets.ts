/**
 * Gets that may be answered from the state, and wait for the end of the present event: those of one key are one read of the store. A hot key
 * is asked for many times in the same round of confirmations.
 * INVARIANT: a get never joins a read that the store may have begun: a write that was decided since would be missing.
 */

import { toLatin1 } from '../../../common/bytes.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Replica } from '../replication/index.ts';
import { answerOf, failedRead, type SubSet } from '../state/index.ts';
import type { AtLeader } from './at-leader.ts';

interface Waiting {
  readonly handle: RequestHandle;
  /** Age of the state that was good enough, which a stale read is told, ms. */
  readonly stalenessMs: number;
  /** It need not be linearizable. */
  readonly weak: boolean;
}

interface Group {
  readonly key: Uint8Array;
  readonly all: Waiting[];
}

/** The gets of one replica. */
export class SharedGets {
  readonly #atLeader: () => AtLeader | null;
  readonly #counts: { sharedReads: number };
  readonly #replica: Replica;
  #groups = new Map<string, Group>();

  constructor(replica: Replica, atLeader: () => AtLeader | null, counts: { sharedReads: number }) {
    this.#replica = replica;
    this.#atLeader = atLeader;
    this.#counts = counts;
  }

  get isIdle(): boolean {
    return this.#groups.size === 0;
  }

  /** Takes a get: the state of now is new enough for it. `weak`: it need not be linearizable. */
  add(handle: RequestHandle, key: Uint8Array, stalenessMs = 0, weak = false): void {
    const text = toLatin1(key);
    const group = this.#groups.get(text);
    if (group === undefined) this.#groups.set(text, { key, all: [{ handle, stalenessMs, weak }] });
    else group.all.push({ handle, stalenessMs, weak });
    this.#replica.hasReads = true;
    this.#replica.touch();
  }

  /** Reads each key once. */
  flush(): void {
    if (this.#groups.size === 0) return;
    const groups = this.#groups;
    this.#groups = new Map();
    for (const group of groups.values()) this.#read(group);
  }

  #read({ key, all }: Group): void {
    const { host, partition, machine } = this.#replica;
    const set = machine.salts.subSetOf(key);
    if (set !== null) {
      for (const waiting of all) this.#sum(key, set, waiting);
      return;
    }
    const { revision } = machine.salts;
    this.#counts.sharedReads += all.length - 1;
    const wanted = (): boolean => all.some(({ handle }) => host.isOpen(handle));
    machine.read(key, wanted, (error, stored, index) => {
      if (error !== null) {
        for (const { handle } of all) host.fail(handle, failedRead(partition, error));
        return;
      }
      // What was read may be a part of a counter that was salted meanwhile, or of one that is not any more.
      if (machine.salts.revision !== revision) return this.#again(key, all);
      const found = answerOf(stored, partition, index);
      found.salts = this.#atLeader()?.salting.copiesOf(key) ?? null;
      for (const { handle, stalenessMs } of all)
        host.reply(handle, { result: 'value', value: stalenessMs === 0 ? found : { ...found, stalenessMs } });
    });
  }

  #again(key: Uint8Array, all: readonly Waiting[]): void {
    for (const { handle, stalenessMs, weak } of all) this.add(handle, key, stalenessMs, weak);
  }

  /** Has the leader sum a salted counter up; a follower does not hear of all that sums have to show. */
  #sum(key: Uint8Array, set: SubSet, waiting: Waiting): void {
    const { handle, stalenessMs, weak } = waiting;
    const led = this.#atLeader();
    if (led === null)
      return this.#replica.redirect(handle, 'UNAVAILABLE', 'a salted counter is read at its leader');
    led.salting.sum(handle, key, set, weak, (sum) => {
      if (sum === null) this.#again(key, [waiting]);
      else this.#replica.host.reply(handle, { result: 'value', value: { ...sum, stalenessMs } });
    });
  }

  /** This replica answers nothing any more. */
  end(): void {
    const groups = this.#groups;
    this.#groups = new Map();
    const { host, partition } = this.#replica;
    for (const { all } of groups.values())
      for (const { handle } of all) host.fail(handle, failedRead(partition, null));
  }
}
