/**
 * Notices that a node's WAL or one of its partitions has stopped making progress, without any cost per write.
 * Neither shows as replication lag or stops the heartbeats, because the commit index waits for the disks.
 * INVARIANT: durations are lower bounds, so a disk or partition that works is never reported.
 */
import { WRITE_STALL_WARNING_MS } from '../../common/limits.ts';
import type { NodeVitals } from '../../wire/protocol/index.ts';

/** The part of a `Leader` that is watched. Each epoch has its own object. */
export interface WatchedLeader {
  readonly isPaused: boolean;
  readonly replica: {
    readonly partition: number;
    readonly log: { readonly commitIndex: number; readonly lastIndex: number };
  };
}

/** The state of a node's WAL. */
export interface WatchedWal {
  readonly appendedLsn: number;
  readonly durableLsn: number;
  readonly disk: { readonly isFull: boolean };
}

/** A longer gap between samples means that the process was paused, which says nothing about its disk. */
const GAP_MS_MAX = 2_000;

/** Watches the WAL and the led partitions of one node. */
export class ProgressWatch {
  #sampledAt = 0;
  /** A clock that counts at most `GAP_MS_MAX` for each sample. */
  #clock = 0;
  /** The last appended LSN at each sample, while it is not durable. The oldest comes first. */
  #unsynced: { lsn: number; at: number }[] = [];
  /** The leaders with uncommitted entries, and when each was first seen at its commit index. */
  #waiting = new Map<WatchedLeader, { commitIndex: number; at: number }>();

  /** Takes a sample at `now`, in monotonic ms. Waiting for disk space or for a planned change is not a stall. */
  sample(
    now: number,
    wal: WatchedWal,
    leaders: readonly WatchedLeader[],
  ): Pick<NodeVitals, 'unsyncedMs' | 'stuck'> {
    this.#clock += Math.min(now - this.#sampledAt, GAP_MS_MAX);
    this.#sampledAt = now;
    return { unsyncedMs: this.#unsyncedMs(wal), stuck: this.#stuck(wal.disk.isFull ? [] : leaders) };
  }

  #unsyncedMs({ appendedLsn, durableLsn, disk }: WatchedWal): number {
    const marks = disk.isFull ? [] : this.#unsynced.filter(({ lsn }) => lsn > durableLsn);
    const ageMs = Math.round(this.#clock - (marks[0]?.at ?? this.#clock));
    // Once the stall is certain, more marks would only fill memory for as long as the disk hangs.
    if (!disk.isFull && appendedLsn > (marks.at(-1)?.lsn ?? durableLsn) && ageMs <= WRITE_STALL_WARNING_MS)
      marks.push({ lsn: appendedLsn, at: this.#clock });
    this.#unsynced = marks;
    return ageMs;
  }

  #stuck(leaders: readonly WatchedLeader[]): number[] {
    const before = this.#waiting;
    this.#waiting = new Map();
    const stuck: number[] = [];
    for (const leader of leaders) {
      const { commitIndex, lastIndex } = leader.replica.log;
      if (leader.isPaused || commitIndex >= lastIndex) continue;
      const earlier = before.get(leader);
      const at = earlier?.commitIndex === commitIndex ? earlier.at : this.#clock;
      this.#waiting.set(leader, { commitIndex, at });
      if (this.#clock - at >= WRITE_STALL_WARNING_MS) stuck.push(leader.replica.partition);
    }
    return stuck;
  }
}
