/**
 * Reads the stored values that a replica's undecided entries depend on, and keeps them until the state machine has
 * decided those entries.
 * INVARIANT: a value that was fetched from the store and cached is current: it is replaced or discarded when
 * a write of its key reaches the store, and the result of a read that overlapped a write of its key is not
 * cached.
 */
import { NO_BYTES, toLatin1 } from '../../../common/bytes.ts';
import type { DiskError } from '../../../disk/disk.ts';
import type { Dependency } from './apply.ts';
import { entryDependencies } from './apply-expiry.ts';
import type { Entry } from './entry.ts';
import type { StoredValue } from './layout.ts';
import type { ReplicaLog } from './log.ts';
import type { BatchValues, RowOverlay } from './row-overlay.ts';
import type { StoreRead } from './store-queue.ts';
import { FetchedValues, type ValueBudget } from './value-budget.ts';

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

/**
 * Returns a stored value without its bytes, unless it is a counter. Conditions need only a value's metadata,
 * and increments only a counter's bytes.
 */
function stripValueBytes(stored: StoredValue | null): StoredValue | null {
  if (stored === null || stored.kind === 'counter') return stored;
  const { kind, codec, version, epoch, expiresAt } = stored;
  return { kind, codec, value: NO_BYTES, version, epoch, expiresAt };
}

/** Fetches values for one state machine. A key's `name` is its bytes as Latin-1 text. */
export class Prefetcher {
  readonly #budget: ValueBudget;
  readonly #overlay: UnwrittenValues;
  readonly #hooks: PrefetcherHooks;
  /**
   * The values that were read from the store because undecided entries depend on them, by key. Their bytes
   * are omitted unless an entry needs them and the budget has room. Null means that the key is absent.
   */
  readonly #fetched: FetchedValues;
  /**
   * The number of undecided entries that depend on each key. It is only a hint: a wrong count can cause an
   * extra store read, but never a wrong value.
   */
  readonly #dependentCounts = new Map<string, number>();
  readonly #fetching = new Map<string, Fetch>();
  /** The index of the waiting entry for which the values for later entries were last requested. */
  #fetchedAheadAt = -1;
  #closed = false;

  constructor(budget: ValueBudget, overlay: UnwrittenValues, hooks: PrefetcherHooks) {
    this.#budget = budget;
    this.#overlay = overlay;
    this.#hooks = hooks;
    this.#fetched = new FetchedValues(budget);
  }

  /** True while a store read is running. */
  get isFetching(): boolean {
    return this.#fetching.size > 0;
  }

  /** Returns the fetched value of a key: null if the key is absent, and undefined if it has not been fetched. */
  get(name: string): StoredValue | null | undefined {
    return this.#fetched.get(name);
  }

  /** Starts fetching the values that a newly appended entry depends on. */
  prefetch(entry: Pick<Entry, 'command' | 'checksExpiry' | 'removesExpiryRows'>): void {
    // The row that a `finish` needs was written just before, and is usually still in memory.
    if (entry.command.kind === 'finish') return;
    for (const { key, needsBytes } of entryDependencies(entry)) {
      const name = toLatin1(key);
      this.#dependentCounts.set(name, (this.#dependentCounts.get(name) ?? 0) + 1);
      if (!this.#overlay.has(key)) this.#ensureFetched(name, key, needsBytes, false);
    }
  }

  /** Discards all fetched values, and forgets which entries depend on them. */
  clear(): void {
    this.#fetched.clear();
    this.#dependentCounts.clear();
  }

  /** Discards all fetched values. The results of running reads are ignored from now on. */
  close(): void {
    this.#closed = true;
    this.#fetched.clear();
  }

  /** Makes a running read of this key discard its result, because a write of the key has been decided. */
  onWriteDecided(name: string): void {
    const fetch = this.#fetching.get(name);
    if (fetch !== undefined) fetch.stale = true;
  }

  /**
   * Updates the prefetched values after the store has written a batch, whose values are then no longer kept
   * in memory. Values that were read earlier for the batch's keys are outdated, and undecided entries may
   * depend on the new ones.
   */
  onBatchWritten(batch: BatchValues): void {
    if (this.#dependentCounts.size + this.#fetched.size === 0) return;
    batch.forEachName((name, row) => {
      if (this.#dependentCounts.has(name)) this.#fetched.set(name, stripValueBytes(batch.valueAt(row)));
      else this.#fetched.delete(name);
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
      this.ensureAllFetched(entryDependencies(log.entryAt(index)).filter(({ needsBytes }) => !needsBytes));
    }
  }

  /**
   * Records that one entry fewer depends on a key, and evicts the key's prefetched value if no other entry
   * needs it.
   */
  release(key: Uint8Array): void {
    if (this.#dependentCounts.size + this.#fetched.size === 0) return;
    const name = toLatin1(key);
    const left = (this.#dependentCounts.get(name) ?? 1) - 1;
    if (left > 0) this.#dependentCounts.set(name, left);
    else {
      this.#dependentCounts.delete(name);
      this.#fetched.delete(name);
    }
  }

  /** Returns true if the values of all dependencies are in memory. Starts fetching those that are not. */
  ensureAllFetched(dependencies: readonly Dependency[]): boolean {
    let allFetched = true;
    for (const { key, needsBytes } of dependencies)
      if (!this.#overlay.has(key) && !this.#ensureFetched(toLatin1(key), key, needsBytes, needsBytes))
        allFetched = false;
    return allFetched;
  }

  #ensureFetched(name: string, key: Uint8Array, needsBytes: boolean, isAwaited: boolean): boolean {
    const fetched = this.#fetched.get(name);
    if (fetched !== undefined && (!needsBytes || fetched === null || fetched.value !== NO_BYTES)) return true;
    this.#fetch(name, key, needsBytes, isAwaited);
    return false;
  }

  #fetch(name: string, key: Uint8Array, needsBytes: boolean, isAwaited: boolean): void {
    const running = this.#fetching.get(name);
    if (running !== undefined) {
      running.needsBytes ||= needsBytes;
      running.isAwaited ||= isAwaited;
      return;
    }
    const fetch: Fetch = { stale: false, needsBytes, isAwaited };
    this.#fetching.set(name, fetch);
    this.#hooks.read(key, (error, bytes) => {
      if (this.#closed) return;
      this.#fetching.delete(name);
      if (error !== null) return this.#hooks.onReadError(error);
      if (!fetch.stale) {
        const value = this.#hooks.decode(key, bytes);
        if (value === 'damaged') return;
        // Bytes for which the budget has no room are read again when their entry can be decided.
        const keepsBytes = fetch.isAwaited || (fetch.needsBytes && this.#budget.mayPrefetch);
        this.#fetched.set(name, keepsBytes ? value : stripValueBytes(value));
      }
      this.#hooks.onRead();
    });
  }
}
