/**
 * Deduplication on the client's side, one `PartitionSequences` per client and partition: which sequence
 * numbers are unfinished, and which log time proves to the leader that the session may be opened. Pure.
 * Writes wait here while their partition's window is full.
 * Writes that wait for every voter have a session of their own, under another client id: one of them can wait as
 * long as a voter is away, and would hold back the low water, and with it everything behind, of the others. Of a write at
 * the default level, only its answer tells which one that is, so it goes by the last answer in its keyspace.
 * INVARIANT: a sequence belongs to one write for ever, which holds it from its admission to its end; all attempts carry it.
 * INVARIANT: every sequence below `lowWater` has ended for its caller; `next - lowWater <=
 * SESSION_SEQUENCES_MAX`, so that the server's set of seen sequences is bounded.
 * INVARIANT: the session time of a write that may have been applied is never newer than the moment at which
 * its session can first have existed. So if that session has expired, the retry is refused, and is never
 * applied again (G4).
 * Source: docs/internals/protocol.md, "Deduplication".
 */
import { NO_BYTES } from '../../common/bytes.ts';
import { assert } from '../../common/errors.ts';
import { SESSION_SEQUENCES_MAX } from '../../common/limits.ts';
import type { AckName, Receipt } from '../../wire/protocol/index.ts';

/** What a write remembers of its deduplication session between attempts. */
export interface DedupPin {
  /** Sequence, or 0 while it has none. */
  sequence: number;
  /** Log time in ms that all attempts carry, or 0 while no leader has told one. */
  sessionTime: number;
  /** Generation of the partition's log time when the first attempt was made. */
  sessionGeneration: number;
  /** Whether an attempt may have taken effect. */
  maybeApplied: boolean;
}

/** Sequences and log time of one partition. */
export class PartitionSequences {
  /** The session's client id, where it is not that of the connection; else empty. */
  readonly clientId: Uint8Array;
  #next = 1;
  #lowWater = 1;
  #unfinished = 0;
  /** Ended ones above the low-water mark. */
  readonly #ended = new Set<number>();
  /** Newest log time told, or 0. */
  #logTime = 0;
  /** First log time told since it was last unknown: no session of this generation is older. */
  #floor = 0;
  #generation = 1;

  constructor(clientId: Uint8Array = NO_BYTES) {
    this.clientId = clientId;
  }

  /** Smallest sequence that has not ended. */
  get lowWater(): number {
    return this.#lowWater;
  }

  /** Sequences given out and not ended, at most half of SESSION_SEQUENCES_MAX. */
  get unfinished(): number {
    return this.#unfinished;
  }

  /** Newest log time that a leader of this partition has told, in ms; 0 if none is known. */
  get logTime(): number {
    return this.#logTime;
  }

  /** Whether the window has room for another unfinished sequence. */
  get available(): boolean {
    const span = this.#next - this.#lowWater;
    return this.#unfinished < SESSION_SEQUENCES_MAX / 2 && span < SESSION_SEQUENCES_MAX;
  }

  /**
   * Gives out the next sequence, or 0 if the window is full: then the write waits until another one has
   * ended.
   */
  acquire(): number {
    if (!this.available) return 0;
    this.#unfinished += 1;
    this.#next += 1;
    return this.#next - 1;
  }

  /** Marks a sequence as ended: its caller has its answer and nobody will send it again. */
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

  /** Notes a log time that a leader told, in ms; the newest is kept. */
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
   * Sets the session time of a write before an attempt. Returns false if no time is safe any more: the write
   * may have been applied in a session that has expired since, so that it ends as unknown.
   */
  pin(write: DedupPin): boolean {
    if (write.sessionTime !== 0) return true;
    if (!write.maybeApplied) {
      write.sessionTime = this.#logTime;
      write.sessionGeneration = this.#generation;
      return true;
    }
    // An earlier attempt without a time may have been applied, but only in a session opened with a time of
    // its own generation, hence not before the floor.
    if (write.sessionGeneration !== this.#generation) return false;
    write.sessionTime = this.#floor;
    return true;
  }
}

/**
 * Where an operation is: `parked` waits for its turn, a route or for `wakeAt`, `coalescing` for others to go with, `coalesced` for the end of its run, `awaitingSequence` for a sequence, `queued` for
 * credit on a lane, `sent` for its answer.
 */
export type OperationState =
  | 'parked'
  | 'coalescing'
  | 'coalesced'
  | 'awaitingSequence'
  | 'queued'
  | 'sent'
  | 'ended';

/** What the windows know of a write. */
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
  /** Of those in `waiting` from `head` on, how many have ended. */
  ended: number;
  /** Writes without a sequence, oldest first, from `head` on; those that ended meanwhile are skipped. */
  waiting: W[];
  head: number;
}

/** Ended places of a queue that are kept before it is copied. */
const COMPACT_AT = 1_024;

/** Sequences per partition, and per session where there are two. */
export class SequenceWindows<W extends SequencedWrite = SequencedWrite> {
  readonly #windows = new Map<number, Window<W>>();
  readonly #ackAllClientId: Uint8Array;
  /** Keyspaces whose default was `all` when last heard of. */
  readonly #ackAllKeyspaces = new Set<string>();

  /** `ackAllClientId`: 16 random bytes, the client id of writes that wait for every voter. */
  constructor(ackAllClientId: Uint8Array) {
    this.#ackAllClientId = ackAllClientId;
  }

  /** Places that writes without a sequence take, over all partitions. */
  get waiting(): number {
    let count = 0;
    for (const { waiting, head } of this.#windows.values()) count += waiting.length - head;
    return count;
  }

  /**
   * Sees to it that a write has a sequence. Returns false if it has to wait; `next` hands it out in its turn.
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

  /** Takes the sequence of an ended write back; returns whether others wait for one. */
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
   * Returns the next write that waits for what this one has had, to be admitted now, or null while none waits or the
   * window is full.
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
   * Takes a write's sequence and session time away, for fresh ones: its leader has refused the session as too
   * old.
   */
  renew(operation: W): void {
    operation.sequences!.end(operation.sequence);
    operation.sequences!.forgetLogTime(operation.sessionTime);
    operation.sequence = 0;
    operation.sessionTime = 0;
    operation.attempt = 0;
  }

  /** Takes note of the level that an answer tells: what later writes at the default level will most likely wait for. */
  recordDurability({ spec }: W, durability: Receipt['durability']): void {
    if (spec.ack !== 'ACK_DEFAULT') return;
    if (durability === 'all') this.#ackAllKeyspaces.add(spec.keyspace);
    else this.#ackAllKeyspaces.delete(spec.keyspace);
  }

  /** Whether a write will most likely wait for every voter. */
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
