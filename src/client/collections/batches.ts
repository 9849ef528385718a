/** Divides long scans into batches that are small enough for one transaction each. */

import { RingkeepError } from '../../common/errors.ts';

/**
 * The number of documents or entries that a lookup, a build or a verification reads at a time. It bounds their
 * memory, and the number of documents whose writers one transaction of a build can delay.
 */
export const INDEX_BATCH_KEYS = 64;

/** Yields the items of `source` in non-empty batches. */
export async function* batchesOf<T>(source: AsyncIterable<T>): AsyncGenerator<T[], void, undefined> {
  const batch: T[] = [];
  for await (const item of source) if (batch.push(item) === INDEX_BATCH_KEYS) yield batch.splice(0);
  if (batch.length > 0) yield batch;
}

/**
 * Calls `transact` with all items. If its transaction is too large or keeps conflicting, calls it with the first
 * half and then with the second instead, and so on.
 */
export async function splitOnFailure<T>(
  items: readonly T[],
  transact: (items: readonly T[]) => Promise<void>,
): Promise<void> {
  try {
    await transact(items);
  } catch (error) {
    const code = error instanceof RingkeepError ? error.code : null;
    if (items.length <= 1 || (code !== 'BATCH_TOO_LARGE' && code !== 'CONFLICT')) throw error;
    await splitOnFailure(items.slice(0, items.length >> 1), transact);
    await splitOnFailure(items.slice(items.length >> 1), transact);
  }
}
