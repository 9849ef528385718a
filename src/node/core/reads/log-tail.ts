/**
 * Follows the end of one partition's log for the subscriptions of a node (subscriptions.ts). Each decided entry is looked
 * up once in the index of all ranges. A subscription's *cursor* remembers only the first entry that concerns it, and the
 * changes are read from there when a poll is answered. A client that does not poll therefore makes the node buffer nothing.
 * INVARIANT: no entry between a cursor's `reported` and its `pending`, or the tail's index if that is 0, has changed a
 * range that the subscription had when the entry was looked up.
 * INVARIANT: a tail never passes a split, and reads only entries that are in memory.
 */

import { toLatin1 } from '../../../common/bytes/bytes.ts';
import {
  type Change,
  type PolledLog,
  pageBytesOfChange,
  type WatchedLog,
} from '../../../wire/protocol/index.ts';
import { type Leader, MEMORY_ENTRIES_MAX } from '../replication/index.ts';
import { DamagedRowError, decodeEffects, type KeyEffect } from '../state/index.ts';
import { changesOf, ReusedChanges } from './changes.ts';
import type { SubscribedRanges } from './subscribed-ranges.ts';
import { toWallExpiries } from './wall-times.ts';
import { type Wanted, widen } from './watch-filters.ts';
import { isInMemory, isLatestSplit, joinableIndexOf } from './watch-rules.ts';

/** A subscription, as a tail sees it. */
export interface TailOwner {
  /** Its ranges, each with whether it wants only keys. */
  readonly keysOnlyByRange: SubscribedRanges<boolean>;
}

/** The position of one subscription in a log. */
export interface Cursor {
  /** The index at which the last reply has ended, or the last poll began. */
  reported: number;
  /** The first entry that the next reply must read, or 0 if there is none. */
  pending: number;
  /** True while a waiting poll names this log. */
  isPolled: boolean;
  /** When a poll that named this log was last answered, in ms on the core's clock. */
  usedAt: number;
}

/** The changes of one reply, and their size in bytes. */
export interface PolledChanges {
  readonly changes: Change[];
  bytes: number;
}

/** The end of the log of one partition, for one leadership and one modulus. */
export class LogTail<Owner extends TailOwner> {
  readonly leader: Leader;
  readonly modulus: number;
  readonly cursors = new Map<Owner, Cursor>();
  /** The last entry that has been looked up. */
  index: number;
  /** True once the tail can read no more entries. */
  hasEnded = false;
  readonly #ranges: SubscribedRanges<Owner>;
  /** The effects and changes of the entries that were read since `forgetEntries`, which all replies use together. */
  readonly #effects = new Map<number, readonly KeyEffect[]>();
  readonly #changes = new ReusedChanges();

  constructor(leader: Leader, ranges: SubscribedRanges<Owner>) {
    this.leader = leader;
    this.modulus = leader.replica.modulus;
    this.index = leader.replica.machine.decidedIndex;
    this.#ranges = ranges;
  }

  /** Looks up the newly decided entries, and returns the owners whose waiting polls must be answered. May end the tail. */
  advance(): Owner[] {
    const { leader } = this;
    const { partition, machine, modulus, host } = leader.replica;
    const due: Owner[] = [];
    this.hasEnded ||= !leader.serving || leader.isPaused || modulus !== this.modulus;
    while (!this.hasEnded && this.index < machine.decidedIndex) {
      const effects = this.#effectsAt(this.index + 1);
      if (effects === null) this.hasEnded = true;
      else this.index += 1;
      for (const { key } of effects ?? [])
        this.#ranges.find(toLatin1(key), partition, (owner) => {
          const cursor = this.cursors.get(owner);
          if (cursor?.pending !== 0) return;
          cursor.pending = this.index;
          if (cursor.isPolled) due.push(owner);
          else leader.watched.onReply(this.index - 1, host.now);
        });
    }
    return due;
  }

  /** Moves an owner's cursor to the position that its poll names. Returns false if `joinedFrom` is too old for that. */
  seek(owner: Owner, { index, joinedFrom }: WatchedLog): boolean {
    const cursor = this.cursors.getOrInsert(owner, { reported: -1, pending: 0, isPolled: true, usedAt: 0 });
    if (cursor.reported !== index) cursor.pending = index < this.index ? index + 1 : 0;
    cursor.reported = index;
    cursor.isPolled = true;
    if (joinedFrom === 0 || joinedFrom > this.index) return true;
    if (joinedFrom <= joinableIndexOf(this.leader.replica)) return false;
    cursor.pending = Math.min(cursor.pending || joinedFrom, joinedFrom);
    return true;
  }

  /** Adds an owner's next changes to a reply until that has `bytesMax`, and ends the poll of its cursor. */
  read(owner: Owner, reply: PolledChanges, bytesMax: number): Omit<PolledLog, 'refusesJoining'> {
    const cursor = this.cursors.get(owner)!;
    const { replica, watched } = this.leader;
    let index = cursor.pending === 0 ? this.index : cursor.pending - 1;
    let { hasEnded } = this;
    const last = Math.min(this.index, index + MEMORY_ENTRIES_MAX);
    while (!hasEnded && index < last && reply.bytes < bytesMax) {
      const effects = this.#effectsAt(index + 1);
      if (effects === null) hasEnded = true;
      else this.#addChanges(owner, ++index, effects, reply);
    }
    if (index < this.index) watched.onReply(index, replica.host.now);
    cursor.reported = index;
    cursor.pending = index < this.index ? index + 1 : 0;
    cursor.isPolled = false;
    cursor.usedAt = replica.host.now;
    return { index, hasEnded };
  }

  #addChanges(owner: Owner, index: number, effects: readonly KeyEffect[], reply: PolledChanges): void {
    const { partition, logTime, host } = this.leader.replica;
    const filter = (key: Uint8Array): Wanted => {
      let wanted: Wanted = 'nothing';
      owner.keysOnlyByRange.find(toLatin1(key), partition, (keysOnly) => {
        wanted = widen(wanted, keysOnly);
      });
      return wanted;
    };
    const changes = changesOf(index, effects, filter, this.#changes);
    for (const change of toWallExpiries(changes, logTime.aheadMs(), host.role.kind)) {
      change.partition = partition;
      reply.changes.push(change);
      reply.bytes += pageBytesOfChange(change);
    }
  }

  /** Drops what the replies of one event have used together. */
  forgetEntries(): void {
    if (this.#effects.size === 0) return;
    this.#effects.clear();
    this.#changes.clear();
  }

  /** Returns the effects of a decided entry. Returns null if only a read (watches.ts) can get them, or report their damage. */
  #effectsAt(index: number): readonly KeyEffect[] | null {
    const { replica } = this.leader;
    const { log, machine } = replica;
    if (isLatestSplit(replica, index)) return [];
    if (!isInMemory(replica, index) || index <= machine.outcomes.since) return null;
    try {
      return this.#effects.getOrInsertComputed(index, () =>
        decodeEffects(log.read(index).toEntry(), machine.outcomes.get(index)),
      );
    } catch (error) {
      if (error instanceof DamagedRowError) return null;
      throw error;
    }
  }
}
