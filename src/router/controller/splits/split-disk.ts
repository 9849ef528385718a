/**
 * Estimates the disk space that splits need. A child begins as a full copy of its parent, and both then delete half of
 * their keys. A node therefore needs room for what it gains in the end, for the copies that are not purged yet, for the
 * garbage that purges leave, and for the copies that pass through its WAL.
 */
import type { SplitDiskNeed } from '../../../admin/model/index.ts';
import {
  DISK_RESERVE_BYTES,
  PURGE_GARBAGE_SHARE,
  TRANSFER_RESERVE_FACTOR,
  WAL_RETENTION_BYTES,
} from '../../../common/limits.ts';

/** One future split: the parent's size at that time, and the nodes of both sides. */
export interface PlannedSplit {
  readonly bytes: number;
  readonly parentNodes: readonly string[];
  readonly childNodes: readonly string[];
}

/** The file system of a node's data directory. */
export interface NodeDisk {
  readonly host: string;
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** Nodes measure their disks at different moments, so their figures for one disk may differ by this much. */
const SAME_DISK_BYTES = 128 * 1024 * 1024;

/** A short log is copied instead of a snapshot. The receiver's WAL then grows to its retention, and further until a checkpoint. */
const WAL_GROWTH_BYTES_MAX = 2 * WAL_RETENTION_BYTES;

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

function isSameDisk(a: NodeDisk | null, b: NodeDisk | null): boolean {
  if (a === null || b === null || a.host !== b.host) return false;
  return a.totalBytes === b.totalBytes && Math.abs(a.freeBytes - b.freeBytes) <= SAME_DISK_BYTES;
}

function growthOf(
  node: string,
  splits: readonly PlannedSplit[],
  movesPerNode: number,
  heldBytes: number,
): { copyBytes: number; peakBytes: number } {
  const copies: number[] = [];
  let [gain, highestGain] = [0, 0];
  for (const { bytes, parentNodes, childNodes } of splits) {
    if (parentNodes.includes(node)) gain -= bytes / 2;
    if (!childNodes.includes(node)) continue;
    copies.push(bytes);
    gain += bytes / 2;
    highestGain = Math.max(highestGain, gain);
  }
  copies.sort((a, b) => b - a);
  const copyBytes = sum(copies);
  const garbage = PURGE_GARBAGE_SHARE * (heldBytes + highestGain);
  const storeGrowth = Math.min(copyBytes, highestGain + sum(copies.slice(0, movesPerNode)) + garbage);
  // A purge rewrites the half that stays before it frees the whole.
  const peakBytes = storeGrowth + copies[0]! / 2 + Math.min(copyBytes, WAL_GROWTH_BYTES_MAX);
  return { copyBytes: Math.round(copyBytes), peakBytes: Math.round(peakBytes) };
}

/**
 * Returns the needs of the nodes that receive copies, sorted by id. `diskOf` returns null for an unknown disk, and
 * `heldBytesOf` the size of a node's present replicas.
 */
export function estimateDiskNeeds(
  splits: readonly PlannedSplit[],
  movesPerNode: number,
  diskOf: (node: string) => NodeDisk | null,
  heldBytesOf: (node: string) => number,
): SplitDiskNeed[] {
  const nodes = [...new Set(splits.flatMap(({ childNodes }) => childNodes))]
    .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .map((node) => ({
      node,
      disk: diskOf(node),
      ...growthOf(node, splits, movesPerNode, heldBytesOf(node)),
    }));
  return nodes.map(({ node, disk, copyBytes }) => {
    const sharing = nodes.filter((other) => other.node === node || isSameDisk(disk, other.disk));
    const neededBytes =
      sum(sharing.map(({ peakBytes }) => peakBytes)) + TRANSFER_RESERVE_FACTOR * DISK_RESERVE_BYTES;
    return { node, copyBytes, neededBytes, freeBytes: disk?.freeBytes ?? null };
  });
}
