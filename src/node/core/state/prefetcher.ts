/**
 * Reads the stored values that a replica's undecided entries depend on, and keeps them until the state machine has
 * decided those entries.
 * INVARIANT: a value that was fetched from the store and cached is current: it is replaced or discarded when
 * a write of its key reaches the store, and the result of a read that overlapped a write of its key is not
 * cached.
 */
import { NO_BYTES } from '../../../common/bytes/bytes.ts';
import type { DiskError } from '../../../disk/disk.ts';
import type { Dependency } from './apply.ts';
import { entryDependencies } from './apply-expiry.ts';
import type { Entry } from './entry.ts';
import { type Keyed, KeyTable } from './key-table.ts';
import type { StoredValue } from './layout.ts';
import type { ReplicaLog } from './log.ts';
import type { BatchValues, RowOverlay } from './row-overlay.ts';
import type { StoreRead } from './store-queue.ts';
import type { ValueBudget } from './value-budget.ts';

/** While an entry waits for a store read, the reads of this many entries after it are started too. */
export const FETCH_AHEAD_ENTRIES = 64;

/** The callbacks that a prefetcher needs from its state machine. */
export interface PrefetcherHooks {
  /** Reads the row of a key from the store. */
  read(key: Uint8Array, done: StoreRead['done']): void;
  /** Decodes a row that was read, and reports it if it is damaged. Returns null for an absent key. */
  decode(key: Uint8Array, bytes: Uint8Array | undefined): StoredValue | null | 'damaged';
  onReadError(error: DiskError): void;
  /** Called when a read has ended without an error or damage. */
  onRead(): void;
}

/** The decided writes that the store has not completed. Their keys need not be read. */
type UnwrittenValues = Pick<RowOverlay, 'has'>;

interface Fetch {
  /**
   * True if the key was written while its value was being read from the store. The value read is then
   * discarded.
   */
  stale: boolean;
  /** True if the value's bytes are needed in addition to its metadata. */
  needsBytes: boolean;
  /** True if the next entry to be decided needs those bytes. */
  isAwaited: boolean;
}

/** A key that undecided entries depend on, whose value is known, or that is being read. */
interface Needed extends Keyed<Needed> {
  /**
   * The number of undecided entries that depend on the key. It is only a hint: a wrong count can cause an
   * extra store read, but never a wrong value.
   */
  dependents: number;
  /**
   * The value in the store: null if the key is absent, and undefined if it is not known. Its bytes are omitted
   * unless an entry needs them and the budget has room. Change it only through `#setValue`.
   */
  value: StoredValue | null | undefined;
  /** The running read of the key, or null. */
  fetch: Fetch | null;
}

/**
 * Returns a stored value without its bytes, unless it is a counter. Conditions need only a value's metadata,
 * and increments only a counter's bytes.
 */
function stripValueBytes(stored: StoredValue | null): StoredValue | null {
  if (stored === null || stored.kind === 'counter') return stored;
  const { kind, codec, version, epoch, expiresAt } = stored;
  return { kind, codec, value: NO_BYTES, version, epoch, expiresAt };
}

/** Fetches values for one state machine. */
export class Prefetcher {
  readonly #budget: ValueBudget;
  readonly #overlay: UnwrittenValues;
  readonly #hooks: PrefetcherHooks;
  readonly #needed = new KeyTable<Needed>();
  #runningFetches = 0;
  /** The index of the waiting entry for which the values for later entries were last requested. */
  #fetchedAheadAt = -1;
  /** The last missing key of the entry that waits, and that entry's index. */
  #awaited: { readonly index: number; readonly needed: Needed } | null = null;
  #closed = false;

  constructor(budget: ValueBudget, overlay: UnwrittenValues, hooks: PrefetcherHooks) {
    this.#budget = budget;
    this.#overlay = overlay;
    this.#hooks = hooks;
  }

  /** True while a store read is running. */
  get isFetching(): boolean {
    return this.#runningFetches > 0;
  }

  /** Returns the fetched value of a key: null if the key is absent, and undefined if it has not been fetched. */
  get(key: Uint8Array): StoredValue | null | undefined {
    return this.#needed.find(key)?.value;
  }

  /** Starts fetching the values that a newly appended entry depends on. */
  prefetch(entry: Pick<Entry, 'command' | 'checksExpiry' | 'removesExpiryRows'>): void {
    // The row that a `finish` needs was written just before, and is usually still in memory.
    if (entry.command.kind === 'finish') return;
    for (const { key, needsBytes } of entryDependencies(entry)) {
      const needed = this.#need(key);
      needed.dependents++;
      if (!this.#overlay.has(key)) this.#ensureFetched(needed, needsBytes, false);
    }
  }

  /** Discards all fetched values, and forgets which entries depend on them. */
  clear(): void {
    this.#awaited = null;
    for (const needed of this.#needed.toArray()) {
      needed.dependents = 0;
      this.#setValue(needed, undefined);
    }
  }

  /** Discards all fetched values. The results of running reads are ignored from now on. */
  close(): void {
    this.#closed = true;
    this.clear();
  }

  /** Makes a running read of the key in `[start, end)` discard its result, because a write of it has been decided. */
  onWriteDecided(bytes: Uint8Array, start: number, end: number): void {
    const fetch = this.#needed.find(bytes, start, end)?.fetch;
    if (fetch) fetch.stale = true;
  }

  /**
   * Updates the prefetched values after the store has written a batch, whose values are then no longer kept
   * in memory. Values that were read earlier for the batch's keys are outdated, and undecided entries may
   * depend on the new ones.
   */
  onBatchWritten(batch: BatchValues): void {
    if (this.#needed.isEmpty) return;
    batch.forEachKey((bytes, start, end, row) => {
      const needed = this.#needed.find(bytes, start, end);
      if (needed === undefined) return;
      this.#setValue(needed, needed.dependents > 0 ? stripValueBytes(batch.valueAt(row)) : undefined);
    });
  }

  /**
   * While the entry at index `waiting` waits for a store read, starts the reads that the entries after it need, up
   * to index `limit`. This matters for entries recovered at startup, whose values were never prefetched. Plain entries
   * are left to replaced-expiries.ts.
   */
  fetchAhead(log: ReplicaLog, waiting: number, limit: number): void {
    // Every value that arrives resumes the machine. Going through the entries each time would take quadratic time.
    if (this.#fetchedAheadAt === waiting) return;
    this.#fetchedAheadAt = waiting;
    const last = Math.min(limit, waiting + FETCH_AHEAD_ENTRIES);
    for (let index = waiting + 1; index <= last; index++) {
      if (log.read(index).isPlain) continue;
      this.#fetchMissing(entryDependencies(log.entryAt(index)).filter(({ needsBytes }) => !needsBytes));
    }
  }

  /**
   * Records that one entry fewer depends on a key, and evicts the key's prefetched value if no other entry
   * needs it.
   */
  release(key: Uint8Array): void {
    const needed = this.#needed.find(key);
    if (needed === undefined) return;
    if (needed.dependents > 0) needed.dependents--;
    if (needed.dependents === 0) this.#setValue(needed, undefined);
  }

  /** Returns true if the values of all dependencies of the entry at `index` are in memory. Starts fetching those that are not. */
  ensureAllFetched(index: number, dependencies: readonly Dependency[]): boolean {
    // Every value that arrives resumes the machine. Looking up all keys of a batch each time would take quadratic time.
    if (this.#awaited?.index === index && this.#awaited.needed.fetch !== null) return false;
    const needed = this.#fetchMissing(dependencies);
    this.#awaited = needed === null ? null : { index, needed };
    return needed === null;
  }

  /** Starts fetching the values that are not in memory. Returns the record of the last one, or null if none is missing. */
  #fetchMissing(dependencies: readonly Dependency[]): Needed | null {
    let missing: Needed | null = null;
    for (const { key, needsBytes } of dependencies) {
      if (this.#overlay.has(key)) continue;
      const needed = this.#need(key);
      if (!this.#ensureFetched(needed, needsBytes, needsBytes)) missing = needed;
    }
    return missing;
  }

  /** Returns the record of a key, which is new if there was none. */
  #need(key: Uint8Array): Needed {
    const known = this.#needed.find(key);
    if (known !== undefined) return known;
    const needed = { key, next: undefined, dependents: 0, value: undefined, fetch: null };
    this.#needed.add(needed);
    return needed;
  }

  /** Replaces a key's value and counts its bytes. Removes the record if nothing is left in it. */
  #setValue(needed: Needed, value: Needed['value']): void {
    this.#budget.fetchedBytes += (value?.value.length ?? 0) - (needed.value?.value.length ?? 0);
    needed.value = value;
    if (value === undefined && needed.dependents === 0 && needed.fetch === null) this.#needed.delete(needed);
  }

  #ensureFetched(needed: Needed, needsBytes: boolean, isAwaited: boolean): boolean {
    const { value, fetch } = needed;
    if (value !== undefined && (!needsBytes || value === null || value.value !== NO_BYTES)) return true;
    if (fetch === null) this.#fetch(needed, { stale: false, needsBytes, isAwaited });
    else {
      fetch.needsBytes ||= needsBytes;
      fetch.isAwaited ||= isAwaited;
    }
    return false;
  }

  #fetch(needed: Needed, fetch: Fetch): void {
    needed.fetch = fetch;
    this.#runningFetches++;
    this.#hooks.read(needed.key, (error, bytes) => {
      if (this.#closed) return;
      const read = error !== null || fetch.stale ? undefined : this.#hooks.decode(needed.key, bytes);
      needed.fetch = null;
      this.#runningFetches--;
      if (read === undefined || read === 'damaged') this.#setValue(needed, needed.value);
      else {
        // Bytes for which the budget has no room are read again when their entry can be decided.
        const keepsBytes = fetch.isAwaited || (fetch.needsBytes && this.#budget.mayPrefetch);
        this.#setValue(needed, keepsBytes ? read : stripValueBytes(read));
      }
      if (error !== null) this.#hooks.onReadError(error);
      else if (read !== 'damaged') this.#hooks.onRead();
    });
  }
}
