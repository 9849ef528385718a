/**
 * What entries have done, as far as the entries themselves do not say it, kept for those who watch: whether a condition held, what a counter came
 * to, what expired. Log and outcomes together are the history of a partition (changes.ts). The rows are a table of the store, written in the
 * same batch as the effects, in no snapshot and no scrub, since replicas differ in how far back theirs go.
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
import { type Command, type Entry, type KeyCommand, keyCommands, NO_CONDITION } from './entry.ts';
import { execute, isBlind } from './apply.ts';
import { DamagedRowError, decodeValue, encodeValue, RECORD_MARK, type StoredValue } from './layout.ts';
import type { WriteResult } from './result.ts';

/** What an entry has made of a key; `stored` null: nothing. */
export interface Effect {
  /** User key. */
  readonly key: Uint8Array;
  readonly stored: StoredValue | null;
  /** It has the value that it had, which `stored` is without, and another time to expire. */
  readonly touched?: boolean;
}

const EXPLICIT = 0xffff;
const WITHOUT_EFFECTS: ReadonlySet<Command['kind']> = new Set([
  ...(['establish', 'tick', 'scrub', 'expireSessions'] as const),
]);

/** Whether an entry says by itself what it does, unless it is refused. */
export function isEvident({ command, requestId }: Entry): boolean {
  return requestId === null ? WITHOUT_EFFECTS.has(command.kind) : isBlind(command);
}

/** Row key of an entry's outcome. */
export function outcomeRow(index: number): Buffer {
  const row = Buffer.allocUnsafe(8);
  row.writeBigUInt64BE(BigInt(index), 0);
  return row;
}

/** Returns the row of an entry that was decided; null: it needs none. `effects`: what it wrote, in order; null if it is evident. */
export function outcomeOf(
  entry: Entry,
  result: WriteResult | null,
  effects: readonly Effect[] | null,
): Buffer | null {
  if (effects === null) return result === null || result.kind === 'applied' ? null : Buffer.alloc(0);
  const seen = effects.filter(({ key }) => key[0] !== RECORD_MARK);
  if (seen.length === 0) return null;
  const commands = keyCommands(entry.command);
  const parts: Buffer[] = [];
  let at = 0;
  for (const { key, stored } of seen) {
    // Effects come in the order of the commands, under the very keys of these.
    const place = commands.findIndex((command, index) => index >= at && command.key === key);
    if (place >= 0) at = place + 1;
    const kind = commands[place]?.kind;
    // The value that was touched is as long as it is, and the log has it already.
    if (kind === 'put' || kind === 'delete' || kind === 'touch') parts.push(u16(place));
    else parts.push(explicit(key, stored));
  }
  return Buffer.concat(parts);
}

function u16(number: number): Buffer {
  const bytes = Buffer.allocUnsafe(2);
  bytes.writeUInt16LE(number, 0);
  return bytes;
}

function explicit(key: Uint8Array, stored: StoredValue | null): Buffer {
  const value = stored === null ? NO_BYTES : encodeValue(key, stored);
  const head = Buffer.allocUnsafe(10 + key.byteLength);
  head.writeUInt16LE(EXPLICIT, 0);
  head.writeUInt32LE(key.byteLength, 2);
  head.set(key, 6);
  head.writeUInt32LE(value.byteLength, 6 + key.byteLength);
  return Buffer.concat([head, value]);
}

/** Returns what an entry has done, in its order. `row`: what `outcomeOf` made of it, without a checksum. Throws `DamagedRowError`. */
export function effectsOf(entry: Entry, row: Uint8Array | null): readonly Effect[] {
  const commands = keyCommands(entry.command);
  if (row === null) return isEvident(entry) ? commands.map((command) => said(command, entry)) : [];
  const buffer = asBuffer(row);
  const effects: Effect[] = [];
  for (let at = 0; at < buffer.byteLength; ) {
    const place = buffer.readUInt16LE(at);
    at += 2;
    if (place !== EXPLICIT) {
      const command = commands[place];
      if (command === undefined) throw new DamagedRowError('an outcome of a command that is not there');
      effects.push(said(command, entry));
      continue;
    }
    const keyEnd = at + 4 + buffer.readUInt32LE(at);
    const key = buffer.subarray(at + 4, keyEnd);
    const end = keyEnd + 4 + buffer.readUInt32LE(keyEnd);
    const value = buffer.subarray(keyEnd + 4, end);
    effects.push({ key, stored: value.byteLength === 0 ? null : decodeValue(key, value) });
    at = end;
  }
  return effects;
}

/** What a put, a delete or a touch does that takes effect. */
function said(command: KeyCommand, { index, epoch }: Entry): Effect {
  const { key } = command;
  if (command.kind === 'touch') {
    const { expiresAt } = command;
    const stored = { kind: 'value', codec: 0, version: index, epoch, expiresAt, value: NO_BYTES } as const;
    return { key, stored, touched: true };
  }
  const blind = 'condition' in command ? { ...command, condition: NO_CONDITION } : command;
  const outcome = execute(blind, index, epoch, null);
  return { key, stored: outcome.kind === 'write' ? outcome.stored : null };
}

/** Which outcomes a copy of a partition has, and those that its store has not finished. */
export class Outcomes {
  /** Nothing is known of entries up to this index. */
  since: number;
  /** Rows of entries behind `forgotten`; an entry without one needs none. */
  readonly #rows = new Map<number, Buffer>();
  /** What was decided up to here is in the store alone. */
  forgotten: number;

  /** `index`: of the last entry that the store has applied; `covered`: what `coverage` had said in the store, null if nothing. */
  constructor(index: number, covered: Uint8Array | null) {
    const isWhole = covered !== null && readU64(asBuffer(covered), 8) === index;
    this.since = isWhole ? readU64(asBuffer(covered), 0) : index;
    this.forgotten = index;
  }

  /** What is told of the table with every batch, `through` the last entry in it. */
  coverage(through: number): Buffer {
    const bytes = Buffer.allocUnsafe(16);
    writeU64(bytes, 0, this.since);
    writeU64(bytes, 8, through);
    return bytes;
  }

  /** Keeps the row of an entry that was decided. */
  note(index: number, row: Buffer): void {
    this.#rows.set(index, row);
  }

  /** Of an entry behind `forgotten`; null: it needs none. */
  of(index: number): Buffer | null {
    return this.#rows.get(index) ?? null;
  }

  /** The store has finished what was decided up to `index`, and nobody is read the entries from memory any more. */
  forget(index: number): void {
    if (index <= this.forgotten) return;
    this.forgotten = index;
    for (const known of this.#rows.keys()) {
      if (known > index) return;
      this.#rows.delete(known);
    }
  }

  /** The WAL begins with this entry now. Returns whether there may be rows of earlier ones: nobody needs these any more. */
  trim(first: number): boolean {
    if (first - 1 <= this.since) return false;
    this.since = first - 1;
    return true;
  }
}
