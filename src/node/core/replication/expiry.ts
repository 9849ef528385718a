/**
 * The leader's search for values whose time has come: it reads the table of expiries in their order and proposes a log entry
 * that names what is due. Only that entry, once decided, hides a value, on every replica alike: no read looks at a clock.
 * Many values that expire at once are spread over entries and ticks, so that no partition stalls for them.
 * INVARIANT: at most one such entry of a leadership is undecided; what it names is due at its timestamp.
 */

import { BEAT_MS, EXPIRY_BYTES_MAX, EXPIRY_INTERVAL_MS, EXPIRY_KEYS_MAX } from '../../../common/limits.ts';
import type { Page } from '../../store/index.ts';
import type { Host } from '../host/index.ts';
import {
  DamagedRowError,
  type DueKey,
  type Machine,
  openRow,
  rowKey,
  splitExpiryRow,
  storeRange,
  TABLE_EXPIRIES,
} from '../state/index.ts';
import type { Leader } from './leader.ts';
import type { Replica } from './replica.ts';

/** A row of the table weighs that much more than its key, about. */
const ROW_BYTES = 32;

/** Finds what is due in one partition, and proposes its end. */
export class Expiry {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  /** Nothing is due before this log time, as far as the table was read and the machine has told. A new leader reads it. */
  #dueAt = 0;
  /** Entry that is not decided yet; 0: none. */
  #proposed = 0;
  /** The earliest time that it names. */
  #proposedDueAt = 0;
  #sessionsAt = 0;
  #reading = false;
  /** Not before this time, ms: a few values that are due soon after each other share an entry. */
  #readAt = 0;

  constructor(replica: Replica, leader: Leader) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
  }

  /** How far the oldest value that is due is behind its time, ms; 0: none is due, or it is not known yet. */
  get latenessMs(): number {
    const oldest = this.#machine.decidedIndex < this.#proposed ? this.#proposedDueAt : this.#dueAt;
    return this.#leader.serving && oldest > 0 ? Math.max(0, this.#leader.clock - oldest) : 0;
  }

  /** Nothing is due until well after the next beat. */
  get isIdle(): boolean {
    const dueAt = Math.min(this.#dueAt, this.#machine.earliestExpiry);
    return !this.#reading && dueAt > this.#leader.clock + 2 * BEAT_MS;
  }

  tick(): void {
    if (!this.#leader.serving || !this.#leader.mayAppend || this.#host.overloaded || this.#reading) return;
    // What is told while the table is read is not in the view that is read: it is taken when that has ended.
    this.#dueAt = Math.min(this.#dueAt, this.#machine.takeEarliestExpiry());
    if (this.#host.now < this.#readAt) return;
    if (this.#dueAt > this.#leader.clock || this.#machine.decidedIndex < this.#proposed) return;
    this.#read();
  }

  /** Proposes to drop idle sessions from the deduplication table, now and then. */
  expireSessions(): void {
    const { now, options } = this.#host;
    if (!this.#leader.serving || !this.#leader.mayAppend || now < this.#sessionsAt) return;
    this.#sessionsAt = now + options.sessionWindowMs / 16;
    const before = this.#leader.clock - options.sessionWindowMs - 1;
    if (before > 0 && this.#machine.dedup.hasIdle(before))
      this.#leader.append({ kind: 'expireSessions', before });
  }

  #read(): void {
    const range = storeRange(this.#machine.partition, this.#machine.generation, TABLE_EXPIRIES);
    this.#reading = true;
    this.#replica.readPage({ ...range, bytesMax: EXPIRY_BYTES_MAX }, (error, page) => {
      this.#reading = false;
      if (!this.#leader.isCurrent) return;
      if (error !== null) return this.#replica.readFailed('the expiries', error);
      if (page !== undefined) this.#take(page);
    });
  }

  #take({ rows, more }: Page): void {
    const due: DueKey[] = [];
    const { clock } = this.#leader;
    let bytes = 0;
    let blockedAt = Number.POSITIVE_INFINITY;
    this.#dueAt = more ? clock : Number.POSITIVE_INFINITY;
    this.#readAt = this.#host.now + EXPIRY_INTERVAL_MS;
    try {
      for (const { key, value } of rows) {
        const row = rowKey(key);
        openRow(row, value);
        const item = splitExpiryRow(row);
        if (item.expiresAt <= clock && this.#leader.gate?.mayExpire(item.key) === false) {
          // Its copies are being dropped for that: it is looked for again.
          blockedAt = Math.min(blockedAt, item.expiresAt);
          continue;
        }
        const full =
          due.length === EXPIRY_KEYS_MAX || (due.length > 0 && bytes + row.byteLength > EXPIRY_BYTES_MAX);
        if (item.expiresAt > clock || full) {
          this.#dueAt = item.expiresAt;
          break;
        }
        bytes += row.byteLength + ROW_BYTES;
        due.push(item);
      }
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error;
      return this.#replica.markDamaged(`an expiry: ${error.message}`);
    }
    // Behind a full page there is more: no pause.
    if (this.#dueAt <= clock) this.#readAt = this.#host.now;
    this.#dueAt = Math.min(this.#dueAt, blockedAt);
    // A planned change has begun meanwhile: the next leader will find them.
    const [first] = due;
    if (first === undefined || this.#leader.isPaused) return;
    this.#proposedDueAt = first.expiresAt;
    this.#proposed = this.#leader.append({ kind: 'expireKeys', due });
  }
}
