/**
 * An outcome records the effects of a log entry that its command does not imply, such as whether a condition
 * held, the new value of a counter, or which keys expired. Watches combine the log and the outcomes into a
 * partition's change history (changes.ts).
 * Outcomes are a table in the store, written in the same batch as the effects. Snapshots and scrubs exclude
 * that table, because replicas differ in how far back their outcomes reach. This file has the row codec and
 * `Outcomes`, which tracks the range of entries that a replica has outcomes for and keeps the recent rows in
 * memory.
 *
 *   row key       row
 *   u64 BE index  per effect, either: u16 position of the command that implies the effect
 *                 or: u16 0xffff, u32 key length, key, u32 value length (0 = deleted), value row (layout.ts)
 *   empty         u64 since, u64 through: the table is complete for entries with since < index <= through
 *
 * INVARIANT: an entry without a row has the effects of its command if it is a blind write, and no effect
 * otherwise. A row is therefore written when a blind write has no effect, and when any other entry has one.
 * INVARIANT: if a build that does not record outcomes has applied entries, `through` differs from the applied
 * index, and no history up to that index is served any more.
 */

import { asBuffer, NO_BYTES, readU64, writeU64 } from '../../../common/bytes.ts';
import { decide, hasImplicitOutcome } from './apply.ts';
import { type Entry, type KeyCommand, keyCommands, NO_CONDITION } from './entry.ts';
import {
  DamagedRowError,
  decodeValue,
  encodeValue,
  INTERNAL_KEY_PREFIX,
  type StoredValue,
} from './layout.ts';

/** The effect of a log entry on one key. `stored` is the new value, or null if the key was deleted. */
export interface KeyEffect {
  /** The user key that was changed. */
  readonly key: Uint8Array;
  readonly stored: StoredValue | null;
  /** True if only the expiry time changed. The key keeps its value, whose bytes are omitted from `stored`. */
  readonly touched?: boolean;
}

const EXPLICIT = 0xffff;

/** Returns the row key of the outcome of the entry at `index`. */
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
  const visible = effects.filter(({ key }) => key[0] !== INTERNAL_KEY_PREFIX);
  if (visible.length === 0) return null;
  const commands = keyCommands(entry.command);
  const parts: Buffer[] = [];
  let at = 0;
  for (const { key, stored } of visible) {
    // Effects are in command order and share the commands' key objects, so keys are compared by identity.
    const position = commands.findIndex((command, index) => index >= at && command.key === key);
    if (position >= 0) at = position + 1;
    const kind = commands[position]?.kind;
    // The log has the value of a put or a touch already. If its key was removed instead, because it had expired, the row must say so.
    const matchesCommand = stored === null ? kind === 'delete' : kind === 'put' || kind === 'touch';
    if (matchesCommand) parts.push(u16(position));
    else parts.push(encodeExplicitEffect(key, stored));
  }
  return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
}

function u16(number: number): Buffer {
  const bytes = Buffer.allocUnsafe(2);
  bytes.writeUInt16LE(number, 0);
  return bytes;
}

function encodeExplicitEffect(key: Uint8Array, stored: StoredValue | null): Buffer {
  const value = stored === null ? NO_BYTES : encodeValue(key, stored);
  const part = Buffer.allocUnsafe(10 + key.length + value.length);
  part.writeUInt16LE(EXPLICIT, 0);
  part.writeUInt32LE(key.length, 2);
  part.set(key, 6);
  part.writeUInt32LE(value.length, 6 + key.length);
  part.set(value, 10 + key.length);
  return part;
}

/**
 * Returns an entry's effects in order. `row` is the output of `encodeOutcome` without a checksum, or null if
 * the entry has no row. Throws `DamagedRowError`.
 */
export function decodeEffects(entry: Entry, row: Uint8Array | null): readonly KeyEffect[] {
  const commands = keyCommands(entry.command);
  if (row === null)
    return hasImplicitOutcome(entry) ? commands.map((command) => effectOfCommand(command, entry)) : [];
  const buffer = asBuffer(row);
  const effects: KeyEffect[] = [];
  for (let at = 0; at < buffer.length; ) {
    const position = buffer.readUInt16LE(at);
    at += 2;
    if (position !== EXPLICIT) {
      const command = commands[position];
      if (command === undefined) throw new DamagedRowError('a stored outcome refers to a missing command');
      effects.push(effectOfCommand(command, entry));
      continue;
    }
    const keyEnd = at + 4 + buffer.readUInt32LE(at);
    const key = buffer.subarray(at + 4, keyEnd);
    const end = keyEnd + 4 + buffer.readUInt32LE(keyEnd);
    const value = buffer.subarray(keyEnd + 4, end);
    effects.push({ key, stored: value.length === 0 ? null : decodeValue(key, value) });
    at = end;
  }
  return effects;
}

/** Returns the effect of a successful put, delete or touch. */
function effectOfCommand(command: KeyCommand, { index, epoch }: Entry): KeyEffect {
  const { key } = command;
  if (command.kind === 'touch') {
    const { expiresAt } = command;
    const stored = { kind: 'value', codec: 0, version: index, epoch, expiresAt, value: NO_BYTES } as const;
    return { key, stored, touched: true };
  }
  const blind = 'condition' in command ? { ...command, condition: NO_CONDITION } : command;
  const decision = decide(blind, index, epoch, null);
  return { key, stored: decision.kind === 'write' ? decision.stored : null };
}

/** Tracks the range of entries for which a replica has outcomes, and keeps the recent rows in memory. */
export class Outcomes {
  /** No outcomes are available for entries up to this index. */
  since: number;
  /** The outcome rows of the entries after `evictedIndex`, by index. An entry without a row needs none. */
  readonly #rows = new Map<number, Buffer>();
  /** The outcome rows of entries up to this index are only in the store, not in memory. */
  evictedIndex: number;

  /**
   * Restores the tracked range. `index` is the last entry that the store has applied. `covered` is the stored
   * output of `encodeCoverage`, or null if the store has none.
   */
  constructor(index: number, covered: Uint8Array | null) {
    const isComplete = covered !== null && readU64(asBuffer(covered), 8) === index;
    this.since = isComplete ? readU64(asBuffer(covered), 0) : index;
    this.evictedIndex = index;
  }

  /** Encodes the coverage row that is written with every batch. `through` is the batch's last entry index. */
  encodeCoverage(through: number): Buffer {
    const bytes = Buffer.allocUnsafe(16);
    writeU64(bytes, 0, this.since);
    writeU64(bytes, 8, through);
    return bytes;
  }

  /** Keeps the outcome row of a newly decided entry in memory. */
  set(index: number, row: Buffer): void {
    this.#rows.set(index, row);
  }

  /** Returns the outcome row of an entry after `evictedIndex`, or null if the entry needs none. */
  get(index: number): Buffer | null {
    return this.#rows.get(index) ?? null;
  }

  /**
   * Evicts the rows up to `index` from memory. Call it once the store has written them and their entries are
   * no longer served from memory.
   */
  evict(index: number): void {
    if (index <= this.evictedIndex) return;
    this.evictedIndex = index;
    for (const rowIndex of this.#rows.keys()) {
      if (rowIndex > index) return;
      this.#rows.delete(rowIndex);
    }
  }

  /**
   * Records that the WAL now begins at the entry `first`. Returns true if the store may hold outcome rows of
   * earlier entries, which can be deleted.
   */
  trim(first: number): boolean {
    if (first - 1 <= this.since) return false;
    this.since = first - 1;
    return true;
  }
}
