/**
 * How far clients have been shown the logs: an operation that begins later must not be shown less. Positions are indexes of the log of a key's
 * partition. A read of a whole partition, a page of a scan or the answer of a watch, counts for all of its keys.
 */
import { partitionOf } from '../../../src/common/hash.ts';
import type { World } from '../world.ts';

/** When a position rose, and to what. */
interface Raised {
  readonly at: number;
  readonly position: number;
}

/** The positions of finished operations. */
export class Floors {
  private readonly world: World;
  private readonly partitions: number;
  /** Per key: the highest position of a finished operation. */
  private readonly keys = new Map<string, number>();
  /** ... and when it rose. */
  private readonly raised = new Map<string, Raised[]>();
  /** Per partition: that of reads of all of it. */
  private readonly whole: number[];

  constructor(world: World, partitions: number) {
    this.world = world;
    this.partitions = partitions;
    this.whole = new Array<number>(partitions).fill(0);
  }

  /** The highest position of a finished operation on that key alone. */
  shownOf(key: string): number {
    return this.keys.get(key) ?? 0;
  }

  /** What an operation on a key must reach that begins now. */
  of(key: string, partition: number): number {
    return Math.max(this.shownOf(key), this.whole[partition]!);
  }

  /** What a read of a whole partition must reach that begins now. */
  ofWhole(partition: number): number {
    let floor = this.whole[partition]!;
    for (const [key, position] of this.keys) {
      if (position > floor && partitionOf(Buffer.from(key), this.partitions) === partition) floor = position;
    }
    return floor;
  }

  /** What had been shown of a key before a moment. */
  before(key: string, moment: number): number {
    return this.raised.get(key)?.findLast(({ at }) => at < moment)?.position ?? 0;
  }

  /** An operation on a key has ended at that position. */
  raise(key: string, position: number): void {
    if (position <= this.shownOf(key)) return;
    this.keys.set(key, position);
    const raised = this.raised.get(key) ?? [];
    this.raised.set(key, raised);
    raised.push({ at: this.world.now, position });
  }

  /** A read of a whole partition has ended at that position. */
  raiseWhole(partition: number, position: number): void {
    this.whole[partition] = Math.max(this.whole[partition]!, position);
  }
}
