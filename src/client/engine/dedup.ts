/**
 * Implements the client side of write deduplication, as pure code. Each write carries a sequence number and a
 * *session time*: a log timestamp that a leader reported before the write's first attempt. The leader uses
 * the session time to reject retries so old that its dedup table may have forgotten them. A *deduplication
 * session* is one client id's entry in that table.
 * A client has a `PartitionSequences` for each partition, which tracks the unfinished sequence numbers and
 * the latest log timestamp. Only a limited window of sequence numbers may be unfinished, and writes wait here
 * while their partition's window is full.
 * Writes at `ack: 'all'` use a separate deduplication session under another client id. Such a write can be
 * pending for as long as a voter is down, and would otherwise hold back the low-water mark and block all
 * later writes. For a write at the default level, only the reply reveals the actual level, so the client
 * assumes the level of the latest reply in the same keyspace.
 * Writes with a low priority have their own sessions for the same reason: they can be shed for as long as an overload lasts.
 * A child partition inherits its parent's dedup table. A write that a split moves therefore stays in the parent's
 * window, and the child's own windows have client ids that no ancestor has seen.
 * INVARIANT: a sequence number belongs to one write forever. The write holds it from its assignment until the
 * write ends, and all of its attempts carry it.
 * INVARIANT: every write with a sequence number below `lowWater` has ended for its caller, and
 * `next - lowWater <= SESSION_SEQUENCES_MAX`, so the server's set of seen sequence numbers is bounded.
 * INVARIANT: the session time of a write that may have been applied is never later than the earliest time at
 * which its deduplication session can have existed. If that session has expired, a retry is therefore refused
 * and never applied again (guarantee G4, at most once).
 * Source: docs/internals/protocol.md, "Deduplication".
 */

import { asBuffer, NO_BYTES, ownCopy } from '../../common/bytes/bytes.ts';
import type { PartitionMap } from '../../common/cluster/partition-map.ts';
import { assert } from '../../common/errors.ts';
import { PARTITIONS_MAX, SESSION_SEQUENCES_MAX, SESSION_WINDOW_MS } from '../../common/limits.ts';
import type { AckName, Receipt } from '../../wire/protocol/index.ts';

/** The deduplication state that a write keeps between attempts. */
export interface WriteDedupState {
  /** The write's sequence number, or 0 if none is assigned. */
  sequence: number;
  /**
   * The log timestamp in ms that all attempts of the write carry, so that the leader can reject a retry that
   * is too old to deduplicate. 0 until a leader has reported a timestamp.
   */
  sessionTime: number;
  /**
   * The value of `PartitionSequences.#generation` at the write's first attempt. It shows whether the client
   * has discarded the partition's log timestamp as too old since then.
   */
  sessionGeneration: number;
  /** Whether an attempt may have taken effect. */
  maybeApplied: boolean;
}

/**
 * One client's deduplication state for one partition: the sequence numbers of its writes, and the latest log
 * timestamp that a leader has reported.
 */
export class PartitionSequences {
  /**
   * The client id under which the leader deduplicates these writes. Empty to use the client id from the
   * connection's handshake.
   */
  readonly clientId: Uint8Array;
  /** The partition whose new writes take these sequence numbers. */
  readonly partition: number;
  #next = 1;
  #lowWater = 1;
  #unfinished = 0;
  /**
   * One bit for each sequence number in the window, modulo its size. It is set for those above the low-water mark whose
   * writes have ended. Null until a write ends before an earlier one.
   */
  #ended: Uint8Array | null = null;
  /** The newest log timestamp that a leader has reported, in ms, or 0 if none is known. */
  #logTime = 0;
  /**
   * The first log timestamp that a leader reported since `forgetLogTime` last discarded one, or since the
   * client started. No dedup table entry that this client's writes have created since then is older.
   */
  #firstLogTime = 0;
  /** Incremented each time the client discards its log timestamp because a leader refused it as too old. */
  #generation = 1;
  /** The time of the latest call of `recordUse`, in monotonic ms. */
  #usedAt = 0;

  constructor(clientId: Uint8Array = NO_BYTES, partition = 0) {
    this.partition = partition;
    this.clientId = clientId;
  }

  /** The smallest sequence number whose write has not ended. */
  get lowWater(): number {
    return this.#lowWater;
  }

  /**
   * The number of assigned sequence numbers whose writes have not ended. At most half of
   * SESSION_SEQUENCES_MAX.
   */
  get unfinished(): number {
    return this.#unfinished;
  }

  /** The newest log timestamp that a leader of this partition has reported, in ms. 0 if none is known. */
  get logTime(): number {
    return this.#logTime;
  }

  /**
   * True if another write may take a sequence number without exceeding the limits on unfinished writes that
   * the leader's dedup table imposes.
   */
  get hasCapacity(): boolean {
    const span = this.#next - this.#lowWater;
    return this.#unfinished < SESSION_SEQUENCES_MAX / 2 && span < SESSION_SEQUENCES_MAX;
  }

  /**
   * Assigns the next sequence number. Returns 0 if too many writes are unfinished, or the oldest unfinished
   * one is too far behind. The write must then wait until another one ends.
   */
  acquire(): number {
    if (!this.hasCapacity) return 0;
    this.#unfinished += 1;
    this.#next += 1;
    return this.#next - 1;
  }

  /** Marks a sequence number as ended: its caller has the result, and it will not be sent again. */
  end(sequence: number): void {
    assert(
      sequence >= this.#lowWater && sequence < this.#next,
      'only an assigned, unfinished sequence number is ended',
    );
    assert(!this.#hasEnded(sequence), 'a sequence number is ended only once');
    this.#unfinished -= 1;
    if (sequence > this.#lowWater) return this.#toggleEnded(sequence);
    for (this.#lowWater += 1; this.#hasEnded(this.#lowWater); this.#lowWater += 1)
      this.#toggleEnded(this.#lowWater);
  }

  #hasEnded(sequence: number): boolean {
    const bit = sequence % SESSION_SEQUENCES_MAX;
    return this.#ended !== null && (this.#ended[bit >> 3]! & (1 << (bit & 7))) !== 0;
  }

  #toggleEnded(sequence: number): void {
    const bit = sequence % SESSION_SEQUENCES_MAX;
    this.#ended ??= new Uint8Array(SESSION_SEQUENCES_MAX / 8);
    this.#ended[bit >> 3]! ^= 1 << (bit & 7);
  }

  /** Records a log timestamp reported by a leader, in ms. Only the newest is kept. */
  recordLogTime(logTime: number): void {
    if (logTime <= 0) return;
    if (this.#logTime === 0) this.#firstLogTime = logTime;
    if (logTime > this.#logTime) this.#logTime = logTime;
  }

  /**
   * Discards the known log timestamp after a leader has refused the timestamp `sessionTime` as too old,
   * unless a newer one is known.
   */
  forgetLogTime(sessionTime: number): void {
    if (this.#logTime === 0 || this.#logTime > sessionTime) return;
    this.#logTime = 0;
    this.#firstLogTime = 0;
    this.#generation += 1;
  }

  /**
   * Records an attempt of a write at the monotonic time `now`. After a long pause, discards the known log
   * timestamp, because the leader might refuse it as too old only after the whole write has been sent.
   */
  recordUse(now: number): void {
    if (now - this.#usedAt > SESSION_WINDOW_MS / 2) this.forgetLogTime(this.#logTime);
    this.#usedAt = now;
  }

  /**
   * Sets `write.sessionTime`, the log timestamp that the write carries for deduplication, before an attempt.
   * Returns false if no timestamp is safe, because the write may have been applied and the leader's dedup
   * table may have dropped this client since. The write must then fail with an unknown outcome.
   */
  assignSessionTime(write: WriteDedupState): boolean {
    if (write.sessionTime !== 0) return true;
    if (!write.maybeApplied) {
      write.sessionTime = this.#logTime;
      write.sessionGeneration = this.#generation;
      return true;
    }
    // Leaders admit no write without a timestamp, so the unanswered attempt has had no effect. As a precaution, the write
    // still takes `#firstLogTime`, the earliest timestamp of the deduplication session in which it was first sent.
    if (write.sessionGeneration !== this.#generation) return false;
    write.sessionTime = this.#firstLogTime;
    return true;
  }
}

/**
 * The state of an operation, named after what it is waiting for:
 * - `parked`: its turn in the backlog, a connection to a server, or the time of its retry (`wakeAt`)
 * - `coalescing`: other calls to share a request with
 * - `coalesced`: the end of the coalesced request that carries it
 * - `awaitingSequence`: a deduplication sequence number
 * - `attempting`: the end of its attempt (attempt.ts)
 */
export type OperationState =
  'parked' | 'coalescing' | 'coalesced' | 'awaitingSequence' | 'attempting' | 'ended';

/** The fields of a write that `SequenceWindows` uses. */
export interface SequencedWrite extends WriteDedupState {
  readonly spec: { readonly ack: AckName; readonly keyspace: string };
  readonly partition: number;
  state: OperationState;
  waitsForAll: boolean;
  readonly isLowPriority?: boolean;
  sequences: PartitionSequences | null;
  attempts: number;
}

/** The fields of a write that select its window. */
export type WindowUser = Pick<SequencedWrite, 'partition' | 'sequences' | 'waitsForAll' | 'isLowPriority'>;

/** Returns whether a split has moved a write out of the partition in whose window it is. */
export function hasMoved({ sequences, partition }: WindowUser): boolean {
  return sequences !== null && sequences.partition !== partition;
}

interface Window<W> {
  readonly sequences: PartitionSequences;
  /**
   * The number of writes in the array `waiting`, from the index `head` onward, that timed out or were
   * cancelled while they waited.
   */
  ended: number;
  /**
   * The writes waiting for a sequence number, oldest first, starting at the array index `head`. Writes that
   * have ended meanwhile stay in the array and are skipped.
   */
  waiting: W[];
  head: number;
}

/**
 * An array of waiting writes is compacted once this many elements have been dequeued from its front. It is
 * also compacted once at least this many of the writes still in it, and more than half of them, have ended.
 */
const COMPACT_AT = 1_024;

/**
 * Assigns deduplication sequence numbers to the writes of one client, and queues writes while the window of
 * unfinished numbers is full. Each partition has two windows for each priority: one for writes that wait for all
 * voters, and one for the rest.
 */
export class SequenceWindows<W extends SequencedWrite = SequencedWrite> {
  readonly #windows = new Map<number, Window<W>>();
  readonly #ackAllClientId: Uint8Array;
  readonly #map: PartitionMap;
  /** The keyspaces whose default acknowledgement level was `all` in the latest reply. */
  readonly #ackAllKeyspaces = new Set<string>();

  /** `ackAllClientId`: 16 random bytes, the client id of writes that wait for every voter. */
  constructor(ackAllClientId: Uint8Array, map: PartitionMap) {
    this.#map = map;
    this.#ackAllClientId = ackAllClientId;
  }

  /**
   * The total length of the queues of writes waiting for a sequence number, over all partitions. It includes
   * ended writes that have not been removed yet.
   */
  get waiting(): number {
    let count = 0;
    for (const { waiting, head } of this.#windows.values()) count += waiting.length - head;
    return count;
  }

  /**
   * Assigns a sequence number to a write that has none. Returns false if its partition has too many
   * unfinished writes; the write is then queued, and the method `next` returns it when its turn comes.
   */
  admit(operation: W): boolean {
    if (operation.sequence !== 0) return true;
    if (operation.sequences === null) operation.waitsForAll = this.waitsForAll(operation);
    const window = this.#windowOf(operation);
    operation.sequences = window.sequences;
    operation.sequence = window.sequences.acquire();
    if (operation.sequence !== 0) return true;
    operation.state = 'awaitingSequence';
    window.waiting.push(operation);
    return false;
  }

  /** Releases the sequence number of an ended write. Returns whether other writes are waiting for one. */
  release(operation: W): boolean {
    if (operation.sequences === null) return false;
    const window = this.#windowOf(operation);
    if (operation.sequence === 0) {
      window.ended += 1;
      if (window.ended >= COMPACT_AT && window.ended > (window.waiting.length - window.head) / 2) {
        window.waiting = window.waiting
          .slice(window.head)
          .filter(({ state }) => state === 'awaitingSequence');
        window.head = 0;
        window.ended = 0;
      }
      return false;
    }
    operation.sequences.end(operation.sequence);
    return window.head < window.waiting.length;
  }

  /**
   * Returns the next queued write that can take a sequence number, now that the write `ended` has released
   * one in the same partition. Returns null if no write is waiting or too many are still unfinished.
   */
  next(ended: WindowUser): W | null {
    const window = this.#windowOf(ended);
    while (window.head < window.waiting.length && window.sequences.hasCapacity) {
      const operation = window.waiting[window.head]!;
      window.head += 1;
      if (operation.state === 'awaitingSequence') return operation;
      window.ended -= 1;
    }
    if (window.head === window.waiting.length || window.head >= COMPACT_AT) {
      window.waiting = window.waiting.slice(window.head);
      window.head = 0;
    }
    return null;
  }

  /**
   * Clears a write's sequence number and log timestamp (`sessionTime`) so that it gets new ones, after the
   * leader has refused that timestamp as too old.
   */
  renew(operation: W): void {
    // A write that has moved gives up its number when it changes windows, so that a waiting write gets its place.
    if (!hasMoved(operation)) {
      operation.sequences!.end(operation.sequence);
      operation.sequences!.forgetLogTime(operation.sessionTime);
      operation.sequence = 0;
    }
    operation.sessionTime = 0;
    operation.attempts = 0;
  }

  /**
   * Records the durability that a write without an explicit acknowledgement level reached, to predict whether
   * later such writes in that keyspace will wait for all voters.
   */
  recordDurability({ spec }: W, durability: Receipt['durability']): void {
    if (spec.ack !== 'ACK_DEFAULT') return;
    if (durability === 'all') this.#ackAllKeyspaces.add(spec.keyspace);
    else this.#ackAllKeyspaces.delete(spec.keyspace);
  }

  /** Returns whether a write is expected to wait for every voter. */
  waitsForAll({ spec }: W): boolean {
    return spec.ack === 'ACK_ALL' || (spec.ack === 'ACK_DEFAULT' && this.#ackAllKeyspaces.has(spec.keyspace));
  }

  #windowOf(write: WindowUser): Window<W> {
    const { waitsForAll, isLowPriority } = write;
    const partition = write.sequences?.partition ?? write.partition;
    const slot = (partition + (isLowPriority ? PARTITIONS_MAX : 0)) * 2 + (waitsForAll ? 1 : 0);
    let window = this.#windows.get(slot);
    if (window === undefined) {
      const baseId = waitsForAll ? this.#ackAllClientId : NO_BYTES;
      const usesBaseId = partition < this.#map.basePartitions && !isLowPriority;
      const clientId = usesBaseId ? baseId : this.#derivedClientId(slot);
      const sequences = new PartitionSequences(clientId, partition);
      window = { sequences, waiting: [], head: 0, ended: 0 };
      this.#windows.set(slot, window);
    }
    return window;
  }

  /** Derives an id that differs for each window, and is as unlikely to be another client's as a random one. */
  #derivedClientId(slot: number): Uint8Array {
    const id = ownCopy(asBuffer(this.#ackAllClientId));
    id.writeUInt16BE(id.readUInt16BE(6) ^ slot, 6);
    return id;
  }
}
