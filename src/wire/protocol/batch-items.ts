/**
 * Helpers for batch items. The SDK and the nodes share them, so that both measure and classify a batch in the
 * same way.
 */
import type { BatchItem } from './messages.ts';

/** Returns the total size of a batch's keys and values in bytes. */
export function batchBytes(items: readonly BatchItem[]): number {
  return items.reduce((sum, { key, put }) => sum + key.length + (put?.value.length ?? 0), 0);
}

/** Returns whether a batch item's effect or result depends on the stored value. */
export function dependsOnValue({ operation, condition }: BatchItem): boolean {
  return operation === 'increment' || (condition?.kind ?? 'CONDITION_NONE') !== 'CONDITION_NONE';
}
