/**
 * Holds the replicated state of a partition's transactions: the locks of the parts that are prepared here, and
 * the decisions of the transactions that have committed here. The state is kept in memory and in the store row
 * that holds the applied index (applied-trailer.ts). Its encoding is a MessagePack array of two lists:
 *
 *   locks      id, index, timestamp, keys written, keys read, ranges read, partitions written, item results
 *   decisions  id, index, timestamp, [partition, index of its `prepare` entry] for each participant that writes
 *
 * INVARIANT: the state and the order of its lists depend only on the decided log, so its encoding is identical
 * on all replicas at the same decided index.
 */

import { fromLatin1, NO_BYTES, ownCopy, toLatin1 } from '../../../common/bytes/bytes.ts';
import { type Footprint, FootprintIndex, NAME_OVERHEAD_BYTES } from './footprint-index.ts';
import { DamagedRowError } from './layout.ts';
import { type ItemResult, type PackedItem, packItems, packr, unpackItems } from './result.ts';
import { type PackedReads, packReads, parseTransactionId, unpackReads } from './transaction-steps.ts';

/** The index of a lock whose part was lost through damage. It matches no vote, and only guards the part's keys. */
export const LOST_PART_INDEX = 0;

/** The locks of one prepared part of a transaction. */
export interface Lock {
  readonly id: string;
  /** The index and the log time of the `prepare` entry. */
  readonly index: number;
  readonly timestamp: number;
  readonly footprint: Footprint;
  /** All partitions that the transaction writes. */
  readonly written: readonly number[];
  /** The result of each item of the part. Empty if no item depends on a stored value. */
  readonly items: readonly ItemResult[];
}

/** The record that a transaction has committed. It stays until every participant has applied its part. */
export interface CommitDecision {
  readonly id: string;
  /** The index and the log time of the `commit` entry. */
  readonly index: number;
  readonly timestamp: number;
  /** The participants that write, each with the index of its `prepare` entry. */
  readonly votes: readonly { readonly partition: number; readonly index: number }[];
}

type Position = [id: string, index: number, timestamp: number];
type PackedLock = [
  ...Position,
  writes: Uint8Array[],
  ...PackedReads,
  written: readonly number[],
  items: PackedItem[],
];
type PackedDecision = [...Position, votes: [partition: number, index: number][]];

function packLock({ id, index, timestamp, footprint, written, items }: Lock): PackedLock {
  const [reads, ranges] = packReads(footprint);
  return [id, index, timestamp, footprint.writes.map(fromLatin1), reads, ranges, written, packItems(items)];
}

function unpackLock([id, index, timestamp, writes, reads, ranges, written, items]: PackedLock): Lock {
  const footprint = { writes: writes.map((key) => toLatin1(key)), ...unpackReads(reads, ranges) };
  return { id, index, timestamp, footprint, written, items: unpackItems(items) };
}

function packDecision({ id, index, timestamp, votes }: CommitDecision): PackedDecision {
  return [id, index, timestamp, votes.map((vote) => [vote.partition, vote.index])];
}

function unpackDecision([id, index, timestamp, votes]: PackedDecision): CommitDecision {
  return { id, index, timestamp, votes: votes.map(([partition, vote]) => ({ partition, index: vote })) };
}

function decisionBytes({ votes }: CommitDecision): number {
  return NAME_OVERHEAD_BYTES + 16 * votes.length;
}

/** The locks and commit decisions of one replica. Both maps are keyed by transaction id. */
export class TransactionState {
  readonly #locks = new Map<string, Lock>();
  readonly #decisions = new Map<string, CommitDecision>();
  readonly footprints = new FootprintIndex<Lock>();
  /** The approximate memory that the decisions use. */
  decisionBytes = 0;
  #encoded: Uint8Array | null = NO_BYTES;

  get locks(): ReadonlyMap<string, Lock> {
    return this.#locks;
  }

  get decisions(): ReadonlyMap<string, CommitDecision> {
    return this.#decisions;
  }

  get isEmpty(): boolean {
    return this.#locks.size + this.#decisions.size === 0;
  }

  /** Returns the lock of the transaction that is going to write a user key, if there is one. */
  writeLockOf(key: Uint8Array): Lock | undefined {
    return this.#locks.size === 0 ? undefined : this.footprints.writerOf(toLatin1(key));
  }

  /** Returns true if a transaction has locked a key, given as a latin1 string, for reading or writing. */
  isLocked(name: string): boolean {
    return this.#locks.size > 0 && this.footprints.holderOf(name) !== undefined;
  }

  lock(lock: Lock): void {
    this.#locks.set(lock.id, lock);
    this.footprints.add(lock);
    this.#encoded = null;
  }

  unlock(lock: Lock): void {
    this.#locks.delete(lock.id);
    this.footprints.delete(lock);
    this.#encoded = null;
  }

  decide(decision: CommitDecision): void {
    this.#decisions.set(decision.id, decision);
    this.decisionBytes += decisionBytes(decision);
    this.#encoded = null;
  }

  /** Removes a decision. Does nothing if there is none with this id. */
  forget(id: string): void {
    const decision = this.#decisions.get(id);
    if (decision === undefined) return;
    this.#decisions.delete(id);
    this.decisionBytes -= decisionBytes(decision);
    this.#encoded = null;
  }

  /** Removes the decisions of all homes but one. A split leaves them with the parent, which participants ask. */
  keepDecisionsOf(home: number): void {
    for (const id of this.#decisions.keys()) if (parseTransactionId(id).home !== home) this.forget(id);
  }

  /** The encoded state, which is empty if there is no lock and no decision. */
  get encoded(): Uint8Array {
    this.#encoded ??= this.isEmpty
      ? NO_BYTES
      : ownCopy(
          packr.pack([
            [...this.#locks.values()].map(packLock),
            [...this.#decisions.values()].map(packDecision),
          ]),
        );
    return this.#encoded;
  }

  /** Decodes the format of `encoded`. Throws `DamagedRowError`. */
  static decode(bytes: Uint8Array): TransactionState {
    const state = new TransactionState();
    if (bytes.length === 0) return state;
    try {
      const [locks, decisions] = packr.unpack(bytes) as [PackedLock[], PackedDecision[]];
      for (const lock of locks) state.lock(unpackLock(lock));
      for (const decision of decisions) state.decide(unpackDecision(decision));
    } catch (cause) {
      throw new DamagedRowError('the locks and decisions of transactions are malformed', { cause });
    }
    return state;
  }
}
