/**
 * The dedup table records which request ids have taken effect (docs/internals/protocol.md). It is part of the
 * replicated state: every change depends only on the log, so all replicas agree. The table lives in memory,
 * is written to the store at checkpoints and in snapshots, and is rebuilt from there by replaying the log.
 *
 * The table has one session per client. A session holds the sequence numbers seen at or above the client's
 * low-water mark, below which the client has finished all its writes. A session expires through a log entry,
 * never through a local clock. Every request carries a session time: the timestamp of a committed entry,
 * which the client obtained before its first attempt. It is therefore at or below the timestamp of every
 * attempt.
 *
 * Idle sessions can move to an archive in the store, and back (session-archive.ts). The leader restores a
 * client's session before it appends that client's next write, so the rules below apply unchanged.
 *
 * INVARIANT: a request takes effect only if its session time is at most `windowMs` before the session's first
 * entry (the request's own entry, if it opens the session). A session expires only more than `windowMs` after
 * its last use, and a later session of the same client begins after that. A retry whose session has expired
 * is therefore rejected, even if another request of the client has opened a new session, and no request takes
 * effect twice (guarantee G4).
 */

import { Packr } from 'msgpackr';
import { SESSION_SEQUENCES_MAX, SESSIONS_MAX } from '../../../common/limits.ts';
import { readClientId } from './client-ids.ts';
import type { Entry, RequestId } from './entry.ts';
import type { EntryReader } from './entry-reader.ts';
import { SeenRequests } from './seen-requests.ts';

const packr = new Packr({ useRecords: false, copyBuffers: true, moreTypes: false });

/** The result of looking up a request id in the dedup table. */
export type Lookup =
  | { readonly kind: 'new' }
  /** The request was already decided at `index`. `stored` is true if its result is a row in the store. */
  | { readonly kind: 'seen'; readonly index: number; readonly stored: boolean }
  /**
   * The table cannot determine whether the request took effect. Either its sequence number is outside the
   * range that is tracked for its client, or its `sessionTime` is so old that an earlier attempt may have
   * been forgotten.
   */
  | { readonly kind: 'expired' }
  /** The request is not in the table, and lacks the `sessionTime` timestamp that a new request must carry. */
  | { readonly kind: 'unknown' }
  /** The client is not in the table yet, and the table already holds the maximum number of clients. */
  | { readonly kind: 'full' };

interface Session {
  /**
   * The client has finished all its writes with a sequence number below this one. They are forgotten, and
   * retries of them are rejected.
   */
  lowWater: number;
  /** The timestamp of the entry with this client's most recent decided request. */
  lastUse: number;
  /** The timestamp of the entry that added this client to the table. */
  readonly openedAt: number;
  readonly seen: SeenRequests;
}

/**
 * The limits of a dedup table. They affect which writes are accepted when entries are decided, so they must
 * be equal on all replicas of a cluster.
 */
export interface DedupLimits {
  readonly windowMs: number;
  readonly sequencesMax: number;
  readonly sessionsMax: number;
}

/** Returns the dedup limits that all replicas of a node use. */
export function dedupLimits({ sessionWindowMs }: { readonly sessionWindowMs: number }): DedupLimits {
  return { windowMs: sessionWindowMs, sequencesMax: SESSION_SEQUENCES_MAX, sessionsMax: SESSIONS_MAX };
}

/**
 * The estimated memory use in bytes of one client's record in the table. `REQUEST_BYTES` is that of one
 * remembered request.
 */
const SESSION_BYTES = 400;
const REQUEST_BYTES = 40;

/**
 * The most sessions that one log entry archives. It also stops at `ARCHIVED_REQUESTS_PER_ENTRY` remembered
 * requests. Deciding such an entry takes about 10 ms. Both numbers must be equal on all replicas.
 */
const ARCHIVED_SESSIONS_PER_ENTRY = 1_024;
const ARCHIVED_REQUESTS_PER_ENTRY = 65_536;

/** The encoding of a session. `seen` is the result of `SeenRequests.toArray`. */
type SessionFields = [lowWater: number, lastUse: number, openedAt: number, seen: number[]];

/** A session that has left the table, to be written to the session archive. */
export interface ArchivedSession {
  readonly client: string;
  /** The encoded session. */
  readonly session: Buffer;
  /** The log time from which the session may be forgotten. */
  readonly expiresAt: number;
}

function toFields({ lowWater, lastUse, openedAt, seen }: Session): SessionFields {
  return [lowWater, lastUse, openedAt, seen.toArray()];
}

function fromFields([lowWater, lastUse, openedAt, seen]: SessionFields): Session {
  return { lowWater, lastUse, openedAt, seen: SeenRequests.from(seen) };
}

function decodeSession(encoded: Uint8Array): Session {
  return fromFields(packr.unpack(encoded) as SessionFields);
}

/** Returns the sequence numbers of an encoded session's requests whose results are rows in the store. */
export function storedSequences(session: Uint8Array): number[] {
  return decodeSession(session).seen.withResults();
}

/** Returns the number of requests that an encoded session remembers. */
export function requestCount(session: Uint8Array): number {
  const [, , , seen] = packr.unpack(session) as SessionFields;
  return seen.length / 2;
}

/**
 * The expiry time of an archived session is rounded up so that its remainder modulo this number is the bit
 * length of the session's number of stored results. The leader can thus tell from the expiry table alone how
 * many rows the session's removal deletes.
 */
const EXPIRY_MODULUS = 16;

/** Returns an upper bound on the number of stored results of the archived session that has this expiry time. */
export function storedResultsBound(expiresAt: number): number {
  return 2 ** (expiresAt % EXPIRY_MODULUS) - 1;
}

/** The deduplication table of one partition. */
export class DedupTable {
  readonly #sessions = new Map<string, Session>();
  readonly #limits: DedupLimits;
  #requestCount = 0;
  /** Every archived session was last used before this log time. 0 if no archived session is still valid. */
  #archivedBefore = 0;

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

  /** The number of requests that the table remembers, across all clients. */
  get requests(): number {
    return this.#requestCount;
  }

  /** Returns true if the table has a record of this client. */
  has(client: string): boolean {
    return this.#sessions.has(client);
  }

  /** True if the session archive may hold a session that has not expired. */
  get hasArchive(): boolean {
    return this.#archivedBefore > 0;
  }

  /** Returns true if the client has a session in the table that was used at or after the log time `time`. */
  isUsedSince(client: string, time: number): boolean {
    return (this.#sessions.get(client)?.lastUse ?? Number.NEGATIVE_INFINITY) >= time;
  }

  /** Returns true if the table remembers that this request was decided. */
  remembers(client: string, sequence: number): boolean {
    return this.#sessions.get(client)?.seen.get(sequence) !== undefined;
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
      // A request without a `sessionTime` timestamp is never admitted, even if its client is in the table.
      // Without the timestamp, a retry would look like a new request once the client's record has expired.
      if (id.sessionTime === 0) return { kind: 'unknown' };
      if (now - id.sessionTime > this.#limits.windowMs) return { kind: 'expired' };
      if (this.#sessions.size >= this.#limits.sessionsMax) return { kind: 'full' };
      return { kind: 'new' };
    }
    const seen = session.seen.get(id.sequence);
    if (seen !== undefined) return { kind: 'seen', index: Math.floor(seen / 2), stored: seen % 2 === 1 };
    if (id.sessionTime === 0) return { kind: 'unknown' };
    return { kind: this.#admits(session, id.sequence, id.lowWater, id.sessionTime) ? 'new' : 'expired' };
  }

  /**
   * Returns true if the client whose id begins at `clientIdAt` has a session in the table, and `lookup` would classify
   * its request as new. Creates no objects.
   */
  isNew(
    bytes: Uint8Array,
    clientIdAt: number,
    sequence: number,
    lowWater: number,
    sessionTime: number,
  ): boolean {
    const session = this.#sessions.get(readClientId(bytes, clientIdAt));
    if (session === undefined || sessionTime === 0) return false;
    const seen = session.seen.get(sequence);
    return seen === undefined && this.#admits(session, sequence, lowWater, sessionTime);
  }

  /** Returns true if a request that a session does not remember cannot have taken effect, and may be tracked. */
  #admits(session: Session, sequence: number, lowWater: number, sessionTime: number): boolean {
    if (session.openedAt - sessionTime > this.#limits.windowMs || sequence < session.lowWater) return false;
    return sequence - Math.max(session.lowWater, lowWater) < this.#limits.sequencesMax * 2;
  }

  /**
   * Records that a request was decided at `index`, and forgets the client's sequence numbers below
   * `id.lowWater`, which the client has finished. Call it only after `lookup` has classified the request as
   * new. Returns the forgotten sequence numbers whose results are rows in the store.
   */
  record(id: RequestId, index: number, stored: boolean, now: number): readonly number[] {
    let session = this.#sessions.get(id.client);
    if (session === undefined) {
      session = { lowWater: 1, lastUse: now, openedAt: now, seen: new SeenRequests() };
      this.#sessions.set(id.client, session);
    }
    session.lastUse = Math.max(session.lastUse, now);
    return this.#remember(session, id.sequence, id.lowWater, index * 2 + (stored ? 1 : 0));
  }

  /** Works like `record` for a plain entry, for whose request `isNew` has returned true. */
  recordPlain(entry: EntryReader): readonly number[] {
    const session = this.#sessions.get(readClientId(entry.bytes, entry.clientIdAt))!;
    session.lastUse = Math.max(session.lastUse, entry.timestamp);
    return this.#remember(session, entry.sequence, entry.lowWater, entry.index * 2);
  }

  #remember(session: Session, sequence: number, lowWater: number, decision: number): readonly number[] {
    const { seen } = session;
    const sizeBefore = seen.size;
    const mark = Math.min(lowWater, sequence);
    if (mark > session.lowWater) session.lowWater = mark;
    seen.add(sequence, decision);
    const released = seen.forgetBelow(mark);
    this.#requestCount += seen.size - sizeBefore;
    return released;
  }

  /**
   * Removes the clients whose last request was before the log time `before`. Returns their requests that have
   * result rows in the store.
   */
  expire(before: number): { client: string; sequence: number }[] {
    if (this.#archivedBefore <= before) this.#archivedBefore = 0;
    const released: { client: string; sequence: number }[] = [];
    for (const [client, session] of this.#sessions) {
      if (session.lastUse >= before) continue;
      this.#remove(client, session);
      for (const sequence of session.seen.withResults()) released.push({ client, sequence });
    }
    return released;
  }

  /** Returns true if `expire(before)` would change the table. */
  hasIdle(before: number): boolean {
    if (this.hasArchive && this.#archivedBefore <= before) return true;
    for (const session of this.#sessions.values()) if (session.lastUse < before) return true;
    return false;
  }

  /**
   * Returns the log time to pass to `archive` so that it removes the least recently used quarter of the
   * sessions, or as many as one log entry can archive. The table must not be empty.
   */
  archiveCutoff(): number {
    const lastUses = Float64Array.from(this.#sessions.values(), ({ lastUse }) => lastUse).sort();
    return lastUses[Math.min(Math.ceil(lastUses.length / 4), ARCHIVED_SESSIONS_PER_ENTRY) - 1]! + 1;
  }

  /**
   * Removes and returns sessions that were last used before the log time `before`, up to the limits of one
   * log entry. All replicas choose the same ones, because the order of the sessions depends only on the log.
   */
  archive(before: number): ArchivedSession[] {
    this.#archivedBefore = Math.max(this.#archivedBefore, before);
    const archived: ArchivedSession[] = [];
    const requestsMin = this.#requestCount - ARCHIVED_REQUESTS_PER_ENTRY;
    for (const [client, session] of this.#sessions) {
      if (session.lastUse >= before) continue;
      this.#remove(client, session);
      const encoded = Buffer.from(packr.pack(toFields(session)));
      archived.push({ client, session: encoded, expiresAt: this.#expiryOf(session) });
      if (archived.length === ARCHIVED_SESSIONS_PER_ENTRY || this.#requestCount <= requestsMin) break;
    }
    return archived;
  }

  /**
   * Adds an archived session to the table, as used at the log time `now`. Returns the expiry time that the
   * session had in the archive.
   */
  restore(client: string, encoded: Uint8Array, now: number): number {
    const session = decodeSession(encoded);
    if (!this.#sessions.has(client)) this.#add(client, { ...session, lastUse: now });
    return this.#expiryOf(session);
  }

  #expiryOf(session: Session): number {
    const rounded =
      Math.ceil((session.lastUse + this.#limits.windowMs + 1) / EXPIRY_MODULUS) * EXPIRY_MODULUS;
    return rounded + (32 - Math.clz32(session.seen.withResults().length));
  }

  #add(client: string, session: Session): void {
    this.#sessions.set(client, session);
    this.#requestCount += session.seen.size;
  }

  #remove(client: string, session: Session): void {
    this.#sessions.delete(client);
    this.#requestCount -= session.seen.size;
  }

  /**
   * Encodes the table together with `index`, the index of the last log entry that it reflects. A table with
   * an archive has format 2, because a build that ignored the archive would apply retries twice.
   */
  encode(index: number): Buffer {
    const rows: unknown[] = [];
    for (const [client, session] of this.#sessions)
      rows.push([Buffer.from(client, 'latin1'), ...toFields(session)]);
    return Buffer.from(
      packr.pack(this.hasArchive ? [2, index, rows, this.#archivedBefore] : [1, index, rows]),
    );
  }

  /** Returns the index of the last log entry that an encoded table reflects. */
  static indexOf(bytes: Uint8Array): number {
    return (packr.unpack(bytes) as [number, number])[1];
  }

  /** Decodes the output of `encode`. */
  static decode(bytes: Uint8Array, limits: DedupLimits): { dedup: DedupTable; index: number } {
    const [format, index, rows, archivedBefore = 0] = packr.unpack(bytes) as [
      number,
      number,
      [Buffer, ...SessionFields][],
      number?,
    ];
    if (format !== 1 && format !== 2) throw new Error(`deduplication table with format ${format}`);
    const dedup = new DedupTable(limits);
    dedup.#archivedBefore = archivedBefore;
    for (const [client, ...fields] of rows) dedup.#add(client.toString('latin1'), fromFields(fields));
    return { dedup, index };
  }
}
