/** Validates and encodes a message that is about to be sent, and gives it its id. */

import { randomBytes } from 'node:crypto';
import { MESSAGE_GROUP_BYTES_MAX } from '../../common/limits.ts';
import {
  CODEC_TAGS,
  checkIdempotencyKey,
  checkOptionNames,
  checkSize,
  EncodedValue,
  encodeValue,
  invalid,
} from '../calls/index.ts';
import type { KeyspaceContext } from '../features/index.ts';
import { checkDelay, checkDueTime } from './due-time.ts';
import { noteKeyUse } from './key-reuse.ts';
import { checkText, type Occurrence, shardOf, TIME_DIGITS, timeText } from './layout.ts';
import type { Body } from './row-editor.ts';

/** Options of a message. */
export interface SendOptions {
  /** The message is not delivered before this many ms have passed, by the cluster's clock. At most ten years. */
  readonly delayMs?: number | undefined;
  /**
   * The message is not delivered before this time, by the cluster's clock: a `Date`, or ms since 1970. A time that has
   * passed means now. It may be at most ten years ahead, and cannot be combined with `delayMs`.
   */
  readonly at?: Date | number | undefined;
  /**
   * The name of the message's group, of 1 to 256 bytes. The messages of a group are handled one at a time, in the
   * order in which their sends were committed.
   */
  readonly group?: string | undefined;
  /**
   * A key of 1 to 64 bytes. For 24 hours, the queue ignores further messages with the same key, even if the first
   * one has been handled.
   */
  readonly idempotencyKey?: string | Uint8Array | undefined;
}

/** A message that has not been stored yet. */
export interface Outgoing {
  readonly id: string;
  readonly body: Body;
  readonly delayMs: number;
  /** When the message is due, in ms since 1970. 0 if `delayMs` applies. */
  readonly at: number;
  /** The message's group, or the empty string. */
  readonly group: string;
  /** Null if the message has none. */
  readonly idempotencyKey: Uint8Array | null;
  /** The shard that the group or the idempotency key determines. Null if any shard will do. */
  readonly shard: number | null;
  /** Present if a schedule sends the message. */
  readonly occurrence?: Occurrence;
}

const SEND_NAMES: ReadonlySet<string> = new Set(['delayMs', 'at', 'group', 'idempotencyKey']);
const COUNTER_DIGITS = 3;

let lastTime = 0;
let counter = 0;
let processSuffix = '';

/** Returns a unique id of digits and small letters. The ids of one process increase, and begin with the time. */
export function newId(): string {
  processSuffix ||= randomBytes(8).readBigUInt64BE().toString(36).padStart(13, '0').slice(-10);
  const now = Date.now();
  if (now > lastTime || ++counter === 36 ** COUNTER_DIGITS) {
    lastTime = Math.max(now, lastTime + 1);
    counter = 0;
  }
  return timeText(lastTime) + counter.toString(36).padStart(COUNTER_DIGITS, '0') + processSuffix;
}

/** Returns the time at which an id was made, in ms since 1970 by its maker's clock. */
export function timeOfId(id: string): number {
  return Number.parseInt(id.slice(0, TIME_DIGITS), 36);
}

/**
 * Checks the arguments of a send, and encodes the value.
 * @throws RingkeepError INVALID_ARGUMENT or VALUE_TOO_LARGE
 */
export function prepareMessage(context: KeyspaceContext, value: unknown, options: SendOptions): Outgoing {
  checkOptionNames('send', options, SEND_NAMES);
  const delayMs = checkDelay(options.delayMs);
  const at = checkDueTime(options.at);
  if (at > 0 && options.delayMs !== undefined)
    throw invalid('a message takes either at or delayMs, not both');
  const { group } = options;
  if (group !== undefined) checkText('group', group, MESSAGE_GROUP_BYTES_MAX);
  const idempotencyKey =
    options.idempotencyKey === undefined ? null : checkIdempotencyKey(options.idempotencyKey);
  const { codec, bytes } =
    value instanceof EncodedValue
      ? value
      : { codec: CODEC_TAGS[context.codec], bytes: encodeValue(context.codec, value) };
  const body = { codec, value: checkSize(context, bytes) };
  if (idempotencyKey !== null) noteKeyUse(context, idempotencyKey, bytes);
  const hashed = group === undefined ? idempotencyKey : Buffer.from(group);
  return {
    id: newId(),
    body,
    delayMs,
    at,
    group: group ?? '',
    idempotencyKey,
    shard: hashed && shardOf(hashed),
  };
}
