/**
 * Helpers for the requests of transactions. The SDK and the nodes share them, so that both place and measure a
 * transaction in the same way.
 */

import { asBuffer, ownCopy } from '../../common/bytes/bytes.ts';
import { ownerOf, type PartitionMap } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import {
  BATCH_BYTES_MAX,
  BATCH_DEPENDENT_MAX,
  BATCH_OPERATIONS_MAX,
  TRANSACTION_KEY_BYTES_MAX,
  TRANSACTION_READS_MAX,
} from '../../common/limits.ts';
import { batchBytes, dependsOnValue } from './batch-items.ts';
import type { TransactionConflict, TransactionItem, TransactionRead } from './messages.ts';

/** Throws INVALID_ARGUMENT unless `id` has the form of a transaction's id. */
export function checkTransactionId(id: string): void {
  if (!/^\d{1,5}\.\d{1,16}\.\d{1,16}$/.test(id))
    throw new RingkeepError('INVALID_ARGUMENT', 'the id of a transaction is three numbers, such as 3.1.42');
}

/** Returns the partition that validates a read: the owner of a key, or the partition in which a range was read. */
export function partitionOfRead({ isRange, partition = 0, key }: TransactionRead, map: PartitionMap): number {
  return isRange ? partition : ownerOf(key, map);
}

/** Returns the bytes that a read or an item counts towards `TRANSACTION_KEY_BYTES_MAX`. */
export function transactionKeyBytes({
  keyspace,
  key,
  to,
}: Pick<TransactionRead, 'keyspace' | 'key' | 'to'>): number {
  return Buffer.byteLength(keyspace) + key.length + (to?.length ?? 0);
}

/** A transaction's size, in the units of each of its limits. */
export interface TransactionSize {
  readonly reads: number;
  readonly items: number;
  readonly dependentItems: number;
  readonly itemBytes: number;
  readonly keyBytes: number;
}

const LIMITS: readonly { measure: keyof TransactionSize; limit: number; unit: string }[] = [
  { measure: 'reads', limit: TRANSACTION_READS_MAX, unit: 'reads of keys and ranges' },
  { measure: 'items', limit: BATCH_OPERATIONS_MAX, unit: 'writes and checks' },
  {
    measure: 'dependentItems',
    limit: BATCH_DEPENDENT_MAX,
    unit: 'increments and conditions, including puts with keepTtl',
  },
  { measure: 'itemBytes', limit: BATCH_BYTES_MAX, unit: 'bytes of written keys and values' },
  { measure: 'keyBytes', limit: TRANSACTION_KEY_BYTES_MAX, unit: 'bytes of keys' },
];

/** Returns a `BATCH_TOO_LARGE` error that names a limit which the transaction exceeds, or null. */
export function checkTransactionLimits(size: TransactionSize): RingkeepError | null {
  const exceeded = LIMITS.find(({ measure, limit }) => size[measure] > limit);
  if (exceeded === undefined) return null;
  const { limit, unit } = exceeded;
  // The message omits the actual size, because the SDK stops counting at the first excess.
  const text = `a transaction has at most ${limit} ${unit}; split it into smaller ones`;
  return new RingkeepError('BATCH_TOO_LARGE', text);
}

/** Measures a transaction, and checks it like `checkTransactionLimits`. */
export function checkTransactionSize(
  items: readonly TransactionItem[],
  reads: readonly TransactionRead[],
): RingkeepError | null {
  let keyBytes = 0;
  for (const item of items) keyBytes += transactionKeyBytes(item);
  for (const read of reads) keyBytes += transactionKeyBytes(read);
  const dependentItems = items.filter(dependsOnValue).length;
  return checkTransactionLimits({
    reads: reads.length,
    items: items.length,
    dependentItems,
    itemBytes: batchBytes(items),
    keyBytes,
  });
}

const CONFLICT_REASONS: Readonly<Record<TransactionConflict['reason'], string>> = {
  written: 'it was written after the transaction had read it',
  locked: 'another transaction or a waiting write holds it',
  reserved: 'another transaction has reserved it',
  expired: 'its value has expired and is about to be removed',
  untracked: 'its leader changed, or too much was written, after the transaction had read it',
};

/** Returns the `CONFLICT` error for a transaction whose last of `attempts` attempts has conflicted. */
export function conflictError({ keyspace, key, reason }: TransactionConflict, attempts = 1): RingkeepError {
  const where = keyspace === '' ? '' : ` in keyspace ${JSON.stringify(keyspace)}`;
  const count = attempts === 1 ? 'conflicted' : `conflicted ${attempts} times, last`;
  const text = `the transaction ${count} on a key${where}: ${CONFLICT_REASONS[reason] ?? reason}`;
  return new RingkeepError('CONFLICT', text, 'not_applied', { keyspace, key: ownCopy(asBuffer(key)) });
}
