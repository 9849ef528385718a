/**
 * Maps keys to partitions in a cluster whose partitions may have been split (docs/internals/splits.md). A partition owns
 * the keys with `hash % modulus == partition`. A split doubles its modulus, and gives half of its keys to the child
 * `partition + modulus`. This is linear hashing, and a wire contract like hash.ts.
 * INVARIANT: partitions split in the order of their children's numbers, so the count determines every modulus.
 */

import { PARTITIONS_MAX } from '../limits.ts';
import { partitionBetween } from './hash.ts';

/** The two numbers from which every key's partition follows. */
export interface PartitionMap {
  /** The number of partitions with which the cluster was created. */
  readonly basePartitions: number;
  /** The current number of partitions. It only rises. */
  readonly partitions: number;
}

/** A partition between two of its splits: the keys with `hash % modulus == partition`. */
export interface Slice {
  readonly partition: number;
  readonly modulus: number;
}

/** Returns the map of a message or record, in which an absent or zero `basePartitions` means that nothing was split. */
export function partitionMapOf(source: {
  readonly partitions: number;
  readonly basePartitions?: number | undefined;
}): PartitionMap {
  return { basePartitions: source.basePartitions || source.partitions, partitions: source.partitions };
}

/** Returns the largest `basePartitions * 2^k` that is at most `count`, and at least `basePartitions`. */
function lastDoubling(count: number, basePartitions: number): number {
  let level = basePartitions;
  while (level > 0 && level * 2 <= count) level *= 2;
  return level;
}

/** Returns the highest count that splits can reach: that of the last whole doubling within `PARTITIONS_MAX`. */
export function partitionsMaxOf(basePartitions: number): number {
  return lastDoubling(PARTITIONS_MAX, basePartitions);
}

/** Returns whether a partition of a cluster with this base can ever have `modulus`. */
export function isModulus(modulus: number, basePartitions: number): boolean {
  return modulus <= PARTITIONS_MAX && lastDoubling(modulus, basePartitions) === modulus;
}

/** Returns the current modulus of a partition, which must be below `map.partitions`. */
export function modulusOf(partition: number, { basePartitions, partitions }: PartitionMap): number {
  const level = lastDoubling(partitions, basePartitions);
  return partition % level < partitions - level ? 2 * level : level;
}

/** Returns the partition that owns a key, in [0, map.partitions). */
export function ownerOf(key: Uint8Array, map: PartitionMap): number {
  return ownerBetween(key, 0, key.length, map);
}

/** Returns the `ownerOf` of the key in `[start, end)` of `bytes`. */
export function ownerBetween(bytes: Uint8Array, start: number, end: number, map: PartitionMap): number {
  const level = lastDoubling(map.partitions, map.basePartitions);
  const partition = partitionBetween(bytes, start, end, level === map.partitions ? level : 2 * level);
  return partition < map.partitions ? partition : partition - level;
}

/** Returns a partition with its current modulus. */
export function sliceOf(partition: number, map: PartitionMap): Slice {
  return { partition, modulus: modulusOf(partition, map) };
}

/** Returns the partition that owns a key, with its current modulus. */
export function sliceOfKey(key: Uint8Array, map: PartitionMap): Slice {
  return sliceOf(ownerOf(key, map), map);
}

/** Returns all partitions with their current moduli, in ascending order. */
export function slicesOf(map: PartitionMap): Slice[] {
  return Array.from({ length: map.partitions }, (_, partition) => sliceOf(partition, map));
}

/** Returns the parent and the child into which a split divides a slice. */
export function halvesOf({ partition, modulus }: Slice): [parent: Slice, child: Slice] {
  return [
    { partition, modulus: 2 * modulus },
    { partition: partition + modulus, modulus: 2 * modulus },
  ];
}

/** Returns the modulus with which a partition began, or will begin. */
export function firstModulusOf(partition: number, basePartitions: number): number {
  return partition < basePartitions ? basePartitions : 2 * lastDoubling(partition, basePartitions);
}

/** Returns the partition whose split creates `child`, which must be at least `basePartitions`. */
export function parentOf(child: number, basePartitions: number): number {
  return child - lastDoubling(child, basePartitions);
}

/** Returns the lowest count at which a partition has the slice's modulus. A modulus of 0 stands for the base. */
export function impliedCount({ partition, modulus }: Slice, basePartitions: number): number {
  if (modulus <= basePartitions) return basePartitions;
  const half = modulus / 2;
  return (partition % half) + half + 1;
}

/** Returns a number that no other slice has. */
export function numberOfSlice({ partition, modulus }: Slice): number {
  return modulus * PARTITIONS_MAX + partition;
}
