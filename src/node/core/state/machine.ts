/**
 * The replicated state machine of a replica. A replica gets a new machine whenever it installs a snapshot.
 * The machine decides entries in log order, that is, computes their results (conditions, counters,
 * deduplication), and writes their effects to the store asynchronously. Decisions depend only on the log and
 * the store, so every replica makes the same ones. The machine knows nothing about leaders or clients; it
 * passes results to its hooks. It decides a plain entry where it lies in the log, and decodes any other.
 * INVARIANT: only entries that are committed and locally durable are decided; decidedIndex >= appliedIndex.
 * INVARIANT: the bytes of stored values that entries read or copy count towards the node's `ValueBudget`.
 */
import { NO_BYTES } from '../../../common/bytes/bytes.ts';
import type { RowBatch } from '../../../common/bytes/row-batch.ts';
import { CLIENT_ID_BYTES } from '../../../common/limits.ts';
import type { DiskError } from '../../../disk/disk.ts';
import type { StoreView, ViewScope } from '../../store/index.ts';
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
import { readClientId } from './client-ids.ts';
import { DecidedValues, type ReadDone } from './decided-values.ts';
import type { DedupTable } from './dedup-table.ts';
import {
  type Entry,
  isSaltCommand,
  isSessionCommand,
  isTransactionCommand,
  type KeyCommand,
  type RequestId,
} from './entry.ts';
import type { EntryReader } from './entry-reader.ts';
import type { EpochStarts } from './epoch-starts.ts';
import {
  type AppliedMark,
  encodeApplied,
  resultRow,
  storeKey,
  storeRange,
  TABLE_DEDUP,
  TABLE_EPOCH_TIMES,
  TABLE_EPOCHS,
  TABLE_META,
  TABLE_OUTCOMES,
  TABLE_RESULTS,
} from './layout.ts';
import type { ReplicaLog } from './log.ts';
import { decodeOrReportDamage, type MachineHooks } from './machine-hooks.ts';
import type { NewExpiries } from './new-expiries.ts';
import { encodeOutcome, type KeyEffect, type Outcomes, outcomeRow } from './outcomes.ts';
import { Overlay } from './overlay.ts';
import { afterSplit, type Ownership, ownsKey, type SplitCommand } from './ownership.ts';
import { decodeResultRow, encodeResult, type WriteResult } from './result.ts';
import { RowOverlay } from './row-overlay.ts';
import type { SaltSets } from './salt-sets.ts';
import { applySessionCommand, deleteExpiredResults, type SessionState } from './session-archive.ts';
import type { TransactionState } from './transaction-state.ts';

/** The initial state of a state machine, as of `mark`, the last entry that the store has applied. */
export interface MachineState {
  readonly mark: AppliedMark;
  readonly dedup: DedupTable;
  readonly epochs: EpochStarts;
  readonly ownership: Ownership;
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

/** The contents of one write batch that was submitted to the store. */
interface Batch {
  readonly index: number;
  readonly rows: RowBatch;
  readonly results: ReadonlyMap<string, ResultRow>;
  readonly withDedup: boolean;
  /** The batch's part of `ValueBudget.rewrittenBytes`. */
  readonly rewrittenBytes: number;
}

/**
 * A store batch is written without waiting for the next timer tick only if it has this many rows, or
 * `BATCH_BYTES_MIN` bytes of values. Each batch costs a round trip to the store's thread, and an extra row
 * that records the applied index. One with large values also costs an fsync of the value log.
 */
const BATCH_ROWS_MIN = 1_024;
const BATCH_BYTES_MIN = 1024 * 1024;
/**
 * A batch of this size is submitted even while the store is still writing another. Its buffer would otherwise keep
 * doubling during a stall of the store. Rewritten values do not count, because `ValueBudget` limits them.
 */
const BATCH_BYTES_MAX = 8 * 1024 * 1024;

/**
 * Startup must replay the log from the index at which the dedup table was last stored. To shorten that
 * replay, the table is also stored between checkpoints: a store batch includes it once `DecidedValues.replayCost`
 * reaches this number times the table's entries (plus `DEDUP_ENTRIES_BASE`). This adds at most about 1% to the
 * bytes written.
 */
const BYTES_PER_DEDUP_ENTRY = 1_024;
const DEDUP_ENTRIES_BASE = 16;

/** A partition counts as having short-lived rows for this much log time after a transaction has consumed one. */
const SHORT_LIVED_ROWS_MS = 1_000;

function isConditionalDelete(command: KeyCommand): boolean {
  return command.kind === 'delete' && command.condition.kind !== 'none';
}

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
  readonly #overlay: RowOverlay;
  readonly #decided: DecidedValues;
  readonly #values: ExpiringValues = {
    current: (key) => this.#decided.current(key),
    write: (key, stored) => {
      this.#decided.write(key, stored);
      this.#effects?.push({ key, stored });
    },
    removeExpiry: (row) => this.#decided.removeExpiry(row),
  };
  /**
   * The results of writes, kept for retries, that the store has not finished writing yet. They are keyed by
   * client id and sequence number.
   */
  readonly #results = new Overlay<ResultRow>();
  /** The machine's part of `ValueBudget.rewrittenBytes`: in total, and of the entries since the last batch. */
  readonly #rewritten = { bytes: 0, dirtyBytes: 0 };
  /**
   * A summary of the rows that were added to the expiry table since the leader last started to search it for
   * expired keys.
   */
  readonly newExpiries: NewExpiries;
  /** The index of the last entry whose effects have been submitted to the store. */
  #submittedIndex: number;
  /** The timestamp of the last `commit` entry with a conditional delete. */
  #consumedAt = Number.NEGATIVE_INFINITY;
  #isWaiting = false;
  #closed = false;
  /** The index, epoch and timestamp of the last decided entry. Only the machine changes them. */
  decidedIndex = 0;
  decidedEpoch = 0;
  logTime = 0;
  /** The splits up to the last decided entry. */
  ownership: Ownership;
  /** The index of the last entry whose effects the store has written. */
  appliedIndex: number;
  /** The log index as of which the dedup table was last written to the store. */
  checkpointIndex: number;

  constructor(partition: number, generation: number, state: MachineState, hooks: MachineHooks) {
    this.partition = partition;
    this.generation = generation;
    this.dedup = state.dedup;
    this.epochs = state.epochs;
    this.ownership = state.ownership;
    this.salts = state.salts;
    this.transactions = state.transactions;
    this.outcomes = state.outcomes;
    this.decidedIndex = state.mark.index;
    this.decidedEpoch = state.mark.epoch;
    this.logTime = state.mark.logTime;
    this.appliedIndex = state.mark.index;
    this.#submittedIndex = state.mark.index;
    this.checkpointIndex = state.checkpointIndex;
    this.#hooks = hooks;
    this.#overlay = new RowOverlay(partition, generation);
    this.#decided = new DecidedValues(this, this.#overlay, hooks);
    this.newExpiries = this.#decided.newExpiries;
    this.#sessions = {
      dedup: state.dedup,
      values: this.#values,
      deleteResult: (client, sequence) => this.#writeResult(client, sequence, null),
    };
  }

  /** The position of the last decided entry, as a new object. */
  get mark(): AppliedMark {
    return { index: this.decidedIndex, epoch: this.decidedEpoch, logTime: this.logTime };
  }

  /**
   * True if the next entry waits for a store read or for the budget. `advance` must then be called again from time to
   * time, because a failed read does not call the hook `resume`.
   */
  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** True if transactions have recently deleted keys under conditions, as the steps of a queue do with their rows. */
  get hasShortLivedRows(): boolean {
    return this.logTime - this.#consumedAt <= SHORT_LIVED_ROWS_MS;
  }

  /** Returns whether the decided state owns a user key. The store has the other keys only until they are purged. */
  owns(key: Uint8Array): boolean {
    return ownsKey(this.partition, this.ownership.modulus, key);
  }

  /** Returns the store key of a row in this machine's partition and generation. */
  keyOf(table: number, row: Uint8Array): Buffer {
    return storeKey(this.partition, this.generation, table, row);
  }

  /** Closes the machine. The results of its pending store operations are ignored from now on. */
  close(): void {
    this.#closed = true;
    this.#decided.close();
    this.endTurn();
    this.#countRewritten(-this.#rewritten.bytes);
  }

  /** Lets other replicas use the budget, because this machine does not decide its next entry now. */
  endTurn(): void {
    this.#hooks.budget.endTurn(this.#hooks);
  }

  /**
   * Starts fetching the values that a newly appended entry depends on, so that deciding it need not wait. A plain entry
   * goes to `prefetchPlain` instead.
   */
  prefetch(entry: Pick<Entry, 'command' | 'checksExpiry' | 'removesExpiryRows'>): void {
    this.#decided.prefetcher.prefetch(entry);
  }

  /** Works like `prefetch` for a plain entry. */
  prefetchPlain(entry: EntryReader): void {
    if (entry.checksExpiry) this.#decided.replacedExpiries.ensureFetched(entry);
  }

  /**
   * Discards the values that were prefetched from the store for undecided entries, after a log truncation.
   * Values that are still needed are fetched again.
   */
  clearFetched(): void {
    this.#decided.prefetcher.clear();
    this.#decided.replacedExpiries.clear();
  }

  /**
   * Decides the entries up to index `limit`, which must be committed and durable. Stops early if an entry
   * depends on a value that must first be read from the store, or would exceed the budget.
   */
  advance(log: ReplicaLog, limit: number): void {
    this.#isWaiting = false;
    while (this.decidedIndex < limit) {
      const index = this.decidedIndex + 1;
      const entry = log.read(index);
      const isDecided = this.#takesBytePath(entry)
        ? this.#tryPlain(entry)
        : this.#tryDecoded(log.entryAt(index));
      if (!isDecided) return this.#fetchAhead(log, index, limit);
      this.#decided.replacedExpiries.release(index);
      // A small entry uses more memory decoded than encoded. Its bytes may stay in memory for followers.
      log.release(index);
    }
  }

  /** Returns true for a plain entry whose request is new, in the current epoch, and of a client with a session. */
  #takesBytePath(entry: EntryReader): boolean {
    if (!entry.isPlain || entry.epoch !== this.decidedEpoch || this.#hooks.skipsBytePath?.()) return false;
    return this.dedup.isNew(entry.bytes, entry.clientIdAt, entry.sequence, entry.lowWater, entry.sessionTime);
  }

  /** Decides a plain entry in place. Returns false if it must wait. */
  #tryPlain(entry: EntryReader): boolean {
    if (entry.checksExpiry && !this.#decided.replacedExpiries.ensureFetched(entry)) return this.#wait();
    this.decidedIndex = entry.index;
    this.logTime = entry.timestamp;
    this.#decided.writePlain(entry);
    const released = this.dedup.recordPlain(entry);
    if (released.length > 0) this.#deleteResults(readClientId(entry.bytes, entry.clientIdAt), released);
    this.#hooks.onPlainDecided(entry);
    return true;
  }

  /** Decides any entry. Returns false if it must wait, or if the replica is damaged. */
  #tryDecoded(entry: Entry): boolean {
    const { prefetcher } = this.#decided;
    const dependencies = this.#dependenciesOf(entry);
    const readsBytes = dependencies.length > 0 && dependencies.some(({ needsBytes }) => needsBytes);
    if (readsBytes && !this.#hooks.budget.takeTurn(this.#hooks)) return this.#wait();
    if (dependencies.length > 0 && !prefetcher.ensureAllFetched(entry.index, dependencies))
      return this.#wait();
    if (dependencies.length > 0 && lacksPreparedRow(entry, this.#values, this.transactions)) {
      this.#hooks.onDamaged('the store has lost the prepared writes of a transaction');
      return false;
    }
    if (entry.epoch !== this.decidedEpoch) this.#startEpoch(entry);
    this.decidedIndex = entry.index;
    this.logTime = entry.timestamp;
    const dirtyBefore = this.#decided.dirtyBytes;
    const result = this.#decideAndRecord(entry);
    if (readsBytes) {
      this.#rewritten.dirtyBytes += this.#decided.dirtyBytes - dirtyBefore;
      this.#countRewritten(this.#decided.dirtyBytes - dirtyBefore);
      this.endTurn();
    }
    for (const { key } of dependencies) prefetcher.release(key);
    this.#hooks.onDecided(entry, result);
    return true;
  }

  #wait(): false {
    this.#isWaiting = true;
    return false;
  }

  /** While the entry at index `waiting` waits, starts the store reads that the entries after it need. */
  #fetchAhead(log: ReplicaLog, waiting: number, limit: number): void {
    if (!this.#isWaiting) return;
    this.#decided.prefetcher.fetchAhead(log, waiting, limit);
    this.#decided.replacedExpiries.fetchAhead(log, waiting, limit);
  }

  #countRewritten(bytes: number): void {
    this.#rewritten.bytes += bytes;
    this.#hooks.budget.countRewritten(bytes);
  }

  // ---------------------------------------------------------------- values that decisions depend on

  /** Returns the keys whose values the next entry to be decided needs. */
  #dependenciesOf(entry: Entry): readonly Dependency[] {
    const named = entryDependencies(entry);
    return entry.command.kind === 'finish' && entry.removesExpiryRows === true
      ? [...named, ...lockedDependencies(entry, this.transactions)]
      : named;
  }

  /** Returns the values as an entry reads and writes them. */
  #valuesFor(entry: Entry): ExpiringValues {
    const values = entry.removesExpiryRows === true ? removingExpiryRows(this.#values) : this.#values;
    if (entry.command.kind !== 'finish' || this.ownership.modulus === 0) return values;
    // A recovery that loses a `split` can bring back a lock whose keys belong to the child by now.
    return {
      ...values,
      write: (key, stored) => {
        if (this.owns(key)) values.write(key, stored);
      },
    };
  }

  // ---------------------------------------------------------------- decisions

  #startEpoch({ index, epoch, timestamp }: Entry): void {
    this.decidedEpoch = epoch;
    this.epochs.add(index, epoch, timestamp);
    this.#overlay.writeRow(TABLE_EPOCHS, NO_BYTES, this.epochs.encode());
    this.#overlay.writeRow(TABLE_EPOCH_TIMES, NO_BYTES, this.epochs.encodeTimes());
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
      this.#overlay.writeRow(TABLE_OUTCOMES, outcomeRow(entry.index), row);
    }
    return result;
  }

  #decide(entry: Entry): WriteResult | null {
    const { command, requestId } = entry;
    if (command.kind === 'expireKeys') {
      deleteExpiredResults(command.due, this.#sessions);
      // Whether a moved key still has a value depends on this replica's purge.
      const owned = command.due.filter(({ key }) => this.owns(key));
      applyExpireKeys(owned, entry, this.#values);
    } else if (isSessionCommand(command)) applySessionCommand(command, entry, this.#sessions);
    else if (command.kind === 'split') this.#split(command, entry);
    else if (isSaltCommand(command)) applySalt(command, entry, this.#values, this.salts);
    else if (requestId !== null && command.kind !== 'establish' && command.kind !== 'tick')
      return this.#deduplicate(entry, requestId);
    else if (isTransactionCommand(command))
      return applyStep(command, entry, this.#valuesFor(entry), this.transactions);
    return null;
  }

  #split(command: SplitCommand, entry: Entry): void {
    this.ownership = afterSplit(this.ownership, command, entry);
    this.salts.keepOwned((key) => this.owns(key));
    // A child that replays an earlier split still has the state of its ancestor.
    this.transactions.keepDecisionsOf(this.partition % command.modulus);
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
    if (command.kind === 'commit' && command.items.some(isConditionalDelete))
      this.#consumedAt = entry.timestamp;
    const conditional = !isBlind(command);
    const apply = entry.checksExpiry === true ? applyCheckingExpiry : applyRequest;
    const values = this.#valuesFor(entry);
    const result =
      command.kind === 'commit'
        ? applyStep(command, entry, values, this.transactions)!
        : apply(entry, values);
    const released = this.dedup.record(requestId, entry.index, conditional, entry.timestamp);
    this.#deleteResults(requestId.client, released);
    if (conditional) this.#writeResult(requestId.client, requestId.sequence, result);
    return result;
  }

  #deleteResults(client: string, sequences: readonly number[]): void {
    for (const sequence of sequences) this.#writeResult(client, sequence, null);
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
    const isDue = this.#overlay.batchesInFlight === 0 && this.#submittedIndex < this.decidedIndex;
    if (isDue) this.#writeBatch(false);
    return isDue;
  }

  /**
   * Submits the decided writes to the store if enough of them have accumulated; smaller amounts wait for a
   * timer tick. The delay is harmless, because reads check the unwritten changes in memory first, and crash
   * recovery replays missing writes from the WAL.
   */
  flushIfLarge(): void {
    if (this.#overlay.waitingBytes - this.#rewritten.dirtyBytes >= BATCH_BYTES_MAX)
      return this.submitDecided();
    const rows = this.#overlay.waitingRows + this.#results.waiting.size;
    if (rows >= BATCH_ROWS_MIN || this.#decided.dirtyBytes >= BATCH_BYTES_MIN) this.flush();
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

  /** Records that the store has deleted the rows of all keys that the state does not own. */
  markPurged(): void {
    this.ownership = { ...this.ownership, isPurged: true };
    this.#writeBatch(false);
  }

  /** Submits all decided writes to the store, so that a view that is opened next shows the decided state. */
  submitDecided(): void {
    if (this.#submittedIndex < this.decidedIndex) this.#writeBatch(false);
  }

  #writeBatch(needsDedup: boolean): void {
    const { mark, dedup } = this;
    const entries = dedup.size + dedup.requests + DEDUP_ENTRIES_BASE;
    const withDedup = needsDedup || this.#decided.replayCost >= entries * BYTES_PER_DEDUP_ENTRY;
    if (withDedup) this.#decided.replayCost = 0;
    this.#overlay.writeRow(TABLE_OUTCOMES, NO_BYTES, this.outcomes.encodeCoverage(mark.index));
    this.#overlay.writeRow(TABLE_META, NO_BYTES, encodeApplied(mark, encodeTrailer(this)));
    if (withDedup) this.#overlay.writeRow(TABLE_DEDUP, NO_BYTES, dedup.encode(mark.index));
    const results = this.#results.take();
    for (const [name, { result }] of results) {
      const row = resultRow(name.slice(0, CLIENT_ID_BYTES), Number(name.slice(CLIENT_ID_BYTES)));
      this.#overlay.writeRow(TABLE_RESULTS, row, result === null ? null : encodeResult(result));
    }
    const rows = this.#overlay.take();
    const batch = { index: mark.index, rows, results, withDedup, rewrittenBytes: this.#rewritten.dirtyBytes };
    this.#decided.dirtyBytes = 0;
    this.#rewritten.dirtyBytes = 0;
    this.#submittedIndex = mark.index;
    this.#hooks.store({ kind: 'write', batch: rows, done: (error) => this.#onBatchWritten(error, batch) });
  }

  #onBatchWritten(error: DiskError | null, { index, rows, results, withDedup, rewrittenBytes }: Batch): void {
    if (this.#closed) return;
    if (error !== null) throw error;
    this.#overlay.finish(rows, (values) => this.#decided.onBatchWritten(values));
    this.#results.finish(results);
    this.appliedIndex = index;
    if (withDedup) this.checkpointIndex = index;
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
  read(key: Uint8Array, isWanted: (() => boolean) | null, done: ReadDone): void {
    this.#decided.read(key, isWanted, done);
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
        const result = decodeOrReportDamage(this.#hooks, decodeResultRow, row, bytes);
        done(result === 'damaged' ? null : result);
      },
    });
  }
}
