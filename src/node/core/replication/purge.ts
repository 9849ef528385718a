/**
 * Deletes the values and expiry rows of the keys that a split has moved to another partition. Each replica does this on its
 * own, and starts again after a restart, a snapshot or a further split (docs/internals/store.md, "Purges").
 * INVARIANT: the deletions follow the batch that has the `split` entry, and precede the one that sets `isPurged`. A crash
 * leaves a prefix of the batches, so no replayed entry reads a purged key, and the flag never outlives a deletion.
 * INVARIANT: each cleared range lies within one table, so every batch of the state machine also has a key outside it, as
 * `ClearOptions.filter` requires.
 */
import type { RowRange } from '../../store/index.ts';
import { INTERNAL_KEY_PREFIX, isMovedRow, storeRange, TABLE_EXPIRIES, TABLE_VALUES } from '../state/index.ts';
import type { Replica } from './replica.ts';

/** The pause after a purge has failed, for example for lack of file descriptors. */
const RETRY_MS = 1_000;

/** Runs the purges of one replica, one at a time. */
export class Purge {
  readonly #replica: Replica;
  #isRunning = false;
  #retryAt = 0;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** True unless a purge is waiting for `tick` to start it. */
  get isIdle(): boolean {
    const replica = this.#replica;
    return replica.machine.ownership.isPurged || this.#isRunning || replica.isDropped || !replica.usable;
  }

  /** Starts a purge if one is due. */
  tick(): void {
    if (this.isIdle) return;
    const { host, machine, partition } = this.#replica;
    if (host.now < this.#retryAt || machine.appliedIndex < machine.ownership.splits.at(-1)!.index) return;
    const { from } = storeRange(partition, machine.generation, TABLE_VALUES);
    const clientValues = { from, to: machine.keyOf(TABLE_VALUES, Uint8Array.of(INTERNAL_KEY_PREFIX)) };
    this.#clear([clientValues, storeRange(partition, machine.generation, TABLE_EXPIRIES)]);
  }

  #clear([range, ...remaining]: readonly RowRange[]): void {
    const replica = this.#replica;
    const { host, machine, partition } = replica;
    if (range === undefined) {
      machine.markPurged();
      replica.isReportDue = true;
      return;
    }
    const { ownership } = machine;
    // A snapshot or a split replaces the ownership. An index jump keeps it, together with the rows.
    const isAbandoned = (): boolean =>
      replica.machine.ownership !== ownership || replica.isDropped || !replica.usable;
    this.#isRunning = true;
    host.store({
      kind: 'clear',
      ...range,
      filter: (key) => isMovedRow(partition, ownership, key),
      isAbandoned,
      collectsValues: true,
      done: (error) => {
        this.#isRunning = false;
        if (isAbandoned()) return this.tick();
        if (error === null) return this.#clear(remaining);
        this.#retryAt = host.now + RETRY_MS;
        replica.onReadError('the rows to purge', error);
      },
    });
  }
}
