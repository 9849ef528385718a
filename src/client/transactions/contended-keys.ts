/** Chooses the keys on which a transaction takes turns with the others of its client (features/key-turns.ts). */

import { NO_BYTES } from '../../common/bytes.ts';
import { ownerOf, type PartitionMap } from '../../common/partition-map.ts';
import type { WrittenKey } from '../engine/index.ts';
import { isWithin, nameOf } from '../features/index.ts';
import type { Attempt } from './attempt.ts';

/**
 * Returns, by name, the keys that an attempt both reads and writes. It conflicts on them for as long as its function
 * runs. A range into which it writes is represented by its first key.
 */
export function modifiedKeys({ reads, writes }: Attempt): Map<string, WrittenKey> {
  const keys = new Map<string, WrittenKey>();
  const written = [...writes].filter(([, { check }]) => !check);
  for (const { keyspace, key, to, isRange } of reads) {
    const name = nameOf(keyspace, key);
    const isWritten = isRange
      ? written.some(
          ([, item]) =>
            item.keyspace === keyspace && isWithin({ from: key, to: to!, prefix: NO_BYTES }, item.key),
        )
      : writes.has(name) && !writes.get(name)!.check;
    if (isWritten) keys.set(name, { keyspace, key });
  }
  return keys;
}

/**
 * Returns, by name, the keys that an attempt locks for writing. It conflicts on them only during its commit. The writers
 * of a key in their home partition can commit at the same time.
 */
export function lockedKeys({ writes }: Attempt, map: PartitionMap): Map<string, WrittenKey> {
  const keys = new Map<string, WrittenKey>();
  const written = [...writes].filter(([, { check }]) => !check);
  if (written.length === 0) return keys;
  const home = ownerOf(written[0]![1].key, map);
  for (const [name, { keyspace, key }] of written)
    if (ownerOf(key, map) !== home) keys.set(name, { keyspace, key });
  return keys;
}
