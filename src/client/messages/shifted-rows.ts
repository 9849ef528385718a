/**
 * Moves the times in a queue's rows, for a cluster whose log time differs from that in which they were written.
 * INVARIANT: a claim keeps its key, because receipts name it. A due row moves, because consumers read them in order.
 */

import { CODEC_TAGS, decodeOrBytes, encodeValue } from '../calls/index.ts';
import { keysOf, shardOf, TIME_DIGITS, timeText, withFormat } from './layout.ts';
import type { Body } from './row-editor.ts';

/** The positions of fields in the stored lists of a message's state, and of a key row. */
const [STATE_TIME, KEY_ROW_STATE_KEY, KEY_ROW_TIME] = [3, 2, 3];

function keysOfRow(key: string): ReturnType<typeof keysOf> {
  return keysOf(shardOf(Buffer.from(key)));
}

/** The time 0 means "at once", and stays. */
function shiftTime(time: unknown, ms: number): unknown {
  return typeof time === 'number' && time > 0 ? Math.max(1, time + ms) : time;
}

function shiftKey(key: string, ms: number): string {
  const keys = keysOfRow(key);
  if (!key.startsWith(keys.dues)) return key;
  const rest = key.slice(keys.dues.length + TIME_DIGITS);
  return keys.dues + timeText(Math.max(0, keys.timeOf(key) + ms)) + rest;
}

/**
 * Returns a row of a queue with its times moved, `delete` for a row that must go, or null for one that stays as it is.
 * @param shiftOf returns by how many ms the times move in the shard of a key
 */
export function shiftQueueRow(
  key: string,
  { codec, value }: Body,
  shiftOf: (key: string) => number,
): { readonly key: string; readonly value: Uint8Array } | 'delete' | null {
  const keys = keysOfRow(key);
  // Without a head, consumers start at the beginning of the shard.
  if (key === keys.head) return shiftOf(key) === 0 ? null : 'delete';
  const isKeyRow = key.startsWith(keys.keyRows);
  const hasTime = isKeyRow || key.startsWith(keys.schedule) || key.startsWith(keys.nexts);
  const stored = hasTime && codec === CODEC_TAGS.msgpack ? decodeOrBytes(codec, value) : null;
  if (!Array.isArray(stored) || stored[0] !== withFormat()[0]) return null;
  const stateKey = isKeyRow ? String(stored[KEY_ROW_STATE_KEY]) : key;
  const ms = shiftOf(stateKey);
  if (ms === 0) return null;
  const at = isKeyRow ? KEY_ROW_TIME : STATE_TIME;
  const fields = stored.with(at, shiftTime(stored[at], ms));
  if (isKeyRow) fields[KEY_ROW_STATE_KEY] = shiftKey(stateKey, ms);
  return { key: shiftKey(key, ms), value: encodeValue('msgpack', fields) };
}
