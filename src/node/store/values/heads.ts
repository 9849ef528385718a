/**
 * Stores a renewal as a pointer to the value's old record plus the new head
 * (docs/internals/value-log.md, "Renewals").
 * INVARIANT: a pointer with a head is made only from the key's current pointer, while no other write runs, and only if
 * the record holds the rest of the new value byte for byte.
 */

import { DiskError } from '../../../disk/disk.ts';
import type { RecordCipher } from '../../../disk/encryption/index.ts';
import { HEAD_BYTES, type StoreRow } from '../contract.ts';
import { decodePointer, pointerWithHead } from './format.ts';
import type { ValueHost } from './host.ts';
import type { ValueFileSet } from './value-file.ts';

/**
 * Resolves with the pointer that stands for a renewed value, or with null if the value must be written in full. No
 * other write may run until the pointer is stored.
 */
export async function renewedPointer(
  { key, value }: StoreRow,
  log: { readonly set: ValueFileSet },
  host: Pick<ValueHost, 'getStored'>,
  cipher?: RecordCipher,
): Promise<Buffer | null> {
  try {
    const stored = await host.getStored(key);
    const pointer = stored === undefined ? null : decodePointer(stored);
    if (pointer?.valueBytes !== value.length || value.length <= HEAD_BYTES) return null;
    // The collector may have released the set of files during the lookup, so only the current one may be used.
    const old = await log.set.read(key, pointer, false);
    return old.subarray(HEAD_BYTES).equals(value.subarray(HEAD_BYTES))
      ? pointerWithHead(stored!, value, cipher)
      : null;
  } catch (error) {
    // Writing the value in full needs nothing of the old one. The background check reports a damaged record.
    if (error instanceof DiskError) return null;
    throw error;
  }
}
