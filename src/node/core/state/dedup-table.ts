/**
 * The dedup table records which request ids have taken effect (docs/internals/protocol.md). It is part of the
 * replicated state: every change depends only on the log, so all replicas agree. The table lives in memory,
 * is written to the store at checkpoints and in snapshots, and is rebuilt from there by replaying the log.
 * A session holds the sequence numbers seen at or above the client's low-water mark. A session expires
 * through a log entry, never through a local clock.
 * INVARIANT: a request takes effect only if its session time is at most one window before the session's first
 * entry (the request's own entry, if it opens the session). The session time given to a client is the
 * timestamp of a committed entry, so it is at or below the timestamp of every attempt. A session expires only
 * more than one window after its last use, and a later session of the same client begins after that. A retry
 * whose session has expired is therefore rejected, even if another request of the client has opened a new
 * session, and no request takes effect twice (guarantee G4).
 */

import { Packr } from 'msgpackr';
import { SESSION_SEQUENCES_MAX, SESSIONS_MAX } from '../../../common/limits.ts';
import type { Entry, RequestId } from './entry.ts';

const packr = new Packr({ useRecords: false, copyBuffers: true, moreTypes: false });

/** The result of looking up a request id in the dedup table. */
export type Lookup =
  | { readonly kind: 'new' }
  /** The request was already decided at `index`. `stored` is true if its result is a row in the store. */
  | { readonly kind: 'seen'; readonly index: number; readonly stored: boolean }
  /**
   * The table cannot determine whether the request took effect: its sequence is outside the session's range,
   * or its session time is too old.
   */
  | { readonly kind: 'expired' }
  /** The request is not in the table and carries no session time. */
  | { readonly kind: 'unknown' }
  /** The request needs a new session, but the session limit has been reached. */
  | { readonly kind: 'full' };

interface Session {
  /** The client's low-water mark. Sequences below it are forgotten, and retries of them are rejected. */
  lowWater: number;
  /** The log time of the session's most recent decided request. */
  lastUse: number;
  /** The timestamp of the entry that opened the session. */
  readonly openedAt: number;
  /**
   * Maps each sequence number to `index * 2 + (stored ? 1 : 0)`: its log index and whether its result is
   * stored.
   */
  readonly seen: Map<number, number>;
}

/** The limits of a dedup table. They affect decisions, so they must be equal on all replicas of a cluster. */
export interface DedupLimits {
  readonly windowMs: number;
  readonly sequencesMax: number;
  readonly sessionsMax: number;
}

/** Returns the dedup limits that all replicas of a node use. */
export function dedupLimits({ sessionWindowMs }: { readonly sessionWindowMs: number }): DedupLimits {
  return { windowMs: sessionWindowMs, sequencesMax: SESSION_SEQUENCES_MAX, sessionsMax: SESSIONS_MAX };
}

/** The estimated memory use of one session. `REQUEST_BYTES` is that of one remembered request. */
const SESSION_BYTES = 400;
const REQUEST_BYTES = 40;

/** The deduplication table of one partition. */
export class DedupTable {
  readonly #sessions = new Map<string, Session>();
  readonly #limits: DedupLimits;
  #requestCount = 0;

  constructor(limits: DedupLimits) {
    this.#limits = limits;
  }

  get size(): number {
    return this.#sessions.size;
  }

  /** The estimated memory use of the table in bytes. */
  get memoryBytes(): number {
    return this.#sessions.size * SESSION_BYTES + this.#requestCount * REQUEST_BYTES;
  }

  /** The number of remembered requests across all sessions. */
  get requests(): number {
    return this.#requestCount;
  }

  /** Returns true if the client has a session. */
  has(client: string): boolean {
    return this.#sessions.has(client);
  }

  /** Returns true if the table remembers this entry's request as decided at this entry's index. */
  containsEntry(entry: Entry): boolean {
    const { requestId, index } = entry;
    if (requestId === null) return false;
    const seen = this.#sessions.get(requestId.client)?.seen.get(requestId.sequence);
    return seen !== undefined && Math.floor(seen / 2) === index;
  }

  /** Classifies a request id at the log time `now`, without changing the table. */
  lookup(id: RequestId, now: number): Lookup {
    const session = this.#sessions.get(id.client);
    if (session === undefined) {
      // A request without a session time is never admitted, even if a session exists, because a retry of it
      // could not be rejected after the session expires.
      if (id.sessionTime === 0) return { kind: 'unknown' };
      if (now - id.sessionTime > this.#limits.windowMs) return { kind: 'expired' };
      if (this.#sessions.size >= this.#limits.sessionsMax) return { kind: 'full' };
      return { kind: 'new' };
    }
    const seen = session.seen.get(id.sequence);
    if (seen !== undefined) return { kind: 'seen', index: Math.floor(seen / 2), stored: seen % 2 === 1 };
    if (id.sessionTime === 0) return { kind: 'unknown' };
    if (session.openedAt - id.sessionTime > this.#limits.windowMs) return { kind: 'expired' };
    if (id.sequence < session.lowWater) return { kind: 'expired' };
    if (id.sequence - Math.max(session.lowWater, id.lowWater) >= this.#limits.sequencesMax * 2)
      return { kind: 'expired' };
    return { kind: 'new' };
  }

  /**
   * Records that a request was decided at `index`, and forgets the sequences below its low-water mark. Call
   * it only after `lookup` has returned `new`. Returns the forgotten sequences whose results are rows in the
   * store.
   */
  record(id: RequestId, index: number, stored: boolean, now: number): number[] {
    let session = this.#sessions.get(id.client);
    if (session === undefined) {
      session = { lowWater: 1, lastUse: now, openedAt: now, seen: new Map() };
      this.#sessions.set(id.client, session);
    }
    session.lastUse = Math.max(session.lastUse, now);
    session.seen.set(id.sequence, index * 2 + (stored ? 1 : 0));
    this.#requestCount++;
    return this.#raiseLowWater(session, Math.min(id.lowWater, id.sequence));
  }

  #raiseLowWater(session: Session, lowWater: number): number[] {
    const { seen } = session;
    const released: number[] = [];
    const release = (sequence: number): void => {
      const value = seen.get(sequence);
      if (value === undefined) return;
      seen.delete(sequence);
      this.#requestCount--;
      if (value % 2 === 1) released.push(sequence);
    };
    const from = session.lowWater;
    if (lowWater <= from) return released;
    session.lowWater = lowWater;
    // The low-water mark usually advances only a little. Then visit just the passed sequences, not the whole
    // map.
    if (lowWater - from <= seen.size) {
      for (let sequence = from; sequence < lowWater; sequence++) release(sequence);
    } else {
      for (const sequence of seen.keys()) if (sequence < lowWater) release(sequence);
    }
    return released;
  }

  /**
   * Removes the sessions last used before `before`. Returns their requests that have result rows in the
   * store.
   */
  expire(before: number): { client: string; sequence: number }[] {
    const released: { client: string; sequence: number }[] = [];
    for (const [client, session] of this.#sessions) {
      if (session.lastUse >= before) continue;
      this.#sessions.delete(client);
      this.#requestCount -= session.seen.size;
      for (const [sequence, value] of session.seen) if (value % 2 === 1) released.push({ client, sequence });
    }
    return released;
  }

  /** Returns true if any session was last used before the log time `before`. */
  hasIdle(before: number): boolean {
    for (const session of this.#sessions.values()) if (session.lastUse < before) return true;
    return false;
  }

  /** Encodes the table as of `index`. */
  encode(index: number): Buffer {
    const rows: unknown[] = [];
    for (const [client, session] of this.#sessions) {
      const { lowWater, lastUse, openedAt, seen } = session;
      rows.push([Buffer.from(client, 'latin1'), lowWater, lastUse, openedAt, [...seen].flat()]);
    }
    return Buffer.from(packr.pack([1, index, rows]));
  }

  /** Returns the log index as of which a table was encoded. */
  static indexOf(bytes: Uint8Array): number {
    return (packr.unpack(bytes) as [number, number])[1];
  }

  /** Decodes the output of `encode`. */
  static decode(bytes: Uint8Array, limits: DedupLimits): { dedup: DedupTable; index: number } {
    const [format, index, rows] = packr.unpack(bytes) as [
      number,
      number,
      [Buffer, number, number, number, number[]][],
    ];
    if (format !== 1) throw new Error(`deduplication table with format ${format}`);
    const dedup = new DedupTable(limits);
    for (const [client, lowWater, lastUse, openedAt, flat] of rows) {
      const seen = new Map<number, number>();
      for (let i = 0; i < flat.length; i += 2) seen.set(flat[i]!, flat[i + 1]!);
      dedup.#sessions.set(client.toString('latin1'), { lowWater, lastUse, openedAt, seen });
      dedup.#requestCount += seen.size;
    }
    return { dedup, index };
  }
}
