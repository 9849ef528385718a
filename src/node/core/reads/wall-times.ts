/**
 * Converts the times in a reply from log time to the cluster's time, for a partition whose log is ahead
 * (../replication/log-time.ts). Clients compare expiry times with their clocks, and restores compare timestamps with a
 * moment that a person names. Receipts keep log time, which deduplication and queues depend on.
 * Replies are copied and packed rows are encoded again, which is slow, but rare.
 */

import type { RoleKind } from '../../../common/cluster/cluster-role.ts';
import {
  type BackupRow,
  type Change,
  type Changes,
  packBackupEntry,
  packBackupRows,
  packRows,
  type Reply,
  type Rows,
  unpackBackupEntries,
  unpackBackupRows,
  unpackRows,
} from '../../../wire/protocol/index.ts';

type Result = Omit<Reply, 'id' | 'end'>;

/** Moves a time back. The time 0 means none, and no other time becomes 0. */
function shift(time: number, aheadMs: number): number {
  return time === 0 ? 0 : Math.max(1, time - aheadMs);
}

function shiftExpiries<Item extends { expiresAt?: number }>(items: readonly Item[], aheadMs: number): Item[] {
  return items.map((item) => ({ ...item, expiresAt: shift(item.expiresAt ?? 0, aheadMs) }));
}

function shiftRows(page: Rows, aheadMs: number): Rows {
  const { rows, packed, backup } = page;
  return {
    ...page,
    rows: shiftExpiries(rows, aheadMs),
    ...(packed && { packed: packRows(shiftExpiries(unpackRows(packed, ''), aheadMs)) }),
    ...(backup && { backup: packBackupRows(shiftExpiries(unpackBackupRows(backup), aheadMs)) }),
  };
}

function shiftArchive(archive: Uint8Array, aheadMs: number, expiryMs: number): Uint8Array {
  const entries = Array.from(unpackBackupEntries(archive), (entry) => {
    const rows = shiftExpiries<BackupRow>(entry.rows, expiryMs);
    return packBackupEntry({ ...entry, timestamp: shift(entry.timestamp, aheadMs), rows });
  });
  return Buffer.concat(entries);
}

function shiftChanges(page: Changes, aheadMs: number, expiryMs: number): Changes {
  const { changes, archive, time } = page;
  return {
    ...page,
    changes: shiftExpiries(changes, expiryMs),
    ...(archive && { archive: shiftArchive(archive, aheadMs, expiryMs) }),
    ...(time && { time: shift(time, aheadMs) }),
  };
}

/** Returns whether the expiry times of a cluster are in the log time of its primary, and therefore stay. */
function keepsExpiries(role: RoleKind): boolean {
  return role === 'standby' || role === 'promoting';
}

/** Converts the changes of one log like `toWallTimes`, for a reply that has those of several. */
export function toWallExpiries(changes: Change[], aheadMs: number, role: RoleKind): Change[] {
  return aheadMs === 0 || keepsExpiries(role) ? changes : shiftExpiries(changes, aheadMs);
}

/**
 * Returns a reply in which all expiry times and archived timestamps are `aheadMs` earlier. The expiry times of a standby stay,
 * because they are in its primary's log time.
 */
export function toWallTimes(result: Result, aheadMs: number, role: RoleKind): Result {
  const { value, values, rows, changes } = result;
  const isStandby = keepsExpiries(role);
  if (changes) return { ...result, changes: shiftChanges(changes, aheadMs, isStandby ? 0 : aheadMs) };
  if (isStandby) return result;
  if (value) return { ...result, value: shiftExpiries([value], aheadMs)[0]! };
  if (values) return { ...result, values: { ...values, values: shiftExpiries(values.values, aheadMs) } };
  return rows ? { ...result, rows: shiftRows(rows, aheadMs) } : result;
}
