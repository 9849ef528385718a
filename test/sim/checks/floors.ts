/**
 * Tracks the highest log positions that clients have seen. An operation that starts later must not see less.
 * Positions are indexes in the log of a key's partition. A read of a whole partition, which is a page of a
 * scan or the answer of a watch, counts for all of its keys.
 */
import { partitionOf } from '../../../src/common/hash.ts';
import type { World } from '../world.ts';

/** The time at which a position rose, and its new value. */
interface FloorChange {
  readonly at: number;
  readonly position: number;
}

/** The positions of finished operations. */
export class Floors {
  private readonly world: World;
  private readonly partitions: number;
  /** Per key: the highest position of a finished operation. */
  private readonly keyFloors = new Map<string, number>();
  /** ... and when it rose. */
  private readonly changes = new Map<string, FloorChange[]>();
  /** Per partition: that of reads of all of it. */
  private readonly partitionFloors: number[];

  constructor(world: World, partitions: number) {
    this.world = world;
    this.partitions = partitions;
    this.partitionFloors = new Array<number>(partitions).fill(0);
  }

  /** The highest position of a finished operation on that key alone. */
  keyFloor(key: string): number {
    return this.keyFloors.get(key) ?? 0;
  }

  /** The position that an operation on a key must reach if it starts now. */
  floorOf(key: string, partition: number): number {
    return Math.max(this.keyFloor(key), this.partitionFloors[partition]!);
  }

  /** The position that a read of a whole partition must reach if it starts now. */
  partitionFloor(partition: number): number {
    let floor = this.partitionFloors[partition]!;
    for (const [key, position] of this.keyFloors) {
      if (position > floor && partitionOf(Buffer.from(key), this.partitions) === partition) floor = position;
    }
    return floor;
  }

  /** The highest position of a key that had been seen before a moment. */
  floorBefore(key: string, timeMs: number): number {
    return this.changes.get(key)?.findLast(({ at }) => at < timeMs)?.position ?? 0;
  }

  /** An operation on a key has ended at that position. */
  raise(key: string, position: number): void {
    if (position <= this.keyFloor(key)) return;
    this.keyFloors.set(key, position);
    const changes = this.changes.get(key) ?? [];
    this.changes.set(key, changes);
    changes.push({ at: this.world.now, position });
  }

  /** Forgets all positions, because a recovery may have discarded entries that clients have seen. */
  clear(): void {
    this.keyFloors.clear();
    this.changes.clear();
    this.partitionFloors.fill(0);
  }

  /** A read of a whole partition has ended at that position. */
  raisePartition(partition: number, position: number): void {
    this.partitionFloors[partition] = Math.max(this.partitionFloors[partition]!, position);
  }
}
