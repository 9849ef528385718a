/**
 * Gets that may be answered from the state, and wait for the end of the present event: those of one key are one read of the store. A hot key
 * is asked for many times in the same round of confirmations.
 * INVARIANT: a get never joins a read that the store may have begun: a write that was decided since would be missing.
 */

import { toLatin1 } from '../../../common/bytes.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Replica } from '../replication/index.ts';
import { buildGetReply, readError, type SubCounterSet } from '../state/index.ts';
import type { LeaderContext } from './leader-context.ts';

interface PendingGet {
  readonly handle: RequestHandle;
  /** Age of the state that was good enough, which a stale read is told, ms. */
  readonly stalenessMs: number;
  /** It need not be linearizable. */
  readonly weak: boolean;
}

interface KeyGroup {
  readonly key: Uint8Array;
  readonly gets: PendingGet[];
}

/** The gets of one replica. */
export class SharedGets {
  readonly #leaderContext: () => LeaderContext | null;
  readonly #counts: { sharedReads: number };
  readonly #replica: Replica;
  #groups = new Map<string, KeyGroup>();

  constructor(replica: Replica, leaderContext: () => LeaderContext | null, counts: { sharedReads: number }) {
    this.#replica = replica;
    this.#leaderContext = leaderContext;
    this.#counts = counts;
  }

  get isIdle(): boolean {
    return this.#groups.size === 0;
  }

  /** Takes a get: the state of now is new enough for it. `weak`: it need not be linearizable. */
  add(handle: RequestHandle, key: Uint8Array, stalenessMs = 0, weak = false): void {
    const text = toLatin1(key);
    const group = this.#groups.get(text);
    if (group === undefined) this.#groups.set(text, { key, gets: [{ handle, stalenessMs, weak }] });
    else group.gets.push({ handle, stalenessMs, weak });
    this.#replica.hasReads = true;
    this.#replica.markDirty();
  }

  /** Reads each key once. */
  flush(): void {
    if (this.#groups.size === 0) return;
    const groups = this.#groups;
    this.#groups = new Map();
    for (const group of groups.values()) this.#read(group);
  }

  #read({ key, gets }: KeyGroup): void {
    const { host, partition, machine } = this.#replica;
    const set = machine.salts.subCounterSetOf(key);
    if (set !== null) {
      for (const pending of gets) this.#sum(key, set, pending);
      return;
    }
    const { revision } = machine.salts;
    this.#counts.sharedReads += gets.length - 1;
    const isWanted = (): boolean => gets.some(({ handle }) => host.isOpen(handle));
    machine.read(key, isWanted, (error, stored, index) => {
      if (error !== null) {
        for (const { handle } of gets) host.fail(handle, readError(partition, error));
        return;
      }
      // What was read may be a part of a counter that was salted meanwhile, or of one that is not any more.
      if (machine.salts.revision !== revision) return this.#requeue(key, gets);
      const found = buildGetReply(stored, partition, index);
      found.salts = this.#leaderContext()?.salting.copiesOf(key) ?? null;
      for (const { handle, stalenessMs } of gets)
        host.reply(handle, { result: 'value', value: stalenessMs === 0 ? found : { ...found, stalenessMs } });
    });
  }

  #requeue(key: Uint8Array, gets: readonly PendingGet[]): void {
    for (const { handle, stalenessMs, weak } of gets) this.add(handle, key, stalenessMs, weak);
  }

  /** Has the leader sum a salted counter up; a follower does not hear of all that sums have to show. */
  #sum(key: Uint8Array, set: SubCounterSet, pending: PendingGet): void {
    const { handle, stalenessMs, weak } = pending;
    const context = this.#leaderContext();
    if (context === null)
      return this.#replica.redirect(handle, 'UNAVAILABLE', 'a salted counter must be read from its leader');
    context.salting.sum(handle, key, set, weak, (sum) => {
      if (sum === null) this.#requeue(key, [pending]);
      else this.#replica.host.reply(handle, { result: 'value', value: { ...sum, stalenessMs } });
    });
  }

  /** This replica answers nothing any more. */
  end(): void {
    const groups = this.#groups;
    this.#groups = new Map();
    const { host, partition } = this.#replica;
    for (const { gets } of groups.values())
      for (const { handle } of gets) host.fail(handle, readError(partition, null));
  }
}
