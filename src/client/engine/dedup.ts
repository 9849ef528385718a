/**
 * Implements the client side of write deduplication, as pure code. A client has a `PartitionSequences` for
 * each partition. It tracks which sequence numbers are unfinished, and the log time that proves to the leader
 * that the deduplication session may be opened. Writes wait here while their partition's sequence window is
 * full.
 * Writes that wait for every voter use a separate session under another client id. Such a write can be
 * pending for as long as a voter is down, and would otherwise hold back the low-water mark and block all
 * later writes. For a write at the default level, only the reply reveals the actual level, so the client
 * assumes the level of the latest reply in the same keyspace.
 * INVARIANT: a sequence number belongs to one write forever. The write holds it from admission until it ends,
 * and all of its attempts carry it.
 * INVARIANT: every write with a sequence number below `lowWater` has ended for its caller, and
 * `next - lowWater <= SESSION_SEQUENCES_MAX`, so the server's set of seen sequence numbers is bounded.
 * INVARIANT: the session time of a write that may have been applied is never later than the earliest time at
 * which its session can have existed. If that session has expired, a retry is therefore refused and never
 * applied again (G4).
 * Source: docs/internals/protocol.md, "Deduplication".
 */
import { NO_BYTES } from '../../common/bytes.ts';
import { assert } from '../../common/errors.ts';
import { SESSION_SEQUENCES_MAX } from '../../common/limits.ts';
import type { AckName, Receipt } from '../../wire/protocol/index.ts';

/** The deduplication state that a write keeps between attempts. */
export interface DedupPin {
  /** The write's sequence number, or 0 if none is assigned. */
  sequence: number;
  /** The log time in ms that all attempts carry, or 0 until a leader has reported one. */
  sessionTime: number;
  /** Generation of the partition's log time when the first attempt was made. */
  sessionGeneration: number;
  /** Whether an attempt may have taken effect. */
  maybeApplied: boolean;
}

/** Sequences and log time of one partition. */
export class PartitionSequences {
  /** The deduplication session's client id. Empty if the session uses the connection's client id. */
  readonly clientId: Uint8Array;
  #next = 1;
  #lowWater = 1;
  #unfinished = 0;
  /** The sequence numbers above the low-water mark whose writes have ended. */
  readonly #ended = new Set<number>();
  /** The newest log time that a leader has reported, or 0 if none is known. */
  #logTime = 0;
  /** The first log time reported in the current generation. No session of this generation is older. */
  #floor = 0;
  /** Incremented each time the log time is forgotten because a leader refused it as too old. */
  #generation = 1;

  constructor(clientId: Uint8Array = NO_BYTES) {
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

  /** The newest log time that a leader of this partition has reported, in ms. 0 if none is known. */
  get logTime(): number {
    return this.#logTime;
  }

  /** Whether the window has room for another unfinished sequence. */
  get available(): boolean {
    const span = this.#next - this.#lowWater;
    return this.#unfinished < SESSION_SEQUENCES_MAX / 2 && span < SESSION_SEQUENCES_MAX;
  }

  /**
   * Assigns the next sequence number. Returns 0 if the window is full, in which case the write must wait
   * until another one ends.
   */
  acquire(): number {
    if (!this.available) return 0;
    this.#unfinished += 1;
    this.#next += 1;
    return this.#next - 1;
  }

  /** Marks a sequence number as ended: its caller has the result, and it will not be sent again. */
  end(sequence: number): void {
    assert(
      sequence >= this.#lowWater && sequence < this.#next,
      'a sequence ends once, after it was given out',
    );
    assert(!this.#ended.has(sequence), 'a sequence ends once');
    this.#unfinished -= 1;
    this.#ended.add(sequence);
    while (this.#ended.delete(this.#lowWater)) this.#lowWater += 1;
  }

  /** Records a log time reported by a leader, in ms. Only the newest is kept. */
  observe(logTime: number): void {
    if (logTime <= 0) return;
    if (this.#logTime === 0) this.#floor = logTime;
    if (logTime > this.#logTime) this.#logTime = logTime;
  }

  /**
   * Forgets the log time after a leader has refused `sessionTime` as too old, unless a newer one is known.
   */
  forgetLogTime(sessionTime: number): void {
    if (this.#logTime === 0 || this.#logTime > sessionTime) return;
    this.#logTime = 0;
    this.#floor = 0;
    this.#generation += 1;
  }

  /**
   * Sets a write's session time before an attempt. Returns false if no session time is safe, because the
   * write may have been applied in a session that has since expired. The write must then fail with an unknown
   * outcome.
   */
  pin(write: DedupPin): boolean {
    if (write.sessionTime !== 0) return true;
    if (!write.maybeApplied) {
      write.sessionTime = this.#logTime;
      write.sessionGeneration = this.#generation;
      return true;
    }
    // An earlier attempt without a session time may have been applied, but only in a session that was opened
    // with a log time of the same generation. That session is no older than the floor, so the floor is safe
    // to use.
    if (write.sessionGeneration !== this.#generation) return false;
    write.sessionTime = this.#floor;
    return true;
  }
}

/**
 * The state of an operation, named after what it is waiting for:
 * - `parked`: its turn in the backlog, a route, or the time `wakeAt`
 * - `coalescing`: other calls to share a request with
 * - `coalesced`: the end of the coalesced request that carries it
 * - `awaitingSequence`: a deduplication sequence number
 * - `queued`: flow-control credit on a pipeline
 * - `sent`: its reply
 */
export type OperationState =
  | 'parked'
  | 'coalescing'
  | 'coalesced'
  | 'awaitingSequence'
  | 'queued'
  | 'sent'
  | 'ended';

/** The fields of a write that `SequenceWindows` uses. */
export interface SequencedWrite extends DedupPin {
  readonly spec: { readonly ack: AckName; readonly keyspace: string };
  readonly partition: number;
  state: OperationState;
  waitsForAll: boolean;
  sequences: PartitionSequences | null;
  attempt: number;
}

interface Window<W> {
  readonly sequences: PartitionSequences;
  /** The number of writes in `waiting`, from `head` onward, that have already ended. */
  ended: number;
  /**
   * The writes waiting for a sequence number, oldest first, starting at `head`. Writes that have ended
   * meanwhile are skipped.
   */
  waiting: W[];
  head: number;
}

/** The number of dead slots that a waiting queue may hold before it is compacted. */
const COMPACT_AT = 1_024;

/**
 * Holds the sequence windows of one client: one per partition, plus a second for writes that wait for every
 * voter.
 */
export class SequenceWindows<W extends SequencedWrite = SequencedWrite> {
  readonly #windows = new Map<number, Window<W>>();
  readonly #ackAllClientId: Uint8Array;
  /** The keyspaces whose default acknowledgement level was `all` in the latest reply. */
  readonly #ackAllKeyspaces = new Set<string>();

  /** `ackAllClientId`: 16 random bytes, the client id of writes that wait for every voter. */
  constructor(ackAllClientId: Uint8Array) {
    this.#ackAllClientId = ackAllClientId;
  }

  /** The number of queue slots used by writes waiting for a sequence number, over all partitions. */
  get waiting(): number {
    let count = 0;
    for (const { waiting, head } of this.#windows.values()) count += waiting.length - head;
    return count;
  }

  /**
   * Assigns a sequence number to a write that has none. Returns false if the window is full; the write is
   * then queued, and `next` returns it when its turn comes.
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
   * Returns the next write to admit from the same window as `ended`. Returns null if no write is waiting or
   * the window is still full.
   */
  next(ended: W): W | null {
    const window = this.#windowOf(ended);
    while (window.head < window.waiting.length && window.sequences.available) {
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
   * Clears a write's sequence number and session time so that it gets new ones, after the leader has refused
   * its session as too old.
   */
  renew(operation: W): void {
    operation.sequences!.end(operation.sequence);
    operation.sequences!.forgetLogTime(operation.sessionTime);
    operation.sequence = 0;
    operation.sessionTime = 0;
    operation.attempt = 0;
  }

  /**
   * Records the durability in the reply to a default-level write, to predict whether later default-level
   * writes in that keyspace will wait for every voter.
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

  #windowOf({ partition, waitsForAll }: W): Window<W> {
    const slot = partition * 2 + (waitsForAll ? 1 : 0);
    let window = this.#windows.get(slot);
    if (window === undefined) {
      const sequences = new PartitionSequences(waitsForAll ? this.#ackAllClientId : NO_BYTES);
      window = { sequences, waiting: [], head: 0, ended: 0 };
      this.#windows.set(slot, window);
    }
    return window;
  }
}
