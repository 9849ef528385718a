/** Tells a repeat of a send from a different send with the same idempotency key. */

import { createHash } from 'node:crypto';
import type { Outgoing } from './outgoing.ts';

/** Senders can read a fingerprint, so it is no longer than is needed to notice a mistake. */
const FINGERPRINT_BYTES = 4;

/** Returns a hash of a message's value and options. It is stored, so it must never change. */
export function fingerprintOf({ idempotencyKey, body, delayMs, at, group, replaces }: Outgoing): number {
  const replaced = replaces && ('id' in replaces ? replaces.id : replaces.keyHash);
  return createHash('sha256')
    .update(JSON.stringify([idempotencyKey!.length, body.codec, delayMs, at, group, replaced]))
    .update(idempotencyKey!)
    .update(body.value)
    .digest()
    .readUIntBE(0, FINGERPRINT_BYTES);
}
