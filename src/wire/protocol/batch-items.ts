/**
 * Helpers for batch items. The SDK and the nodes share them, so that both measure and classify a batch in the
 * same way.
 */
import type { BatchItem } from './messages.ts';

/** Returns the total size of a batch's keys and values in bytes. */
export function batchBytes(items: readonly BatchItem[]): number {
  return items.reduce((sum, { key, put }) => sum + key.length + (put?.value.length ?? 0), 0);
}

/** Returns whether a request or an item is a put that keeps its key's expiry. */
export function keepsTtl({ put }: Pick<BatchItem, 'put'>): boolean {
  return put?.keepTtl === true;
}

/** Returns whether a batch item's effect or result depends on the stored value. */
export function dependsOnValue(item: BatchItem): boolean {
  const { operation, condition } = item;
  return (
    operation === 'increment' || keepsTtl(item) || (condition?.kind ?? 'CONDITION_NONE') !== 'CONDITION_NONE'
  );
}
