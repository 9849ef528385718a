/**
 * Warns when a client sends different messages with one idempotency key, of which a queue keeps only the first. That is
 * no error, because a key may stand for an intent whose message has a timestamp. The queue stores nothing about the
 * first value, since its senders could read that, so each client compares only its own recent messages.
 */

import { toLatin1 } from '../../common/bytes.ts';
import { xxh64 } from '../../common/hash.ts';
import { IDEMPOTENCY_MS } from '../../common/limits.ts';
import { managedIn } from '../../common/managed-keyspaces.ts';
import { warnOnce } from '../engine/index.ts';
import type { KeyspaceContext } from '../features/index.ts';

/** The number of idempotency keys that a client remembers. */
const KEYS_KEPT = 1_024;

interface FirstUse {
  readonly hash: bigint;
  /** By the client's lease clock. */
  readonly sentAt: number;
}

const usesByClient = new WeakMap<object, Map<string, FirstUse>>();

/** Records that an encoded `value` is sent with an idempotency `key` to the queue of `context`. */
export function noteKeyUse(context: KeyspaceContext, key: Uint8Array, value: Uint8Array): void {
  const uses = usesByClient.get(context.cluster) ?? new Map<string, FirstUse>();
  usesByClient.set(context.cluster, uses);
  const name = JSON.stringify([context.name, toLatin1(key)]);
  const use = { hash: xxh64(value), sentAt: context.clock().now() };
  const first = uses.get(name);
  if (first === undefined || use.sentAt - first.sentAt >= IDEMPOTENCY_MS) uses.set(name, use);
  else if (first.hash !== use.hash)
    warnOnce(
      context,
      `different messages were sent to the queue ${JSON.stringify(managedIn(context.name)!.name)} with the same ` +
        'idempotencyKey, and it keeps only the first for 24 hours; give each message its own key',
    );
  if (uses.size > KEYS_KEPT) uses.delete(uses.keys().next().value!);
}
