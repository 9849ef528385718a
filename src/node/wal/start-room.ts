/**
 * Frees the disk space that a node needs to start, by shortening the WAL's reserve file. The rest of that file stays
 * for failovers and later starts, and the WAL completes it when the disk has space again.
 */
import type { Disk } from '../../disk/disk.ts';
import { RESERVE_NAME, segmentFileBytes } from './recovery.ts';
import { segmentNumber } from './segment.ts';

/** The room for the small files that a start replaces, and for the WAL records with which new epochs begin. */
const SMALL_FILES_BYTES = 1024 * 1024;

/**
 * Makes the disk have enough free space to start the node whose WAL is in `directory`, plus `otherBytes`, as far as the
 * reserve allows. Returns the sum of the two. It does not need the directory's lock, which itself needs space: the
 * reserve holds no data. Throws DiskError.
 */
export function makeRoomToStart(disk: Disk, directory: string, otherBytes = 0): number {
  const names = disk.listSync(directory);
  if (!names.includes(RESERVE_NAME)) return otherBytes;
  // Recovery copies the last segment.
  const last = names.reduce((highest, name) => Math.max(highest, segmentNumber(name) ?? 0), 0);
  const wantedBytes = otherBytes + SMALL_FILES_BYTES + segmentFileBytes(disk, directory, last);
  const missingBytes = wantedBytes - disk.freeBytesSync();
  if (missingBytes <= 0) return wantedBytes;
  const path = `${directory}/${RESERVE_NAME}`;
  const reserve = disk.openSync(path, false);
  const keptBytes = reserve.sizeSync() - missingBytes;
  try {
    if (keptBytes > 0) reserve.truncateSync(keptBytes);
    else disk.removeSync(path);
  } finally {
    reserve.closeSync();
  }
  return wantedBytes;
}
