/**
 * Names the row of the lease that a loader holds, and the key with which it reports a missing record.
 * INVARIANT: the name never changes between releases, because all clients of a cluster must agree on it.
 * It depends on the modulus of the key's partition, which every client learns by reading the key. A split may therefore
 * change the name, but a load that began before the split cannot store its value anyway.
 */

import { createHash, randomBytes } from 'node:crypto';
import { detached } from '../../common/bytes/bytes.ts';
import { partitionOf } from '../../common/cluster/hash.ts';
import { type PartitionMap, sliceOfKey } from '../../common/cluster/partition-map.ts';
import { LOAD_LEASE_KEPT_BYTES, LOAD_LEASE_PREFIX } from '../../common/keyspaces/internal-keys.ts';

/**
 * Returns `@load:KEY#N`, with the lowest number that puts the row into the partition of the key. A load then depends
 * on one partition, and one log entry stores the value and ends the lease. Braces around the key, as for a lock, would
 * not work for all keys, and would need a second grant for each prefix.
 */
export function leaseKeyOf(key: Uint8Array, modulus: number): Uint8Array {
  return nameBeside(key, modulus, '');
}

/** Returns `@load:KEY#N:missing`, which never has a value (missing-record.ts). It is no lease, because those end with a digit. */
export function missingKeyOf(key: Uint8Array, modulus: number): Uint8Array {
  return nameBeside(key, modulus, ':missing');
}

/** Returns `@load:KEY#N:ID:running`, with a new id. It is the key of the row by which `clear` finds one load. */
export function newRunningKeyOf(key: Uint8Array, modulus: number): Uint8Array {
  return nameBeside(key, modulus, `:${randomBytes(8).toString('hex')}:running`);
}

function nameBeside(key: Uint8Array, modulus: number, suffix: string): Uint8Array {
  const hash = key.length > LOAD_LEASE_KEPT_BYTES ? createHash('sha256').update(key).digest('hex') : '';
  const start = Buffer.concat([Buffer.from(LOAD_LEASE_PREFIX), key.subarray(0, LOAD_LEASE_KEPT_BYTES)]);
  const partition = partitionOf(key, modulus);
  // The search ends: a candidate either has the key's hash tag, or has none and is hashed with its number.
  for (let number = 0; ; number++) {
    const candidate = Buffer.concat([start, Buffer.from(`${hash}#${number}${suffix}`)]);
    if (partitionOf(candidate, modulus) === partition) return candidate;
  }
}

/** Returns a function that gives the current name of a key's lease. Its result is the same object until the key's partition is split. */
export function trackLeaseKey(key: Uint8Array, map: PartitionMap): () => Uint8Array {
  let known: { readonly modulus: number; readonly leaseKey: Uint8Array } | undefined;
  return () => {
    const { modulus } = sliceOfKey(key, map);
    if (known?.modulus !== modulus) known = { modulus, leaseKey: detached(leaseKeyOf(key, modulus)) };
    return known.leaseKey;
  };
}
