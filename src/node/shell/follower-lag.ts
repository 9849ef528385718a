/**
 * Measures how far the followers of a node's partitions are behind, without any cost per write. While a
 * follower lacks committed entries, each sample notes the commit index and the time. The age of the oldest such
 * mark that the follower has not reached is its lag, with a precision of one sampling interval.
 */
import type { PartitionLag } from '../../admin/samples/index.ts';
import type { FollowerLag } from '../../wire/protocol/index.ts';

/** The part of the leader's `Progress` for one follower that lag is measured from. */
export interface FollowerProgress {
  readonly replica: { readonly node: string };
  readonly isVoter: boolean;
  readonly match: number;
  readonly resumeIndex: number;
  readonly lastSeenAt: number;
}

/** A partition that the node leads. */
export interface LedPartition {
  readonly partition: number;
  readonly commitIndex: number;
  readonly followers: Iterable<FollowerProgress>;
}

/** At this number of marks for one follower, every second one is dropped, which overstates a later lag. */
const MARKS_MAX = 64;

/** Tracks the lag of the voters in the partitions that one node leads. Learners are expected to be behind. */
export class FollowerLagMeter {
  /** The voters that lacked committed entries at the latest sample. */
  partitionLags: PartitionLag[] = [];
  readonly #marks = new WeakMap<FollowerProgress, readonly { index: number; at: number }[]>();

  /** Samples all followers at `now`, in monotonic ms. Returns the lag of each follower node in its worst partition. */
  sample(now: number, partitions: Iterable<LedPartition>): FollowerLag[] {
    const byNode = new Map<string, FollowerLag>();
    this.partitionLags = [];
    for (const { partition, commitIndex, followers } of partitions) {
      for (const follower of followers) {
        if (!follower.isVoter) continue;
        const { node } = follower.replica;
        // `match` is 0 until the follower answers this leader. Its log then ends before `resumeIndex` at best.
        const reached = follower.match || follower.resumeIndex - 1;
        const worst = byNode.get(node) ?? { node, entries: 0, lagMs: 0, silentMs: Number.POSITIVE_INFINITY };
        const entries = commitIndex - reached;
        const ms = Math.round(this.#lagMs(now, follower, reached, commitIndex));
        if (entries > 0) this.partitionLags.push({ partition, node, entries, ms });
        worst.entries = Math.max(worst.entries, entries);
        worst.lagMs = Math.max(worst.lagMs, ms);
        worst.silentMs = Math.min(worst.silentMs, Math.max(0, Math.round(now - follower.lastSeenAt)));
        byNode.set(node, worst);
      }
    }
    return [...byNode.values()];
  }

  #lagMs(now: number, follower: FollowerProgress, reached: number, commitIndex: number): number {
    if (reached >= commitIndex) {
      this.#marks.delete(follower);
      return 0;
    }
    let marks = this.#marks.get(follower)?.filter(({ index }) => index > reached) ?? [];
    if (marks.length >= MARKS_MAX) {
      // Each remaining mark takes over the entries of the dropped one that follows it.
      marks = marks.flatMap(({ index, at }, position, all) =>
        position % 2 === 0 ? [{ index: all[position + 1]?.index ?? index, at }] : [],
      );
    }
    if (marks.at(-1)?.index !== commitIndex) marks.push({ index: commitIndex, at: now });
    this.#marks.set(follower, marks);
    return now - marks[0]!.at;
  }
}
