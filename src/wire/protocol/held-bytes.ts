/** What requests weigh in memory, for all who bound it. */
import type { Request } from './messages.ts';

/** What an operation of a batch weighs in memory beside its key and value. */
const ITEM_HELD_BYTES = 400;

/** Returns what a request holds in memory beside its fixed cost: keys, values, and the objects of a batch. */
export function heldBytes({ key, put, batch, idempotencyKey, scan, watch }: Request): number {
  let size = key.length + (put?.value.length ?? 0) + (idempotencyKey?.length ?? 0);
  const range = scan ?? watch;
  if (range) size += (range.from?.length ?? 0) + (range.to?.length ?? 0) + (scan?.cursor.length ?? 0);
  for (const item of batch?.items ?? []) {
    size += item.key.length + (item.put?.value.length ?? 0) + ITEM_HELD_BYTES;
  }
  return size;
}
