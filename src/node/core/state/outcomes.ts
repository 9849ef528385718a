/**
 * An outcome records the effects of a log entry that its command does not imply, such as whether a condition
 * held, the new value of a counter, or which keys expired. Watches combine the log and the outcomes into a
 * partition's change history (changes.ts). The effects may include idempotency records.
 * Outcomes are a table in the store, written in the same batch as the effects. Snapshots and scrubs exclude
 * that table, because replicas differ in how far back their outcomes reach. This file has the row codec and
 * `Outcomes`, which tracks the range of entries that a replica has outcomes for and keeps the recent rows in
 * memory.
 *
 *   row key       row
 *   u64 BE index  per effect, either: u16 position of the command that implies the effect
 *                 or: u16 0xffff, u32 key length, key, u32 value length (0 = deleted), value row (layout.ts)
 *                 or u16 0xfffe, u16 position of a put that keeps the expiry, u64 that expiry time
 *   empty         u64 since, u64 through: the table is complete for entries with since < index <= through
 *
 * INVARIANT: an entry without a row has the effects of its command if it is a blind write, and no effect
 * otherwise. A row is therefore written when a blind write has no effect, and when any other entry has one.
 * INVARIANT: a `commit` entry has a row, possibly an empty one, exactly if its transaction has committed.
 * INVARIANT: if a build that does not record outcomes has applied entries, `through` differs from the applied
 * index, and no history up to that index is served any more.
 */

import { asBuffer, detached, NO_BYTES, readU64, writeU64 } from '../../../common/bytes/bytes.ts';
import type { RowBatch } from '../../../common/bytes/row-batch.ts';
import { VALUE_LOG_BYTES_MIN } from '../../../common/limits.ts';
import { isRecordKey } from '../../../wire/protocol/index.ts';
import { hasImplicitOutcome, valueOfPut } from './apply.ts';
import { type Entry, type KeyCommand, keepsExpiry, keyCommands } from './entry.ts';
import {
  DamagedRowError,
  decodeValue,
  encodeValue,
  INTERNAL_KEY_PREFIX,
  ROW_CHECKSUM_BYTES,
  type StoredValue,
  TABLE_OUTCOMES,
  TABLE_VALUES,
  tableOf,
} from './layout.ts';
import { isSubCounterKey } from './sub-counter-rows.ts';

/** The effect of a log entry on one key. `stored` is the new value, or null if the key was deleted. */
export interface KeyEffect {
  /** The user key that was changed. */
  readonly key: Uint8Array;
  readonly stored: StoredValue | null;
  /** True if only the expiry time changed. The key keeps its value, whose bytes are omitted from `stored`. */
  readonly touched?: boolean;
  /** The id of the transaction that made the change, or an empty string. Only `decodeEffects` sets it. */
  readonly transaction?: string;
  /** The amount that was added to a sub-counter. `stored` is null then. Only `decodeEffects` sets it. */
  readonly added?: bigint;
}

const EXPLICIT_EFFECT_MARKER = 0xffff;
const KEPT_EXPIRY_MARKER = 0xfffe;
/** The size of the fields after that marker. */
const KEPT_EXPIRY_BYTES = 10;

/** Returns the row key under which the outcomes table stores the changes made by the entry at `index`. */
export function outcomeRow(index: number): Buffer {
  const row = Buffer.allocUnsafe(8);
  row.writeUInt32BE(Math.floor(index / 2 ** 32), 0);
  row.writeUInt32BE(index % 2 ** 32, 4);
  return row;
}

/**
 * Encodes the outcome row of an entry whose command does not imply its effects, or returns null if no row is
 * needed. `effects` lists the entry's writes in order.
 */
export function encodeOutcome(entry: Entry, effects: readonly KeyEffect[]): Buffer | null {
  const commands = keyCommands(entry.command);
  // Each part is the position of a command, or an encoded effect.
  const parts: (number | Buffer)[] = [];
  let bytes = 0;
  let at = 0;
  for (const { key, stored } of effects) {
    // Of the internal keys, only the writes of idempotency records and the increments of sub-counters are kept, for links
    // and backups. No range of a watch includes them.
    if (key[0] === INTERNAL_KEY_PREFIX && (!isRecordKey(key) || entry.command.kind === 'expireKeys')) {
      const increment = isSubCounterKey(key) ? commands.findIndex(({ kind }) => kind === 'increment') : -1;
      if (increment < 0) continue;
      parts.push(increment);
      bytes += 2;
      continue;
    }
    // The effects are in the order of the commands, and use the same key objects as the commands, so keys are
    // compared by identity.
    let position = at;
    while (position < commands.length && commands[position]!.key !== key) position++;
    if (position < commands.length) at = position + 1;
    const kind = commands[position]?.kind;
    // If the effect is what its command asked for, the row only refers to the command, whose data is in the
    // log. If the key of a put or touch was removed instead, because it had expired, the row must contain the
    // effect itself.
    const matchesCommand = stored === null ? kind === 'delete' : kind === 'put' || kind === 'touch';
    const part = matchesCommand ? referTo(commands, position, stored) : encodeExplicitEffect(key, stored);
    parts.push(part);
    bytes += typeof part === 'number' ? 2 : part.length;
  }
  if (parts.length === 0) return null;
  if (parts.length === 1 && typeof parts[0] !== 'number') return parts[0]!;
  const row = Buffer.allocUnsafe(bytes);
  let end = 0;
  for (const part of parts)
    end = typeof part === 'number' ? row.writeUInt16LE(part, end) : end + part.copy(row, end);
  return row;
}

/** Returns the part of a row that refers to a command. A kept expiry time is not in the log, so the row must have it. */
function referTo(
  commands: readonly KeyCommand[],
  position: number,
  stored: StoredValue | null,
): number | Buffer {
  if (stored === null || !keepsExpiry(commands[position]!)) return position;
  const part = Buffer.allocUnsafe(2 + KEPT_EXPIRY_BYTES);
  part.writeUInt16LE(KEPT_EXPIRY_MARKER, 0);
  part.writeUInt16LE(position, 2);
  writeU64(part, 4, stored.expiresAt);
  return part;
}

function encodeExplicitEffect(key: Uint8Array, stored: StoredValue | null): Buffer {
  const value = stored === null ? NO_BYTES : encodeValue(key, stored);
  const part = Buffer.allocUnsafe(10 + key.length + value.length);
  part.writeUInt16LE(EXPLICIT_EFFECT_MARKER, 0);
  part.writeUInt32LE(key.length, 2);
  part.set(key, 6);
  part.writeUInt32LE(value.length, 6 + key.length);
  part.set(value, 10 + key.length);
  return part;
}

/**
 * Returns the changes that an entry made to keys, in order. `row` is the output of `encodeOutcome` without a
 * checksum, or null if the entry has no row in the outcomes table. Throws `DamagedRowError`.
 */
export function decodeEffects(entry: Entry, row: Uint8Array | null): readonly KeyEffect[] {
  const commands = keyCommands(entry.command);
  if (row === null)
    return hasImplicitOutcome(entry) ? commands.map((command) => effectOfCommand(command, entry, '')) : [];
  const transaction =
    entry.command.kind === 'commit' || entry.command.kind === 'finish' ? entry.command.id : '';
  const buffer = asBuffer(row);
  const effects: KeyEffect[] = [];
  for (let at = 0; at < buffer.length;) {
    const position = buffer.readUInt16LE(at);
    at += 2;
    if (position === KEPT_EXPIRY_MARKER) {
      const command = commands[buffer.readUInt16LE(at)];
      if (command?.kind !== 'put') throw new DamagedRowError('a stored outcome refers to a missing put');
      effects.push(effectOfCommand({ ...command, expiresAt: readU64(buffer, at + 2) }, entry, transaction));
      at += KEPT_EXPIRY_BYTES;
      continue;
    }
    if (position !== EXPLICIT_EFFECT_MARKER) {
      const command = commands[position];
      if (command === undefined) throw new DamagedRowError('a stored outcome refers to a missing command');
      effects.push(effectOfCommand(command, entry, transaction));
      continue;
    }
    const keyEnd = at + 4 + buffer.readUInt32LE(at);
    const key = buffer.subarray(at + 4, keyEnd);
    const end = keyEnd + 4 + buffer.readUInt32LE(keyEnd);
    const value = buffer.subarray(keyEnd + 4, end);
    effects.push({
      key,
      stored: value.length === 0 ? null : decodeValue(key, value),
      touched: false,
      transaction,
    });
    at = end;
  }
  return effects;
}

/**
 * Returns whether a large row of the store belongs in the value log: a value, or an outcome that contains a large value,
 * as that of a `finish` entry can. Other rows stay in LevelDB, so that they cost a batch no additional fsync.
 */
export function holdsLargeValue(batch: RowBatch, number: number): boolean {
  const table = tableOf(batch.bytes, batch.keyAt(number));
  if (table !== TABLE_OUTCOMES) return table === TABLE_VALUES;
  const row = batch.value(number)!;
  for (let at = ROW_CHECKSUM_BYTES; at < row.length;) {
    const marker = row.readUInt16LE(at);
    at += marker === KEPT_EXPIRY_MARKER ? 2 + KEPT_EXPIRY_BYTES : 2;
    if (marker !== EXPLICIT_EFFECT_MARKER) continue;
    at += 4 + row.readUInt32LE(at);
    const valueBytes = row.readUInt32LE(at);
    if (valueBytes >= VALUE_LOG_BYTES_MIN) return true;
    at += 4 + valueBytes;
  }
  return false;
}

/** Returns the effect of a successful put, delete or touch, or increment of a sub-counter. */
function effectOfCommand(command: KeyCommand, { index, epoch }: Entry, transaction: string): KeyEffect {
  const { key } = command;
  if (command.kind === 'increment') return { key, stored: null, added: command.delta };
  if (command.kind === 'touch') {
    const { expiresAt } = command;
    const stored = { kind: 'value', codec: 0, version: index, epoch, expiresAt, value: NO_BYTES } as const;
    return { key, stored, touched: true, transaction };
  }
  const stored = command.kind === 'put' ? valueOfPut(command, index, epoch, command.expiresAt) : null;
  return { key, stored, touched: false, transaction };
}

/**
 * Tracks the range of log entries whose changes to keys a replica can still report to watches, and keeps the
 * recent rows of the outcomes table, which records those changes, in memory.
 */
export class Outcomes {
  /**
   * The changes made by the entries up to this index are not available, so a watch cannot start before it.
   */
  since: number;
  /**
   * The rows of the outcomes table for the entries after `evictedIndex`, by log index. An entry has no row if
   * its changes can be derived from its command.
   */
  readonly #rows = new Map<number, Buffer>();
  /** The total size of those rows. */
  bytes = 0;
  /** For entries up to this index, the rows of the outcomes table are only in the store, not in memory. */
  evictedIndex: number;

  /**
   * Restores the range of entries that the outcomes table covers. `index` is the last entry that the store
   * has applied. `coverageRow` is the stored output of `encodeCoverage`, or null if the store has none.
   */
  constructor(index: number, coverageRow: Uint8Array | null) {
    const isComplete = coverageRow !== null && readU64(asBuffer(coverageRow), 8) === index;
    this.since = isComplete ? readU64(asBuffer(coverageRow), 0) : index;
    this.evictedIndex = index;
  }

  /**
   * Encodes the row that records which range of entries the outcomes table covers. It is written with every
   * store batch, and `through` is the index of that batch's last entry.
   */
  encodeCoverage(through: number): Buffer {
    const bytes = Buffer.allocUnsafe(16);
    writeU64(bytes, 0, this.since);
    writeU64(bytes, 8, through);
    return bytes;
  }

  /** Keeps the encoded changes of a newly decided entry in memory. */
  set(index: number, row: Buffer): void {
    this.#rows.set(index, detached(row));
    this.bytes += row.length;
  }

  /**
   * Returns the encoded changes of an entry after `evictedIndex`, or null if they can be derived from the
   * entry's command.
   */
  get(index: number): Buffer | null {
    return this.#rows.get(index) ?? null;
  }

  /**
   * Evicts the encoded changes of the entries up to `index` from memory. Call it once the store has written
   * them. Watches then read those entries from disk.
   */
  evict(index: number): void {
    if (index <= this.evictedIndex) return;
    this.evictedIndex = index;
    for (const [rowIndex, row] of this.#rows) {
      if (rowIndex > index) return;
      this.bytes -= row.length;
      this.#rows.delete(rowIndex);
    }
  }

  /**
   * Records that the WAL now begins at the entry with index `first`. Returns true if the store's outcomes
   * table may hold rows of earlier entries, which can be deleted.
   */
  trim(first: number): boolean {
    if (first - 1 <= this.since) return false;
    this.since = first - 1;
    return true;
  }
}
