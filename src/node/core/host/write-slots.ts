/**
 * Holds the plain writes (wire/protocol/plain-requests.ts) that a node has appended and not yet answered. Each takes one
 * *slot*, a position in parallel typed arrays, where any other write has a request, a handle, a waiter and a receipt.
 * A slot ends as a plain receipt, or is converted to those objects as soon as anything unusual happens to its write.
 * INVARIANT: a taken slot is either in the queue of one leader (../replication/plain-waiters.ts) or in `Effects.receipts`.
 */
import type { ByteBuffer } from '../../../common/bytes/byte-buffer.ts';
import { assert } from '../../../common/errors.ts';
import {
  PLAIN_BATCH,
  PLAIN_DELETE,
  type PlainRequests,
  type Receipt,
  writePlainReceipt,
} from '../../../wire/protocol/index.ts';
import type { ReplyEffect } from './effects.ts';
import { type RequestHandle, timeoutOf } from './request-handle.ts';

/** Stands for the absence of a slot. */
export const NO_SLOT = -1;

/** The number of slots of a node. Further writes wait as objects. */
export const WRITE_SLOTS = 8_192;

/** The slots of one node. Each column is indexed by slot; most have the meaning of the same field of `RequestHandle`. */
export class WriteSlots {
  readonly connection = new Float64Array(WRITE_SLOTS);
  readonly id = new Float64Array(WRITE_SLOTS);
  readonly user = new Float64Array(WRITE_SLOTS);
  readonly bytes = new Int32Array(WRITE_SLOTS);
  readonly partition = new Uint16Array(WRITE_SLOTS);
  /** `PLAIN_PUT`, `PLAIN_DELETE` or `PLAIN_BATCH`. 0 for a free slot. */
  readonly #kind = new Uint8Array(WRITE_SLOTS);
  readonly calls = new Uint16Array(WRITE_SLOTS);
  /** The number of deletes among the calls, whether or not they are coalesced. */
  readonly deletes = new Uint16Array(WRITE_SLOTS);
  readonly isTimed = new Uint8Array(WRITE_SLOTS);
  readonly deadline = new Float64Array(WRITE_SLOTS);
  /** A plain write is appended at the time at which it is received. */
  readonly receivedAt = new Float64Array(WRITE_SLOTS);
  readonly durableAt = new Float64Array(WRITE_SLOTS);
  readonly replicatedAt = new Float64Array(WRITE_SLOTS);
  readonly follower: string[] = [];
  /** The index and the epoch of the write's entry, and once it is decided the log time. */
  readonly index = new Float64Array(WRITE_SLOTS);
  readonly epoch = new Float64Array(WRITE_SLOTS);
  readonly logTime = new Float64Array(WRITE_SLOTS);
  /** The hash of the write's client id and sequence number. */
  readonly hash = new Int32Array(WRITE_SLOTS);
  /** The next slot in the leader's queue or in the list of free slots, or `NO_SLOT`. */
  readonly next = new Int32Array(WRITE_SLOTS);
  /** The number of taken slots for each value of the low bits of `hash`. */
  readonly #hashCounts = new Uint16Array(4 * WRITE_SLOTS);
  #firstFree = NO_SLOT;
  /** The slots from this one on have never been taken. */
  #end = 0;
  /** The number of taken slots. */
  size = 0;
  readonly #receipt = { partition: 0, epoch: 0, version: 0, logTime: 0, durability: 'quorum' as const };

  get isFull(): boolean {
    return this.size === WRITE_SLOTS;
  }

  /** Takes a slot for the current record of `request`, which has arrived at `now`. The caller sets its other columns. */
  take(request: PlainRequests, hash: number, now: number): number {
    assert(!this.isFull, 'a slot is free');
    const slot = this.#firstFree === NO_SLOT ? this.#end++ : this.#firstFree;
    if (slot === this.#firstFree) this.#firstFree = this.next[slot]!;
    this.size++;
    this.id[slot] = request.id;
    this.user[slot] = request.userId;
    this.#kind[slot] = request.kind;
    this.calls[slot] = request.items.count;
    this.deletes[slot] = request.items.deletes;
    this.isTimed[slot] = request.isTimed ? 1 : 0;
    this.deadline[slot] = now + timeoutOf(request.timeLeftMs);
    this.receivedAt[slot] = now;
    this.durableAt[slot] = 0;
    this.replicatedAt[slot] = 0;
    this.follower[slot] = '';
    this.hash[slot] = hash;
    this.next[slot] = NO_SLOT;
    this.#hashCounts[hash & (this.#hashCounts.length - 1)]!++;
    return slot;
  }

  #free(slot: number): void {
    assert(this.#kind[slot] !== 0, 'a slot is freed once');
    this.#kind[slot] = 0;
    this.#hashCounts[this.hash[slot]! & (this.#hashCounts.length - 1)]!--;
    this.next[slot] = this.#firstFree;
    this.#firstFree = slot;
    this.size--;
  }

  /** Returns false if no taken slot has this hash. */
  mayHaveHash(hash: number): boolean {
    return this.#hashCounts[hash & (this.#hashCounts.length - 1)] !== 0;
  }

  /** Returns the earliest `receivedAt` of a write that `awaitsOwnDisk`, or infinity if there is none. */
  oldestReceivedAt(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (let slot = 0; this.size > 0 && slot < this.#end; slot++)
      if (this.#kind[slot] !== 0 && (this.durableAt[slot] === 0 || this.replicatedAt[slot]! > 0))
        oldest = Math.min(oldest, this.receivedAt[slot]!);
    return oldest;
  }

  /** Frees a slot, and returns the handle that its request would have had. */
  takeHandle(slot: number): RequestHandle {
    const kind = this.#kind[slot];
    this.#free(slot);
    return {
      connection: this.connection[slot]!,
      id: this.id[slot]!,
      user: this.user[slot]!,
      bytes: this.bytes[slot]!,
      deadline: this.deadline[slot]!,
      receivedAt: this.receivedAt[slot]!,
      queuedMs: 0,
      calls: this.calls[slot]!,
      operation: kind === PLAIN_DELETE ? 'delete' : 'put',
      deletes: kind === PLAIN_BATCH ? this.deletes[slot]! : 0,
      traceParent: '',
      isTimed: this.isTimed[slot] === 1,
      isPlain: true,
      logAheadMs: 0,
      waitingSince: 0,
      loan: null,
      partition: this.partition[slot]!,
      appendedAt: this.receivedAt[slot]!,
      durableAt: this.durableAt[slot]!,
      replicatedAt: this.replicatedAt[slot]!,
      follower: this.follower[slot]!,
    };
  }

  /** Frees a slot of `Effects.receipts`, and writes its plain receipt. Returns the offset of the record. */
  takeReceipt(slot: number, out: ByteBuffer): number {
    this.#free(slot);
    return writePlainReceipt(out, this.id[slot]!, this.#readReceipt(slot));
  }

  /** Like `takeReceipt`, but returns an ordinary reply. */
  takeReply(slot: number): ReplyEffect {
    const handle = this.takeHandle(slot);
    const { partition, epoch, version, logTime, durability } = this.#readReceipt(slot);
    // Under overload this runs for every write, and a literal allocates far less than an object spread.
    const receipt: Receipt = {
      partition,
      epoch,
      version,
      logTime,
      durability,
      duplicate: false,
      counter: 0,
      conditionFailed: false,
      index: version,
      items: [],
      repeated: false,
      salts: null,
    };
    const { connection, id, calls } = handle;
    return { connection, reply: { id, end: true, result: 'receipt', receipt }, calls, handle };
  }

  #readReceipt(slot: number): Parameters<typeof writePlainReceipt>[2] {
    const receipt = this.#receipt;
    receipt.partition = this.partition[slot]!;
    receipt.epoch = this.epoch[slot]!;
    receipt.version = this.index[slot]!;
    receipt.logTime = this.logTime[slot]!;
    return receipt;
  }
}

/** The node's operations that a leader uses for the writes that wait in slots. */
export interface SlotRequests {
  readonly slots: WriteSlots;
  /** Sends the receipt of a slot's write, which has taken effect. */
  acknowledge(slot: number): void;
  /** Frees a slot, and returns a handle under which its request stays open. */
  convert(slot: number): RequestHandle;
}
