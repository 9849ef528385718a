/**
 * The replicated state machine of a replica. A replica gets a new machine whenever it installs a snapshot.
 * The machine decides entries in log order, that is, computes their results (conditions, counters,
 * deduplication), and writes their effects to the store asynchronously. Decisions depend only on the log and
 * the store, so every replica makes the same ones. The machine knows nothing about leaders or clients; it
 * passes results to the `onDecided` hook.
 * INVARIANT: only entries that are committed and locally durable are decided; decidedIndex >= appliedIndex.
 * INVARIANT: `#overlay` holds exactly the decided writes that the store has not completed, so lookups check
 * it first.
 * INVARIANT: the bytes of stored values that entries read or copy count towards the node's `ValueBudget`.
 */
import { NO_BYTES, toLatin1 } from '../../../common/bytes.ts';
import { assert } from '../../../common/errors.ts';
import { CLIENT_ID_BYTES, VALUE_LOG_BYTES_MIN } from '../../../common/limits.ts';
import {
  SESSION_ARCHIVE_PROTOCOL,
  TRANSACTION_PROTOCOL,
  UNGATED_PROTOCOL,
} from '../../../common/protocol-versions.ts';
import { DiskError } from '../../../disk/disk.ts';
import type { StoreView, StoreWrite, ViewScope } from '../../store/index.ts';
import { encodeTrailer } from './applied-trailer.ts';
import { applyRequest, type Dependency, hasImplicitOutcome, isBlind } from './apply.ts';
import {
  applyCheckingExpiry,
  applyExpireKeys,
  type ExpiringValues,
  entryDependencies,
  removingExpiryRows,
} from './apply-expiry.ts';
import { applySalt } from './apply-salts.ts';
import { applyStep, lacksPreparedRow, lockedDependencies } from './apply-transactions.ts';
import type { DedupTable } from './dedup-table.ts';
import {
  type Entry,
  isSaltCommand,
  isSessionCommand,
  isTransactionCommand,
  type RequestId,
} from './entry.ts';
import type { EpochStarts } from './epoch-starts.ts';
import {
  type AppliedMark,
  addRowChecksum,
  DamagedRowError,
  decodeValue,
  encodeApplied,
  encodeValue,
  expiryRow,
  isBookkeepingKey,
  resultRow,
  type StoredValue,
  storeKey,
  storeRange,
  TABLE_DEDUP,
  TABLE_EPOCHS,
  TABLE_EXPIRIES,
  TABLE_META,
  TABLE_OUTCOMES,
  TABLE_RESULTS,
  TABLE_VALUES,
} from './layout.ts';
import type { ReplicaLog } from './log.ts';
import { NewExpiries } from './new-expiries.ts';
import { encodeOutcome, type KeyEffect, type Outcomes, outcomeRow } from './outcomes.ts';
import { Overlay } from './overlay.ts';
import { PendingReads } from './pending-reads.ts';
import { Prefetcher } from './prefetcher.ts';
import { decodeResultRow, encodeResult, type WriteResult } from './result.ts';
import type { SaltSets } from './salt-sets.ts';
import { applySessionCommand, deleteExpiredResults, type SessionState } from './session-archive.ts';
import type { StoreEffect, StoreRead } from './store-queue.ts';
import type { TransactionState } from './transaction-state.ts';
import type { ValueBudget } from './value-budget.ts';

/** The callbacks that the state machine needs from its replica. */
export interface MachineHooks {
  readonly budget: ValueBudget;
  store(effect: StoreEffect): void;
  /**
   * Queues a store read. `isWanted` is called when the read reaches the front of the queue, and the read is
   * dropped if it returns false. A read without that callback runs before all reads that have one
   * (store-queue.ts).
   */
  read(read: StoreRead, isWanted?: () => boolean): void;
  /** Called after an entry is decided. `result` is null unless it has a request id or is a `prepare`. */
  onDecided(entry: Entry, result: WriteResult | null): void;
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

/** The initial state of a state machine, as of `mark`, the last entry that the store has applied. */
export interface MachineState {
  readonly mark: AppliedMark;
  readonly dedup: DedupTable;
  readonly epochs: EpochStarts;
  readonly salts: SaltSets;
  readonly transactions: TransactionState;
  readonly outcomes: Outcomes;
  /** The log index as of which the dedup table was last written to the store. */
  readonly checkpointIndex: number;
}

/**
 * A pending write or deletion of a row in the results table, which keeps the results of writes for their
 * retries.
 */
interface ResultRow {
  /** The result to store, or null if the row is to be deleted. */
  readonly result: WriteResult | null;
  /** True if the store may already contain this row from an earlier batch. */
  readonly isStored: boolean;
}

/** A decided write of a value. */
interface ValueWrite extends KeyEffect {
  /** True if only the value's metadata changes (`StoreWrite.isRenewal`). */
  readonly isRenewal: boolean;
}

/** The contents of one write batch that was submitted to the store. */
interface Batch {
  readonly index: number;
  readonly values: ReadonlyMap<string, ValueWrite>;
  readonly results: ReadonlyMap<string, ResultRow>;
  readonly withDedup: boolean;
  /** The batch's part of `ValueBudget.rewrittenBytes`. */
  readonly rewrittenBytes: number;
}

/**
 * A store batch is written without waiting for the next timer tick only if it has this many rows, or
 * `BATCH_BYTES_MIN` bytes of values. Each batch costs a round trip to the store's thread, and an extra row
 * that records the applied index.
 */
const BATCH_ROWS_MIN = 1_024;
const BATCH_BYTES_MIN = 256 * 1024;

/**
 * Startup must replay the log from the index at which the dedup table was last stored. To shorten that
 * replay, the table is also stored between checkpoints: a store batch includes it once the bytes of values
 * written since it was last stored reach this number times the table's entries (plus `DEDUP_ENTRIES_BASE`).
 * This adds about 1% to the bytes written.
 */
const BYTES_PER_DEDUP_ENTRY = 1_024;
const DEDUP_ENTRIES_BASE = 16;

function resultName(client: string, sequence: number): string {
  return `${client}${sequence}`;
}

/**
 * Decides the log entries of one replica, and applies them to one generation (complete set) of its rows in
 * the store.
 */
export class Machine {
  readonly partition: number;
  readonly generation: number;
  readonly dedup: DedupTable;
  readonly epochs: EpochStarts;
  readonly salts: SaltSets;
  readonly transactions: TransactionState;
  readonly outcomes: Outcomes;
  /**
   * Collects the writes of the entry being decided, so that they can be stored for watches. Null if they can
   * be derived from the entry's command.
   */
  #effects: KeyEffect[] | null = null;
  readonly #hooks: MachineHooks;
  readonly #sessions: SessionState;
  readonly #overlay = new Overlay<ValueWrite>();
  readonly #prefetcher: Prefetcher;
  readonly #pendingReads = new PendingReads();
  readonly #values: ExpiringValues = {
    current: (key) => this.#current(key),
    write: (key, stored) => this.#writeValue(key, stored),
    removeExpiry: ({ key, expiresAt }) =>
      this.#dirtyRows.push({ key: this.keyOf(TABLE_EXPIRIES, expiryRow(expiresAt, key)), value: null }),
  };
  /**
   * The results of writes, kept for retries, that the store has not finished writing yet. They are keyed by
   * client id and sequence number.
   */
  readonly #results = new Overlay<ResultRow>();
  /**
   * The rows for the next store batch, other than values and the results of writes: for example, rows of the
   * expiry table.
   */
  #dirtyRows: StoreWrite[] = [];
  /** The bytes of values written since the last batch, including values that were overwritten again. */
  #dirtyBytes = 0;
  /** The machine's part of `ValueBudget.rewrittenBytes`: in total, and of the entries since the last batch. */
  readonly #rewritten = { bytes: 0, dirtyBytes: 0 };
  /** The bytes of values submitted to the store since the dedup table was last submitted. */
  #bytesSinceDedup = 0;
  /**
   * A summary of the rows that were added to the expiry table since the leader last started to search it for
   * expired keys.
   */
  readonly newExpiries = new NewExpiries();
  /** The index of the last entry whose effects have been submitted to the store. */
  #submittedIndex: number;
  #isWaiting = false;
  #closed = false;
  /** The index, epoch and log time of the last decided entry. */
  mark: AppliedMark;
  /** The index of the last entry whose effects the store has written. */
  appliedIndex: number;
  /** The log index as of which the dedup table was last written to the store. */
  checkpointIndex: number;

  constructor(partition: number, generation: number, state: MachineState, hooks: MachineHooks) {
    this.partition = partition;
    this.generation = generation;
    this.dedup = state.dedup;
    this.epochs = state.epochs;
    this.salts = state.salts;
    this.transactions = state.transactions;
    this.outcomes = state.outcomes;
    this.mark = state.mark;
    this.appliedIndex = state.mark.index;
    this.#submittedIndex = state.mark.index;
    this.checkpointIndex = state.checkpointIndex;
    this.#hooks = hooks;
    this.#prefetcher = new Prefetcher(hooks.budget, this.#overlay, {
      read: (key, done) => hooks.read({ kind: 'get', key: this.keyOf(TABLE_VALUES, key), done }),
      decode: (key, bytes) => this.#decodeOrReportDamage(decodeValue, key, bytes),
      onReadError: (error) => {
        this.endTurn();
        hooks.onReadError(error);
      },
      onRead: () => {
        if (this.#isWaiting) hooks.resume();
      },
    });
    this.#sessions = {
      dedup: state.dedup,
      values: this.#values,
      deleteResult: (client, sequence) => this.#writeResult(client, sequence, null),
    };
  }

  get decidedIndex(): number {
    return this.mark.index;
  }

  /**
   * True if the next entry waits for a store read or for the budget. `advance` must then be called again from time to
   * time, because a failed read does not call the hook `resume`.
   */
  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** The protocol version that a build must support to understand this state, and at least UNGATED_PROTOCOL. */
  get protocolOfState(): number {
    if (!this.transactions.isEmpty) return TRANSACTION_PROTOCOL;
    return this.dedup.hasArchive ? SESSION_ARCHIVE_PROTOCOL : UNGATED_PROTOCOL;
  }

  /** Returns the store key of a row in this machine's partition and generation. */
  keyOf(table: number, row: Uint8Array): Buffer {
    return storeKey(this.partition, this.generation, table, row);
  }

  /** Closes the machine. The results of its pending store operations are ignored from now on. */
  close(): void {
    this.#closed = true;
    this.#prefetcher.close();
    this.endTurn();
    this.#countRewritten(-this.#rewritten.bytes);
  }

  /** Lets other replicas use the budget, because this machine does not decide its next entry now. */
  endTurn(): void {
    this.#hooks.budget.endTurn(this.#hooks);
  }

  /** Starts fetching the values that a newly appended entry depends on, so that deciding it need not wait. */
  prefetch(entry: Pick<Entry, 'command' | 'checksExpiry' | 'removesExpiryRows'>): void {
    this.#prefetcher.prefetch(entry);
  }

  /**
   * Discards the values that were prefetched from the store for undecided entries, after a log truncation.
   * Values that are still needed are fetched again.
   */
  clearFetched(): void {
    this.#prefetcher.clear();
  }

  /**
   * Decides the entries up to index `limit`, which must be committed and durable. Stops early if an entry
   * depends on a value that must first be read from the store, or would exceed the budget.
   */
  advance(log: ReplicaLog, limit: number): void {
    this.#isWaiting = false;
    while (this.mark.index < limit) {
      const entry = log.entryAt(this.mark.index + 1);
      const dependencies = this.#dependenciesOf(entry);
      const readsBytes = dependencies.length > 0 && dependencies.some(({ needsBytes }) => needsBytes);
      if (readsBytes && !this.#hooks.budget.takeTurn(this.#hooks)) {
        this.#isWaiting = true;
        return;
      }
      if (dependencies.length > 0 && !this.#prefetcher.ensureAllFetched(dependencies)) {
        this.#isWaiting = true;
        return this.#prefetcher.fetchAhead(log, entry.index, limit);
      }
      if (dependencies.length > 0 && lacksPreparedRow(entry, this.#values, this.transactions))
        return this.#hooks.onDamaged('the store has lost the prepared writes of a transaction');
      if (entry.epoch !== this.mark.epoch) this.#startEpoch(entry);
      this.mark = { index: entry.index, epoch: entry.epoch, logTime: entry.timestamp };
      const dirtyBefore = this.#dirtyBytes;
      const result = this.#decideAndRecord(entry);
      if (readsBytes) {
        this.#rewritten.dirtyBytes += this.#dirtyBytes - dirtyBefore;
        this.#countRewritten(this.#dirtyBytes - dirtyBefore);
        this.endTurn();
      }
      for (const { key } of dependencies) this.#prefetcher.release(toLatin1(key));
      this.#hooks.onDecided(entry, result);
      log.release(entry.index);
    }
  }

  #countRewritten(bytes: number): void {
    this.#rewritten.bytes += bytes;
    this.#hooks.budget.countRewritten(bytes);
  }

  // ---------------------------------------------------------------- values that decisions depend on

  /** Returns the keys whose values the next entry to be decided needs. */
  #dependenciesOf(entry: Entry): readonly Dependency[] {
    const named = entryDependencies(entry);
    return entry.command.kind === 'finish'
      ? [...named, ...lockedDependencies(entry, this.transactions)]
      : named;
  }

  /** Returns the values as an entry reads and writes them. */
  #valuesFor(entry: Entry): ExpiringValues {
    return entry.removesExpiryRows === true ? removingExpiryRows(this.#values) : this.#values;
  }

  /**
   * Returns the current value of a key, which must have a decided write that is still in memory (`#overlay`),
   * or have been read from the store already. A value from the store includes its bytes only if they were
   * requested.
   */
  #current(key: Uint8Array): StoredValue | null {
    const name = toLatin1(key);
    const written = this.#overlay.get(name);
    if (written !== undefined) return written.stored;
    const fetched = this.#prefetcher.get(name);
    assert(fetched !== undefined, 'a value is fetched before a write that depends on it is decided');
    return fetched;
  }

  #decodeOrReportDamage<T>(
    decode: (row: Uint8Array, bytes: Uint8Array) => T,
    row: Uint8Array,
    bytes?: Uint8Array,
  ) {
    if (bytes === undefined) return null;
    try {
      return decode(row, bytes);
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error;
      this.#hooks.onDamaged(error.message);
      return 'damaged' as const;
    }
  }

  // ---------------------------------------------------------------- decisions

  #startEpoch({ index, epoch }: Entry): void {
    this.epochs.add(index, epoch);
    this.#pushRow(TABLE_EPOCHS, NO_BYTES, this.epochs.encode());
  }

  /**
   * Decides an entry. If its changes to keys cannot be derived from its command, also stores them in the
   * outcomes table, from which watches read them (outcomes.ts).
   */
  #decideAndRecord(entry: Entry): WriteResult | null {
    this.#effects = hasImplicitOutcome(entry) ? null : [];
    const result = this.#decide(entry);
    // Watches assume that an entry without a row in the outcomes table did what its command says. If such a
    // write was rejected or was a duplicate, store an empty row to record that it changed nothing.
    let row: Buffer | null = null;
    if (this.#effects !== null) row = encodeOutcome(entry, this.#effects);
    else if (result !== null && result.kind !== 'applied') row = Buffer.alloc(0);
    if (entry.command.kind === 'commit' && result?.kind === 'applied') row ??= Buffer.alloc(0);
    if (row !== null) {
      this.outcomes.set(entry.index, row);
      this.#pushRow(TABLE_OUTCOMES, outcomeRow(entry.index), row);
    }
    return result;
  }

  #pushRow(table: number, row: Uint8Array, bytes: Uint8Array): void {
    const key = this.keyOf(table, row);
    this.#dirtyRows.push({ key, value: addRowChecksum(row, bytes) });
  }

  #decide(entry: Entry): WriteResult | null {
    const { command, requestId } = entry;
    if (command.kind === 'expireKeys') {
      deleteExpiredResults(command.due, this.#sessions);
      applyExpireKeys(command.due, entry, this.#values);
    } else if (isSessionCommand(command)) applySessionCommand(command, entry, this.#sessions);
    else if (isSaltCommand(command)) applySalt(command, entry, this.#values, this.salts);
    else if (requestId !== null && command.kind !== 'establish' && command.kind !== 'tick')
      return this.#deduplicate(entry, requestId);
    else if (isTransactionCommand(command))
      return applyStep(command, entry, this.#valuesFor(entry), this.transactions);
    return null;
  }

  #deduplicate(entry: Entry, requestId: RequestId): WriteResult {
    const found = this.dedup.lookup(requestId, entry.timestamp);
    switch (found.kind) {
      case 'seen':
        return { kind: 'duplicate', index: found.index, stored: found.stored };
      case 'full':
        return { kind: 'refused', code: 'OVERLOADED' };
      case 'expired':
      case 'unknown':
        return { kind: 'refused', code: 'SESSION_EXPIRED' };
      case 'new':
        return this.#applyNew(entry, requestId);
    }
  }

  #applyNew(entry: Entry, requestId: RequestId): WriteResult {
    const { command } = entry;
    const conditional = !isBlind(command);
    const apply = entry.checksExpiry === true ? applyCheckingExpiry : applyRequest;
    const values = this.#valuesFor(entry);
    const result =
      command.kind === 'commit'
        ? applyStep(command, entry, values, this.transactions)!
        : apply(entry, values);
    const released = this.dedup.record(requestId, entry.index, conditional, entry.timestamp);
    for (const sequence of released) this.#writeResult(requestId.client, sequence, null);
    if (conditional) this.#writeResult(requestId.client, requestId.sequence, result);
    return result;
  }

  /** Returns true if large `bytes` are those of a key's current value, so that writing them changes only its metadata. */
  #hasBytes(name: string, bytes: Uint8Array): boolean {
    if (bytes.length < VALUE_LOG_BYTES_MIN) return false;
    return (this.#overlay.get(name)?.stored ?? this.#prefetcher.get(name))?.value === bytes;
  }

  #writeValue(key: Uint8Array, stored: StoredValue | null): void {
    const name = toLatin1(key);
    assert(!this.transactions.isLocked(name), 'no entry writes a key that a transaction has locked');
    const write = { key, stored, isRenewal: stored !== null && this.#hasBytes(name, stored.value) };
    this.#overlay.waiting.set(name, write);
    this.#pendingReads.recordWrite(name, this.mark.index, stored);
    this.#prefetcher.onWriteDecided(name);
    this.#effects?.push(write);
    this.#dirtyBytes += stored?.value.length ?? 0;
    if (!isBookkeepingKey(key)) this.#hooks.countClientBytes(key.length + (stored?.value.length ?? 0));
    if (stored === null || stored.expiresAt === 0) return;
    this.#pushRow(TABLE_EXPIRIES, expiryRow(stored.expiresAt, key), NO_BYTES);
    this.newExpiries.add(key, stored.expiresAt);
  }

  /**
   * Stores the result of a write that depended on stored values, so that a retry gets the same result.
   * Deletes the stored result if `result` is null. Most results are deleted before their batch is written, so
   * they never reach the store.
   */
  #writeResult(client: string, sequence: number, result: WriteResult | null): void {
    const name = resultName(client, sequence);
    const { waiting } = this.#results;
    const isStored = waiting.get(name)?.isStored ?? result === null;
    if (result === null && !isStored) waiting.delete(name);
    else waiting.set(name, { result, isStored });
  }

  // ---------------------------------------------------------------- writes to the store

  /**
   * Submits the decided writes to the store, unless a batch is already in flight, in which case they join the
   * next batch. Returns true if it submitted a batch.
   */
  flush(): boolean {
    const isDue = this.#overlay.batches === 0 && this.#submittedIndex < this.mark.index;
    if (isDue) this.#writeBatch(false);
    return isDue;
  }

  /**
   * Submits the decided writes to the store if enough of them have accumulated; smaller amounts wait for a
   * timer tick. The delay is harmless, because reads check the unwritten changes in memory first, and crash
   * recovery replays missing writes from the WAL.
   */
  flushIfLarge(): void {
    const rows = this.#overlay.waiting.size + this.#results.waiting.size + this.#dirtyRows.length;
    if (rows >= BATCH_ROWS_MIN || this.#dirtyBytes >= BATCH_BYTES_MIN) this.flush();
  }

  /**
   * Writes all decided changes together with the dedup table as of the last decided entry. Also deletes the
   * changes that were stored for watches (outcomes.ts) of the entries before `first`, the index of the first
   * entry that is still in the WAL.
   */
  checkpoint(first: number): void {
    const isTrimmed = this.outcomes.trim(first);
    this.#writeBatch(true);
    if (!isTrimmed) return;
    const key = (index: number) => this.keyOf(TABLE_OUTCOMES, outcomeRow(index));
    this.#hooks.store({ kind: 'clear', from: key(0), to: key(first) });
  }

  /**
   * Opens a store view of exactly the decided state. If the purpose is `snapshot`, the
   * view includes the dedup table as of that state. The store may revoke a view at any time, unless the
   * purpose is `page`: the caller must then read one page of rows at once and close the view.
   */
  openView(
    purpose: ViewScope['purpose'] | 'page',
    done: (error: DiskError | null, mark: AppliedMark, view?: StoreView) => void,
  ): void {
    const mark = this.mark;
    if (purpose === 'snapshot') this.#writeBatch(true);
    else this.submitDecided();
    const scope =
      purpose === 'page' ? undefined : { range: storeRange(this.partition, this.generation), purpose };
    this.#hooks.store({ kind: 'openView', scope, done: (error, view) => done(error, mark, view) });
  }

  /** Submits all decided writes to the store, so that a view that is opened next shows the decided state. */
  submitDecided(): void {
    if (this.#submittedIndex < this.mark.index) this.#writeBatch(false);
  }

  #writeBatch(needsDedup: boolean): void {
    const { mark, dedup } = this;
    this.#bytesSinceDedup += this.#dirtyBytes;
    const entries = dedup.size + dedup.requests + DEDUP_ENTRIES_BASE;
    const withDedup = needsDedup || this.#bytesSinceDedup >= entries * BYTES_PER_DEDUP_ENTRY;
    if (withDedup) this.#bytesSinceDedup = 0;
    const values = this.#overlay.take();
    this.#pushRow(TABLE_OUTCOMES, NO_BYTES, this.outcomes.encodeCoverage(mark.index));
    this.#pushRow(TABLE_META, NO_BYTES, encodeApplied(mark, encodeTrailer(this)));
    if (withDedup) this.#pushRow(TABLE_DEDUP, NO_BYTES, this.dedup.encode(mark.index));
    const batch = this.#dirtyRows;
    const results = this.#results.take();
    this.#dirtyRows = [];
    this.#dirtyBytes = 0;
    const rewrittenBytes = this.#rewritten.dirtyBytes;
    this.#rewritten.dirtyBytes = 0;
    for (const { key: row, stored, isRenewal } of values.values()) {
      const key = this.keyOf(TABLE_VALUES, row);
      batch.push({ key, value: stored === null ? null : encodeValue(row, stored), isRenewal });
    }
    for (const [name, { result }] of results) {
      const row = resultRow(name.slice(0, CLIENT_ID_BYTES), Number(name.slice(CLIENT_ID_BYTES)));
      const value = result === null ? null : addRowChecksum(row, encodeResult(result));
      batch.push({ key: this.keyOf(TABLE_RESULTS, row), value });
    }
    this.#submittedIndex = mark.index;
    this.#hooks.store({
      kind: 'write',
      batch,
      done: (error) =>
        this.#onBatchWritten(error, { index: mark.index, values, results, withDedup, rewrittenBytes }),
    });
  }

  #onBatchWritten(
    error: DiskError | null,
    { index, values, results, withDedup, rewrittenBytes }: Batch,
  ): void {
    if (this.#closed) return;
    if (error !== null) throw error;
    this.#overlay.finish(values);
    this.#results.finish(results);
    this.appliedIndex = index;
    if (withDedup) this.checkpointIndex = index;
    this.#prefetcher.onBatchWritten(values);
    this.#hooks.onApplied(index);
    this.#countRewritten(-rewrittenBytes);
    this.flushIfLarge();
  }

  // ---------------------------------------------------------------- reads

  /**
   * Reads a key as of the last decided entry or later. On success, `value` is the key's state after exactly
   * the entry at `index`, which can be older than `decidedIndex` by then. If `isWanted` returns false while
   * the read is queued, the read is dropped and `done` is never called. If `isWanted` is null, the read runs
   * before all reads that can be dropped.
   */
  read(
    key: Uint8Array,
    isWanted: (() => boolean) | null,
    done: (error: DiskError | null, value: StoredValue | null, index: number) => void,
  ): void {
    const name = toLatin1(key);
    const written = this.#overlay.get(name);
    if (written !== undefined) return done(null, written.stored, this.mark.index);
    const pending = this.#pendingReads.begin(name, this.mark.index);
    const read: StoreRead = {
      kind: 'get',
      key: this.keyOf(TABLE_VALUES, key),
      done: (error, bytes) => {
        this.#pendingReads.end(pending);
        // A closed machine was replaced by a snapshot or dropped, and its rows are being deleted. A missing
        // row therefore does not mean that the key is absent.
        if (this.#closed)
          return done(new DiskError('EOTHER', 'the data of this replica is no longer in use'), null, 0);
        if (error !== null && error.code === 'EIO') this.#hooks.onDamaged(error.message);
        if (error !== null) return done(error, null, 0);
        const value = this.#decodeOrReportDamage(decodeValue, key, bytes);
        if (value === 'damaged') done(new DiskError('EIO', 'a value failed its checksum'), null, 0);
        else done(null, value, this.#pendingReads.indexOf(pending, value));
      },
    };
    if (isWanted === null) return this.#hooks.read(read);
    this.#hooks.read(read, () => {
      if (isWanted()) return true;
      this.#pendingReads.end(pending);
      return false;
    });
  }

  /**
   * Reads the stored result of a decided write. `done` receives null if the result is deleted or damaged,
   * and also the error if the read has failed.
   */
  readResult(id: RequestId, done: (result: WriteResult | null, error?: DiskError) => void): void {
    const row = resultRow(id.client, id.sequence);
    const written = this.#results.get(resultName(id.client, id.sequence));
    if (written !== undefined) return done(written.result);
    this.#hooks.read({
      kind: 'get',
      key: this.keyOf(TABLE_RESULTS, row),
      done: (error, bytes) => {
        if (this.#closed) return done(null);
        if (error !== null) {
          this.#hooks.onReadError(error);
          return done(null, error);
        }
        const result = this.#decodeOrReportDamage(decodeResultRow, row, bytes);
        done(result === 'damaged' ? null : result);
      },
    });
  }
}
