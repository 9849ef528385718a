/**
 * Holds one attempt of a transaction: what it has read, and as of which log index, and what it is going to
 * write. It sends the reads, and enforces the limits on the transaction's size as it grows.
 * INVARIANT: every read whose result the transaction's function can have seen is in `reads`.
 */

import { isGeneratorFunction } from 'node:util/types';
import { detached, detachFields, NO_BYTES } from '../../common/bytes/bytes.ts';
import { modulusOf, ownerOf } from '../../common/cluster/partition-map.ts';
import { assert } from '../../common/errors.ts';
import {
  absentValue,
  batchBytes,
  checkTransactionLimits,
  dependsOnValue,
  type TransactionItem,
  type TransactionRead,
  type TransactionSize,
  transactionKeyBytes,
} from '../../wire/protocol/index.ts';
import {
  asStored,
  type CallOptions,
  callSpec,
  invalid,
  type OperationSpec,
  type ScanPage,
  type StoredEntry,
  type TransactionalFields,
} from '../calls/index.ts';
import { nameOf, type WrittenKey } from '../contention/index.ts';
import type { KeyspaceContext } from '../context/index.ts';
import { type FunctionKind, FunctionRun } from '../engine/index.ts';
import { isWithin } from '../ranges/index.ts';
import { withPageReader } from '../scans/index.ts';
import type { ScheduledCall } from '../updates/index.ts';
import { OpenCalls } from './open-calls.ts';
import { boundsOf, indexBySlice, patchPage, spanOfPage } from './patches.ts';
import { combineWrites, patchOf } from './write-buffer.ts';

/** The estimated memory of an attempt whose function waits, with small values. */
const HELD_BYTES_MIN = 12 * 1024;

const TRACKED: TransactionalFields = { tracked: true };

const ABSENT: StoredEntry = absentValue(0, 0);

/** A phase of an earlier attempt (contended-keys.ts), which the function will probably go through again. */
export interface ExpectedPhase {
  readonly number: number;
  readonly reads: readonly TransactionRead[];
  /** Resolves when the phase may send its reads. */
  readonly enter?: () => Promise<void>;
}

/** Returns whether a read is of this key, or of a range that contains it. */
export function covers(read: TransactionRead, { keyspace, key }: WrittenKey): boolean {
  if (read.keyspace !== keyspace) return false;
  return read.isRange
    ? isWithin({ from: read.key, to: read.to!, prefix: NO_BYTES }, key)
    : Buffer.compare(read.key, key) === 0;
}

/** One run of a transaction's function. */
export class Attempt {
  readonly reads: TransactionRead[] = [];
  /** The number of the phase in which each of the `reads` was made. */
  readonly readPhases: number[] = [];
  /** The writes by key name, in the order of each key's first write. */
  readonly writes = new Map<string, TransactionItem>();
  /**
   * Puts of the SDK's own keys that do not count towards the transaction's limits. They join its commit if it has room,
   * and otherwise precede it.
   */
  readonly extraPuts: TransactionItem[] = [];
  /** The errors of the attempt's own reads, and of a refused call of its client. They end the transaction without a validation. */
  readonly finalErrors = new Set<unknown>();
  /** The pending calls of the application's function. */
  readonly calls = new OpenCalls();
  /** True if the attempt runs a function of the application, which may be slow. */
  hasFunction = false;
  /** The size of the values that were given to deferred steps. */
  deferredBytes = 0;
  readonly #context: KeyspaceContext;
  readonly #call: ScheduledCall;
  /** The result of every key that was requested, so that it is read only once. */
  readonly #results = new Map<string, Promise<StoredEntry>>();
  /** The gets that were sent before the function asked for them. */
  readonly #prefetched = new Map<string, Promise<StoredEntry>>();
  #size: TransactionSize = { reads: 0, items: 0, dependentItems: 0, itemBytes: 0, keyBytes: 0 };
  #hasEnded = false;
  #isInFunction = false;
  #pendingReads = 0;
  #readBytes = 0;
  /** The versions of the single keys that were read, by name. An absent key has 0. */
  readonly #versions = new Map<string, number>();
  #phase = 0;
  /** The turn (open-calls.ts) since which the function has had no read pending. */
  #idleTurn = 0;
  /** The expected phases that have not been entered, and their numbers by the names of their keys. */
  readonly #expected: ExpectedPhase[];
  #expectedPhaseOf: Map<string, number> | null = null;
  /** Settles when the last phase that the function has reached may send its reads. */
  #entered: Promise<void> | null = null;
  /** The deferred steps that have not started. */
  readonly #deferred: (() => Promise<void>)[] = [];
  /** Settles when the deferred steps that have started are finished. Null if none has started. */
  #deferredRun: Promise<void> | null = null;

  /** Creates an attempt. The client must know the cluster's number of partitions. */
  constructor(context: KeyspaceContext, call: ScheduledCall, expected: ExpectedPhase[]) {
    this.#context = context;
    this.#call = call;
    this.#expected = expected;
    this.#enterPhases(0);
    for (const { number, reads } of expected) {
      this.#expectedPhaseOf ??= new Map();
      for (const { keyspace, key } of reads) this.#expectedPhaseOf.set(nameOf(keyspace, key), number);
    }
  }

  /**
   * Calls a function of the application, and resolves with its result. Rejects with INVALID_ARGUMENT if it forgets an
   * `await`, or makes a call through the client that its `kind` forbids. Does not wait for the function beyond the end
   * of the call.
   */
  runFunction<A, R>(
    body: (argument: A) => R | Promise<R>,
    argument: A,
    kind: FunctionKind = 'transaction',
  ): Promise<R> {
    return this.#call.race(this.#runFunction(body, argument, kind), 'the function of the transaction');
  }

  async #runFunction<A, R>(
    body: (argument: A) => R | Promise<R>,
    argument: A,
    kind: FunctionKind,
  ): Promise<R> {
    if (isGeneratorFunction(body))
      throw invalid(
        'the function of a transaction is a generator, which would never run; use an async function',
      );
    const run = new FunctionRun({
      kind,
      cluster: this.#context.cluster,
      onCall: (call) => this.calls.trackClientCall(call),
      queuedCall: this.#call.pendingSlot && this.#call,
    });
    this.hasFunction = true;
    this.#isInFunction = true;
    this.#idleTurn = this.calls.currentTurn();
    try {
      return await run.run(async () => {
        const value = await body(argument);
        this.#notePause();
        await this.calls.endTurn();
        run.hasReturned = true;
        await this.calls.finish(this.#call.deadline.remainingMs);
        this.#isInFunction = false;
        return value;
      });
    } catch (error) {
      if (run.refusal !== null) {
        this.calls.isRefused = true;
        this.finalErrors.add(error);
      }
      throw error;
    }
  }

  /** True while the application's function waits for something other than the transaction's own reads. */
  get isIdle(): boolean {
    return this.#isInFunction && !this.#hasEnded && this.#pendingReads === 0;
  }

  /** The estimated memory of the attempt, with the values that it has read and is going to write. */
  get heldBytes(): number {
    return Math.max(HELD_BYTES_MIN, this.#readBytes + Math.max(this.#size.itemBytes, this.deferredBytes));
  }

  /** Returns whether the attempt has asked for the single key with this name. */
  hasRequested(name: string): boolean {
    return this.#results.has(name);
  }

  /** Returns whether the attempt has read a key, alone or as a part of a range. */
  hasRead(written: WrittenKey): boolean {
    return (
      this.hasRequested(nameOf(written.keyspace, written.key)) ||
      this.reads.some((read) => read.isRange && covers(read, written))
    );
  }

  /** Returns whether the attempt has read the single key with this name, and found it absent. */
  hasFoundAbsent(name: string): boolean {
    return this.#versions.get(name) === 0;
  }

  /** Refuses all further reads and writes, and ignores the reads that are still pending. */
  end(): void {
    assert(
      this.#hasEnded || this.reads.length >= this.#versions.size,
      'every answered get is among the reads',
    );
    this.#hasEnded = true;
  }

  /** Throws INVALID_ARGUMENT if the attempt has ended. */
  checkOpen(): void {
    // The caller of a refused attempt has got the error. A second one would be an unhandled rejection.
    if (this.#hasEnded && !this.calls.isRefused)
      throw invalid(
        'the transaction has ended without this call, and may have committed its other writes; await all work ' +
          'inside its function, and do not keep `tx`',
      );
  }

  /**
   * Adds a step that runs before the commit, after the steps that were deferred earlier. A synchronous write that
   * has to read first uses this. An error of the step fails the transaction like an error of its function.
   */
  defer(step: () => Promise<void>): void {
    this.checkOpen();
    this.calls.noteWrite();
    this.#deferred.push(step);
  }

  /** Runs the deferred steps, one at a time. Returns null if there never were any. A step must not call this. */
  runDeferred(): Promise<void> | null {
    for (const step of this.#deferred.splice(0))
      this.#deferredRun = (this.#deferredRun ?? Promise.resolve()).then(step);
    return this.#deferredRun;
  }

  /** Counts growth of the transaction, unless that would exceed a limit. */
  #grow({
    reads = 0,
    items = 0,
    dependentItems = 0,
    itemBytes = 0,
    keyBytes = 0,
  }: Partial<TransactionSize>): void {
    const before = this.#size;
    const size = {
      reads: before.reads + reads,
      items: before.items + items,
      dependentItems: before.dependentItems + dependentItems,
      itemBytes: before.itemBytes + itemBytes,
      keyBytes: before.keyBytes + keyBytes,
    };
    const error = checkTransactionLimits(size);
    if (error !== null) throw error;
    this.#size = size;
  }

  /** Begins a new phase if the function has waited for something else since it started or its last read ended. */
  #notePause(): void {
    if (this.isIdle && this.#idleTurn !== this.calls.currentTurn()) this.#phase++;
    this.#idleTurn = this.calls.currentTurn();
  }

  /** Counts a read as pending. `name` is that of its key, if it has one. */
  #beginRead(name = ''): void {
    // A repeat cannot prefetch ranges, so they delay its later reads like a pause.
    if (name !== '' && this.#pendingReads === 0 && this.reads.at(-1)?.isRange) this.#phase++;
    else if (this.isIdle) this.#notePause();
    this.#pendingReads++;
    if (this.#expected.length > 0 && !this.#hasEnded)
      this.#enterPhases(Math.max(this.#phase, this.#expectedPhaseOf!.get(name) ?? 0));
  }

  #endRead(): void {
    this.#pendingReads--;
    if (this.isIdle) this.#idleTurn = this.calls.currentTurn();
  }

  #record(read: TransactionRead): void {
    this.reads.push(read);
    this.readPhases.push(this.#phase);
  }

  /** Enters the expected phases up to `last`, and requests all their single keys, which the function will probably read. */
  #enterPhases(last: number): void {
    while (this.#expected.length > 0 && this.#expected[0]!.number <= last) {
      const { reads, enter } = this.#expected.shift()!;
      if (enter !== undefined) {
        this.#entered = this.send(enter);
        // The attempt's next request gets the error.
        this.#entered.catch(() => undefined);
      }
      for (const { keyspace, key, isRange } of reads) {
        if (isRange) continue;
        const result = this.#sendGet(keyspace, key);
        result.catch(() => undefined);
        this.#prefetched.set(nameOf(keyspace, key), result);
      }
    }
  }

  /** Sends a request once the attempt has entered its phase, and its call has a slot. */
  send<R>(request: () => Promise<R>): Promise<R> {
    return this.#entered?.then(() => this.#call.send(request)) ?? this.#call.send(request);
  }

  #sendGet(keyspace: string, key: Uint8Array): Promise<StoredEntry> {
    return this.#submit((options) => {
      const spec = callSpec(this.#context, 'get', asStored, key, options);
      spec.keyspace = keyspace;
      return spec;
    });
  }

  #submit<R>(specOf: (options: CallOptions) => OperationSpec<R>): Promise<R> {
    return this.send(() => {
      const spec = specOf(this.#call.deadline.nextOptions);
      spec.transactional = TRACKED;
      return this.#context.runner.submit(spec);
    });
  }

  readonly #onReadError = (error: unknown): never => {
    this.#endRead();
    this.finalErrors.add(error);
    throw error;
  };

  /**
   * Reads a key as the transaction sees it at the time of the call, including its own writes. It is not an async
   * function, because every promise is costly while a transaction's function runs (engine/function-scope.ts).
   * @throws RingkeepError BATCH_TOO_LARGE, or INVALID_ARGUMENT after the end
   */
  get(keyspace: string, key: Uint8Array): Promise<StoredEntry> {
    this.checkOpen();
    const name = nameOf(keyspace, key);
    const write = this.writes.get(name);
    return write === undefined ? this.#readStored(name, keyspace, key) : this.#readWritten(name, write);
  }

  async #readWritten(name: string, write: TransactionItem): Promise<StoredEntry> {
    const { keyspace, key } = write;
    const stored =
      write.increment || write.put?.keepTtl ? await this.#readStored(name, keyspace, key) : ABSENT;
    const content = patchOf(write).apply(stored.found ? stored : undefined);
    const partition = ownerOf(key, this.#context.cluster);
    return { ...ABSENT, ...content, found: content !== undefined, partition };
  }

  #readStored(name: string, keyspace: string, key: Uint8Array): Promise<StoredEntry> {
    const known = this.#results.get(name);
    if (known !== undefined) return known;
    this.#grow({ reads: 1, keyBytes: transactionKeyBytes({ keyspace, key }) });
    this.#beginRead(name);
    const result = (this.#prefetched.get(name) ?? this.#sendGet(keyspace, key)).then((stored) => {
      this.#readBytes += stored.value.length;
      this.#versions.set(name, stored.found ? stored.version : 0);
      this.#endRead();
      if (!this.#hasEnded) this.#record({ keyspace, key: detached(key), index: stored.seenIndex });
      return stored;
    }, this.#onReadError);
    this.#results.set(name, result);
    return result;
  }

  /** Sends a read that the commit does not depend on, with the transaction's remaining time and its signal. */
  async readUntracked<R>(read: (options: CallOptions) => Promise<R>): Promise<R> {
    this.checkOpen();
    this.#beginRead();
    const result = await this.send(() => read(this.#call.deadline.nextOptions)).catch(this.#onReadError);
    this.#endRead();
    return result;
  }

  /** Returns a context whose scans record the ranges that they read, and show the writes made so far. */
  scanContext(context: KeyspaceContext): KeyspaceContext {
    this.checkOpen();
    const { cluster } = context;
    const patchesIn = indexBySlice([...this.writes].map(([name, write]) => [name, patchOf(write)]));
    return withPageReader(context, async (spec) => {
      this.checkOpen();
      const { keyspace, scan } = spec;
      const { partition } = scan!;
      const modulus = spec.modulus || modulusOf(partition, cluster);
      this.#beginRead();
      const page: ScanPage = await this.#submit(({ signal = null, timeoutMs = 0 }) => ({
        ...spec,
        modulus,
        signal,
        deadline: performance.now() + timeoutMs,
      })).catch(this.#onReadError);
      this.#endRead();
      const span = spanOfPage(keyspace, scan!, page);
      const { from, to } = boundsOf(keyspace, span);
      const read: TransactionRead = { keyspace, key: from, to, isRange: true, partition, index: page.index };
      if (modulus > cluster.basePartitions) read.modulus = modulus;
      this.checkOpen();
      this.#grow({ reads: 1, keyBytes: transactionKeyBytes(read) });
      detachFields(read);
      this.#record(read);
      for (const { key, value } of page.rows) this.#readBytes += key.length + value.length;
      return patchPage(page, span, scan!.reverse === true, patchesIn({ partition, modulus }));
    });
  }

  /**
   * Buffers a write or a check.
   * @throws RingkeepError BATCH_TOO_LARGE, NOT_A_COUNTER, COUNTER_OVERFLOW, or INVALID_ARGUMENT after the end
   */
  write(item: TransactionItem): void {
    this.checkOpen();
    const name = nameOf(item.keyspace, item.key);
    const before = this.writes.get(name);
    const after = combineWrites(before, item);
    this.#grow({
      items: before === undefined ? 1 : 0,
      keyBytes: before === undefined ? transactionKeyBytes(item) : 0,
      dependentItems: Number(dependsOnValue(after)) - Number(before !== undefined && dependsOnValue(before)),
      itemBytes: batchBytes([after]) - batchBytes(before === undefined ? [] : [before]),
    });
    detachFields(after);
    this.writes.set(name, after);
  }
}
