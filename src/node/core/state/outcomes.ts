/**
 * What entries have done, as far as the entries themselves do not say it, kept for those who watch: whether a condition held, what a counter came
 * to, what expired. Log and outcomes together are the history of a partition (changes.ts). The rows are a table of the store, written in the
 * same batch as the effects, in no snapshot and no scrub, since replicas differ in how far back theirs go.
 * This file has the row codec and `Outcomes`, which tracks the range of entries that a replica has outcomes
 * for and keeps the recent rows in memory.
 *
 *   row key  u64 BE index         row  per effect: u16 place of the command that says it | u16 0xffff, u32 key length, key,
 *                                      u32 length of what follows (0: the key is deleted), value row (layout.ts)
 *   row key  empty                row  u64 since, u64 through: of all entries with since < index <= through the rows are there
 *
 * INVARIANT: an entry without a row has done what its blind writes say, and nothing if it is none. So a row is written where a blind write had
 * no effect, and where anything else had one.
 * INVARIANT: where another build has applied entries meanwhile, `through` is not the applied index, and nothing before that is told any more.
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

/** What an entry has made of a key; `stored` null: nothing. */
export interface KeyEffect {
  /** User key. */
  readonly key: Uint8Array;
  readonly stored: StoredValue | null;
  /** It has the value that it had, which `stored` is without, and another time to expire. */
  readonly touched?: boolean;
}

const EXPLICIT = 0xffff;

/** Row key of an entry's outcome. */
export function outcomeRow(index: number): Buffer {
  const row = Buffer.allocUnsafe(8);
  row.writeUInt32BE(Math.floor(index / 2 ** 32), 0);
  row.writeUInt32BE(index % 2 ** 32, 4);
  return row;
}

/** Returns the row of an entry that is not evident; null: it needs none. `effects`: what it wrote, in order. */
export function encodeOutcome(entry: Entry, effects: readonly KeyEffect[]): Buffer | null {
  const visible = effects.filter(({ key }) => key[0] !== INTERNAL_KEY_PREFIX);
  if (visible.length === 0) return null;
  const commands = keyCommands(entry.command);
  const parts: Buffer[] = [];
  let at = 0;
  for (const { key, stored } of visible) {
    // Effects come in the order of the commands, under the very keys of these.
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

/** Returns what an entry has done, in its order. `row`: what `outcomeOf` made of it, without a checksum. Throws `DamagedRowError`. */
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

/** What a put, a delete or a touch does that takes effect. */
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

/** Which outcomes a copy of a partition has, and those that its store has not finished. */
export class Outcomes {
  /** Nothing is known of entries up to this index. */
  since: number;
  /** Rows of entries behind `forgotten`; an entry without one needs none. */
  readonly #rows = new Map<number, Buffer>();
  /** What was decided up to here is in the store alone. */
  evictedIndex: number;

  /** `index`: of the last entry that the store has applied; `covered`: what `coverage` had said in the store, null if nothing. */
  constructor(index: number, covered: Uint8Array | null) {
    const isComplete = covered !== null && readU64(asBuffer(covered), 8) === index;
    this.since = isComplete ? readU64(asBuffer(covered), 0) : index;
    this.evictedIndex = index;
  }

  /** What is told of the table with every batch, `through` the last entry in it. */
  encodeCoverage(through: number): Buffer {
    const bytes = Buffer.allocUnsafe(16);
    writeU64(bytes, 0, this.since);
    writeU64(bytes, 8, through);
    return bytes;
  }

  /** Keeps the row of an entry that was decided. */
  set(index: number, row: Buffer): void {
    this.#rows.set(index, row);
  }

  /** Of an entry behind `forgotten`; null: it needs none. */
  get(index: number): Buffer | null {
    return this.#rows.get(index) ?? null;
  }

  /** The store has finished what was decided up to `index`, and nobody is read the entries from memory any more. */
  evict(index: number): void {
    if (index <= this.evictedIndex) return;
    this.evictedIndex = index;
    for (const rowIndex of this.#rows.keys()) {
      if (rowIndex > index) return;
      this.#rows.delete(rowIndex);
    }
  }

  /** The WAL begins with this entry now. Returns whether there may be rows of earlier ones: nobody needs these any more. */
  trim(first: number): boolean {
    if (first - 1 <= this.since) return false;
    this.since = first - 1;
    return true;
  }
}
