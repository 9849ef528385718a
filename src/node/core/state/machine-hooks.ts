/** Defines how a state machine (machine.ts) and its parts reach their replica. */
import type { DiskError } from '../../../disk/disk.ts';
import type { Entry } from './entry.ts';
import type { EntryReader } from './entry-reader.ts';
import type { ExpiryCache } from './expiry-cache.ts';
import { DamagedRowError } from './layout.ts';
import type { WriteResult } from './result.ts';
import type { StoreEffect, StoreRead } from './store-queue.ts';
import type { ValueBudget } from './value-budget.ts';

/** The callbacks that the state machine needs from its replica. */
export interface MachineHooks {
  readonly budget: ValueBudget;
  readonly expiryCache: ExpiryCache;
  store(effect: StoreEffect): void;
  /**
   * Queues a store read. `isWanted` is called when the read reaches the front of the queue, and the read is
   * dropped if it returns false. A read without that callback runs before all reads that have one
   * (store-queue.ts).
   */
  read(read: StoreRead, isWanted?: () => boolean): void;
  /** Called after an entry is decided. `result` is null unless it has a request id or is a `prepare`. */
  onDecided(entry: Entry, result: WriteResult | null): void;
  /**
   * Called instead of `onDecided` after a plain entry was decided in place. Its write was new, and has taken effect.
   * Any plain entry may arrive through either hook. `entry` is valid until the log is next read.
   */
  onPlainDecided(entry: EntryReader): void;
  /** Returns true if the next plain entry is to be decoded like any other. Tests compare the two paths with it. */
  readonly skipsBytePath?: (() => boolean) | undefined;
  /** Called when the store has written the effects of all entries up to `index`. */
  onApplied(index: number): void;
  /**
   * Called when a committed write changes a value, with the size of its key (including keyspace) and value.
   */
  countClientBytes(bytes: number): void;
  /**
   * Called when a value that the next entry depends on has been read from the store, or the budget has room for
   * that entry, so that the machine can continue to decide entries.
   */
  resume(): void;
  onDamaged(reason: string): void;
  /** Called when a store read that the machine needs has failed. */
  onReadError(error: DiskError): void;
}

/** Decodes a row that was read from the store, and reports it if it is damaged. Returns null for an absent row. */
export function decodeOrReportDamage<T>(
  hooks: Pick<MachineHooks, 'onDamaged'>,
  decode: (row: Uint8Array, bytes: Uint8Array) => T,
  row: Uint8Array,
  bytes?: Uint8Array,
): T | null | 'damaged' {
  if (bytes === undefined) return null;
  try {
    return decode(row, bytes);
  } catch (error) {
    if (!(error instanceof DamagedRowError)) throw error;
    hooks.onDamaged(error.message);
    return 'damaged';
  }
}
