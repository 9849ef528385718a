/**
 * The leader's search for expired values. In each round it reads the due rows of the table of expiry times, and appends entries that
 * name them. Those entries remove the values on every replica alike, so no read looks at a clock.
 *
 * A round is small, so that many values that expire at once do not stall the partition. While a backlog remains:
 *   - the next round starts as soon as the last one is decided;
 *   - it grows while the round trip of replication, not the number of rows, determines how long it takes (`RoundSize`);
 *   - it grows by twice the rows that writes have added meanwhile. Later writes wait behind it in the log, so they cannot outrun expiry;
 *   - it also takes the rows that became due last, so that a backlog of older rows, which may be superseded, does not delay them.
 * INVARIANT: at most one round of a leadership is undecided; what an entry names is due at its timestamp.
 * INVARIANT: every row before `#next` is named by an entry of this leader, or is counted in the machine's `newExpiries`.
 */

import { keyAfter, NO_BYTES } from '../../../common/bytes.ts';
import {
  EXPIRY_BYTES_MAX,
  EXPIRY_INTERVAL_MS,
  EXPIRY_KEYS_MAX,
  EXPIRY_ROUND_BYTES_MAX,
  IDLE_HEARTBEAT_MS,
} from '../../../common/limits.ts';
import type { PageRange } from '../../store/index.ts';
import type { Host } from '../host/index.ts';
import {
  DamagedRowError,
  type DueKey,
  EXPIRY_ROW_BYTES,
  type ExpirySummary,
  expiryRow,
  type Machine,
  rowKey,
  splitExpiryRow,
  storeRange,
  stripRowChecksum,
  TABLE_EXPIRIES,
} from '../state/index.ts';
import type { Leader } from './leader.ts';
import type { Replica } from './replica.ts';
import { RoundSize } from './round-size.ts';

/** How many of the rows that became due last a round takes ahead of a backlog. */
const NEWEST_ROWS_RANGE = { rowsMax: EXPIRY_KEYS_MAX / 4, bytesMax: EXPIRY_BYTES_MAX / 4, reverse: true };

/**
 * How far a round looks for the next row, in ms. Renewals leave tombstones in the future, which an unbounded search would walk in
 * every round. While nothing is due the distance doubles, and beyond the maximum the search has no bound, so that the partition rests.
 */
const LOOK_AHEAD_MS_MIN = 4 * IDLE_HEARTBEAT_MS;
const LOOK_AHEAD_MS_MAX = 64 * IDLE_HEARTBEAT_MS;

/** Returns the position before all rows of a time. */
function startOf(expiresAt: number): DueKey {
  return { expiresAt, key: NO_BYTES };
}

/** Splits due rows into those of single entries. */
function splitIntoEntries(due: readonly DueKey[]): DueKey[][] {
  const entries: DueKey[][] = [];
  let bytes = 0;
  for (const row of due) {
    const last = entries.at(-1);
    if (last !== undefined && last.length < EXPIRY_KEYS_MAX && bytes < EXPIRY_BYTES_MAX) last.push(row);
    else {
      entries.push([row]);
      bytes = 0;
    }
    bytes += row.key.length + EXPIRY_ROW_BYTES;
  }
  return entries;
}

/** Finds the expired values of one partition, and proposes their removal. */
export class Expiry {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  /** Where the next round starts reading. Starting at the table's beginning would walk over the tombstones of all removed rows. */
  #cursor = startOf(0);
  /** How far the last round has looked for the next row, in ms. */
  #lookAheadMs = Number.POSITIVE_INFINITY;
  /** The last round has left due rows behind. */
  #hasBacklog = false;
  readonly #roundSize = new RoundSize();
  /** Rows that were due before this log time have had their chance to go ahead of the backlog. */
  #newestFrom = 0;
  /** The last entry of the last round; 0: none. */
  #proposedIndex = 0;
  /** The earliest time that this round names. */
  #proposedDueAt = 0;
  #nextSessionExpiryAt = 0;
  #reading = false;
  /** No round starts before this time, ms, so that values that are due soon after each other share an entry. */
  #nextRoundAt = 0;

  constructor(replica: Replica, leader: Leader) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
  }

  /** Nothing is due before this log time. It is 0 until a new leader has read the table. */
  get #dueAt(): number {
    return Math.min(this.#cursor.expiresAt, this.#machine.newExpiries.earliest);
  }

  /** How far the oldest value that is due is behind its time, ms; 0: none is due, or it is not known yet. */
  get latenessMs(): number {
    const oldest = this.#machine.decidedIndex < this.#proposedIndex ? this.#proposedDueAt : this.#dueAt;
    return this.#leader.serving && oldest > 0 ? Math.max(0, this.#leader.clock - oldest) : 0;
  }

  /** Nothing is due until well after the next beat. */
  get isIdle(): boolean {
    return !this.#reading && this.#dueAt > this.#leader.clock + 2 * IDLE_HEARTBEAT_MS;
  }

  /** Starts a round if one is due. */
  tick(): void {
    if (!this.#leader.serving || !this.#leader.mayAppend || this.#host.overloaded || this.#reading) return;
    if (this.#host.now < this.#nextRoundAt || this.#machine.decidedIndex < this.#proposedIndex) return;
    if (this.#dueAt <= this.#leader.clock) this.#startRound(this.#machine.newExpiries.take());
  }

  /** Takes note that the `expireKeys` entry at `index` was decided. */
  onDecided(index: number): void {
    if (this.#hasBacklog && index === this.#proposedIndex) this.tick();
  }

  /** Proposes to drop idle sessions from the deduplication table, now and then. */
  expireSessions(): void {
    const { now, options } = this.#host;
    if (!this.#leader.serving || !this.#leader.mayAppend || now < this.#nextSessionExpiryAt) return;
    this.#nextSessionExpiryAt = now + options.sessionWindowMs / 16;
    const before = this.#leader.clock - options.sessionWindowMs - 1;
    if (before > 0 && this.#machine.dedup.hasIdle(before))
      this.#leader.append({ kind: 'expireSessions', before });
  }

  /** `added`: the rows that were written since the last round started. */
  #startRound(added: ExpirySummary): void {
    if (added.earliest <= this.#cursor.expiresAt) this.#cursor = startOf(added.earliest);
    const growth = this.#hasBacklog ? 2 : 0;
    const entries = this.#roundSize.next(this.#host.now, this.#hasBacklog);
    const rowsMax = entries * EXPIRY_KEYS_MAX + growth * added.rows;
    const bytesMax = Math.min(entries * EXPIRY_BYTES_MAX + growth * added.bytes, EXPIRY_ROUND_BYTES_MAX);
    const notDue = startOf(this.#leader.clock + 1);
    this.#read(
      { from: this.#keyOf(this.#cursor), to: this.#keyOf(notDue), rowsMax, bytesMax },
      (due, more) => {
        if (more) this.#addNewest(due, notDue);
        else this.#findNext(due, notDue);
      },
    );
  }

  /** The round has read all due rows: proposes them, and looks up when the next one is due. */
  #findNext(due: readonly DueKey[], notDue: DueKey): void {
    this.#cursor = notDue;
    this.#hasBacklog = false;
    this.#nextRoundAt = this.#host.now + EXPIRY_INTERVAL_MS;
    this.#propose(due, []);
    // A row that has to wait has moved the position back.
    if (this.#cursor !== notDue) return;
    const lookAheadMs = due.length > 0 ? LOOK_AHEAD_MS_MIN : 2 * this.#lookAheadMs;
    this.#lookAheadMs = lookAheadMs > LOOK_AHEAD_MS_MAX ? Number.POSITIVE_INFINITY : lookAheadMs;
    const horizon = startOf(notDue.expiresAt + this.#lookAheadMs);
    const table = storeRange(this.#machine.partition, this.#machine.generation, TABLE_EXPIRIES);
    const to = Number.isFinite(horizon.expiresAt) ? this.#keyOf(horizon) : table.to;
    this.#read({ from: this.#keyOf(notDue), to, rowsMax: 1, bytesMax: 1 }, ([first]) => {
      this.#cursor = first === undefined ? horizon : startOf(first.expiresAt);
    });
  }

  /** The round has read only the `oldest` due rows: adds those that became due last. */
  #addNewest(oldest: readonly DueKey[], notDue: DueKey): void {
    const last = oldest.at(-1)!;
    const resumeFrom = { expiresAt: last.expiresAt, key: keyAfter(last.key) };
    const from = this.#newestFrom > last.expiresAt ? startOf(this.#newestFrom) : resumeFrom;
    const finish = (newest: readonly DueKey[]): void => {
      this.#cursor = resumeFrom;
      this.#hasBacklog = true;
      this.#newestFrom = notDue.expiresAt;
      this.#propose(oldest, newest);
    };
    if (from.expiresAt >= notDue.expiresAt) finish([]);
    else this.#read({ from: this.#keyOf(from), to: this.#keyOf(notDue), ...NEWEST_ROWS_RANGE }, finish);
  }

  #propose(oldest: readonly DueKey[], newest: readonly DueKey[]): void {
    // A planned change has begun meanwhile: the next leader will find them.
    if (this.#leader.isPaused) return;
    const { clock, gate } = this.#leader;
    // The wall clock may have gone back, and a salted key must wait until its copies are dropped.
    const mayRemove = ({ key, expiresAt }: DueKey): boolean =>
      expiresAt <= clock && (gate?.mayExpire(key) ?? true);
    const due: DueKey[] = [];
    for (const row of [...newest, ...oldest]) {
      if (mayRemove(row)) due.push(row);
      else if (row.expiresAt <= this.#cursor.expiresAt) this.#cursor = startOf(row.expiresAt);
    }
    this.#proposedDueAt = oldest[0]?.expiresAt ?? 0;
    for (const rows of splitIntoEntries(due))
      this.#proposedIndex = this.#leader.append({ kind: 'expireKeys', due: rows });
  }

  #keyOf({ expiresAt, key }: DueKey): Buffer {
    return this.#machine.keyOf(TABLE_EXPIRIES, expiryRow(expiresAt, key));
  }

  /** Reads rows of the table. If that fails, `done` is not called and the round ends. */
  #read(range: PageRange, done: (rows: DueKey[], more: boolean) => void): void {
    this.#reading = true;
    this.#replica.readPage(range, (error, page) => {
      this.#reading = false;
      if (!this.#leader.isCurrent) return;
      if (error !== null) return this.#replica.onReadError('the expiries', error);
      if (page === undefined) return;
      let rows: DueKey[];
      try {
        rows = page.rows.map(({ key, value }) => {
          stripRowChecksum(rowKey(key), value);
          return splitExpiryRow(rowKey(key));
        });
      } catch (failure) {
        if (!(failure instanceof DamagedRowError)) throw failure;
        return this.#replica.markDamaged(`an expiry: ${failure.message}`);
      }
      done(rows, page.more);
    });
  }
}
