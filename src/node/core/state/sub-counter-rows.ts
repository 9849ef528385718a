/**
 * Sub-counters of a salted counter, as rows of other partitions: values that no client can name. The open row of one counts; its closed row has
 * what it came to, and keeps it from being opened again by an order that comes late (apply-salts.ts).
 */

import { asBuffer, readU64, writeU64 } from '../../../common/bytes.ts';
import type { Command, KeyCommand, SaltCommand, WriteCommand } from './entry.ts';
import { INTERNAL_KEY_PREFIX } from './layout.ts';
import type { CounterSet } from './salt-sets.ts';

const OPEN = 0;
const CLOSED = 1;
const STATE_OFFSET = 18;
const HEAD_BYTES = 19;
const ID_DIGITS = 12;

/** Makes the id of a new set of `unique`, hexadecimal digits: odd if all of its increments add the same, so that whoever has the id knows. */
export function makeSetId(unique: string, delta: bigint): number {
  return 2 * (1 + Number.parseInt(unique.slice(0, ID_DIGITS), 16)) + (delta === 0n ? 0 : 1);
}

function acceptsAnyDelta(id: number): boolean {
  return id % 2 === 0;
}

function buildRowKey(state: number, { id, delta }: CounterSet, key: Uint8Array): Buffer {
  const buffer = Buffer.alloc(HEAD_BYTES + key.byteLength);
  // Records of idempotency keys have their length there.
  buffer[0] = INTERNAL_KEY_PREFIX;
  buffer[1] = INTERNAL_KEY_PREFIX;
  writeU64(buffer, 2, id);
  buffer.writeBigInt64LE(delta, 10);
  buffer[STATE_OFFSET] = state;
  buffer.set(key, HEAD_BYTES);
  return buffer;
}

/**
 * User key of a sub-counter while it is open: u8 0xff, u8 0xff, u64 id of its set, i64 what each of its increments adds, 0 for anything, u8 0, user
 * key of the counter.
 */
export function openSubCounterKey(counter: CounterSet, key: Uint8Array): Buffer {
  return buildRowKey(OPEN, counter, key);
}

/** The same of one that is closed: with u8 1. */
export function closedSubCounterKey(counter: CounterSet, key: Uint8Array): Buffer {
  return buildRowKey(CLOSED, counter, key);
}

/** The beginning of both. */
export const SUB_COUNTER_PREFIX: Uint8Array = Buffer.of(INTERNAL_KEY_PREFIX, INTERNAL_KEY_PREFIX);

/** What such a row is of. */
export interface SubCounterKey {
  readonly counter: CounterSet;
  readonly isOpen: boolean;
  /** User key of the counter. */
  readonly key: Uint8Array;
}

/** Reads the user key of a sub-counter. */
export function parseSubCounterKey(row: Uint8Array): SubCounterKey {
  const buffer = asBuffer(row);
  const counter = { id: readU64(buffer, 2), delta: buffer.readBigInt64LE(10) };
  return { counter, isOpen: buffer[STATE_OFFSET] === OPEN, key: buffer.subarray(HEAD_BYTES) };
}

/** An increment of a sub-counter: one that is not open takes none, and none takes another delta than that of its set. */
export function buildSubCounterIncrement(id: number, key: Uint8Array, delta: bigint): WriteCommand {
  const row = openSubCounterKey({ id, delta: acceptsAnyDelta(id) ? 0n : delta }, key);
  const items: KeyCommand[] = [
    { kind: 'check', key: row, condition: { kind: 'exists' } },
    { kind: 'increment', key: row, delta, expiresAt: 0 },
  ];
  return { kind: 'batch', items };
}

/** The user keys whose values such a command may change, or depends on. */
export function saltKeys(command: SaltCommand): readonly Uint8Array[] {
  const { kind, salted } = command;
  if (kind === 'sub')
    return [openSubCounterKey(command.counter, salted), closedSubCounterKey(command.counter, salted)];
  return kind === 'salt' && command.set.counter === null ? [] : [salted];
}

/** The increment that a write is, by itself or under an idempotency key; null: it is none. */
export function incrementOf(command: Command): Extract<KeyCommand, { kind: 'increment' }> | null {
  const write = command.kind === 'once' ? command.write : command;
  return write.kind === 'increment' ? write : null;
}
