/**
 * Measures the memory that a node's replicas use for unapplied log entries and dedup tables, and reports
 * which memory limits are exceeded.
 */

import { SESSION_ARCHIVE_THRESHOLD, SESSION_BYTES_MAX } from '../../common/limits.ts';
import type { Replica } from './replication/index.ts';

/**
 * The maximum size of the unapplied entries of all partitions that this node leads. It bounds the memory that
 * slow followers can make a leader hold by delaying the quorum.
 */
const LEADER_UNAPPLIED_BYTES_MAX = 32 * 1024 * 1024;
/**
 * The maximum size of a node's committed but unapplied entries. Uncommitted entries do not count, because a
 * follower may have to accept more entries before earlier ones can commit. Limiting uncommitted entries on
 * followers could deadlock the cluster, with each node full of entries that wait for the other nodes. Leaders
 * limit them instead (`LEADER_UNAPPLIED_BYTES_MAX`).
 */
const COMMITTED_UNAPPLIED_BYTES_MAX = 96 * 1024 * 1024;

/** The memory that replicas use, in bytes. */
interface Usage {
  dedup: number;
  /** Of unapplied entries: those that are committed, and those of leaders. */
  committed: number;
  led: number;
}

/** Tracks which of the node's memory limits are exceeded. */
export class MemoryPressure {
  /** The last measurement of each partition. `#total` is their sum. */
  readonly #usages = new Map<number, Usage>();
  readonly #total: Usage = { dedup: 0, committed: 0, led: 0 };

  /** True if the unapplied entries of the partitions that this node leads exceed their memory limit. */
  get overloaded(): boolean {
    return this.#total.led > LEADER_UNAPPLIED_BYTES_MAX;
  }

  /** True if the dedup tables of all replicas together exceed their memory limit. */
  get dedupFull(): boolean {
    return this.#total.dedup > SESSION_BYTES_MAX;
  }

  /** An equal share of the dedup memory for each replica, or Infinity while that memory is not scarce. */
  get dedupShareBytes(): number {
    const targetBytes = SESSION_BYTES_MAX * SESSION_ARCHIVE_THRESHOLD;
    return this.#total.dedup > targetBytes ? targetBytes / this.#usages.size : Number.POSITIVE_INFINITY;
  }

  /** True if the committed but unapplied entries of all replicas exceed their memory limit. */
  get applyBehind(): boolean {
    return this.#total.committed > COMMITTED_UNAPPLIED_BYTES_MAX;
  }

  /**
   * Measures a partition's replica, which is undefined once it has been dropped. Call it at each of the replica's ticks. A
   * resting replica has nothing to apply, and its memory use does not change.
   */
  update(partition: number, replica: Replica | undefined): void {
    const usage = this.#usages.get(partition) ?? { dedup: 0, committed: 0, led: 0 };
    this.#addToTotal(usage, -1);
    if (replica === undefined) return void this.#usages.delete(partition);
    const { log, machine, leaderRole, usable } = replica;
    const { appliedIndex } = machine;
    const hasUnapplied = usable && appliedIndex < log.lastIndex;
    usage.dedup = machine.dedup.memoryBytes;
    usage.committed = hasUnapplied ? log.memoryBytesBetween(appliedIndex, log.commitIndex) : 0;
    usage.led = hasUnapplied && leaderRole !== null ? log.memoryBytesBetween(appliedIndex, log.lastIndex) : 0;
    this.#addToTotal(usage, 1);
    this.#usages.set(partition, usage);
  }

  #addToTotal({ dedup, committed, led }: Usage, sign: 1 | -1): void {
    this.#total.dedup += sign * dedup;
    this.#total.committed += sign * committed;
    this.#total.led += sign * led;
  }
}
