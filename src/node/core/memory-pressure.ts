/** What the replicas of a node hold in memory that is not applied yet or has to be remembered, and which bounds that has reached. */

import { SESSION_BYTES_MAX } from '../../common/limits.ts';
import type { Replica } from './replication/index.ts';

/** Entries of led partitions that are not applied yet, bytes: what a quorum of slow followers can make a node hold. */
const LEADER_UNAPPLIED_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Committed entries that are not applied yet, bytes. Uncommitted ones do not count: only taking more lets them commit,
 * so a bound on them could stop a cluster for good (each node full of what the others wait for). Their leaders bound
 * them.
 */
const COMMITTED_UNAPPLIED_BYTES_MAX = 96 * 1024 * 1024;

/** Which bounds are reached. */
export class MemoryPressure {
  /** By what is led here. */
  overloaded = false;
  /** By the deduplication tables. */
  dedupFull = false;
  /** By what is committed and waits to be applied. */
  applyBehind = false;
  /** The deduplication tables as they were last seen, by partition, and their sum. */
  readonly #dedupBytesByPartition = new Map<number, number>();
  #dedupBytes = 0;

  /** Weighs all replicas of the node, or only those that are not at rest: the others have nothing to apply, and do not change. */
  update(drivers: Iterable<{ readonly replica: Replica }>, isFullScan: boolean): void {
    let leaderBytes = 0;
    let committedBytes = 0;
    if (isFullScan) {
      this.#dedupBytesByPartition.clear();
      this.#dedupBytes = 0;
    }
    for (const { replica } of drivers) {
      const { log, machine, leading, usable, partition } = replica;
      this.#dedupBytes += machine.dedup.memoryBytes - (this.#dedupBytesByPartition.get(partition) ?? 0);
      this.#dedupBytesByPartition.set(partition, machine.dedup.memoryBytes);
      if (!usable || machine.appliedIndex >= log.lastIndex) continue;
      committedBytes += log.memoryBytesBetween(machine.appliedIndex, log.commitIndex);
      if (leading !== null) leaderBytes += log.memoryBytesBetween(machine.appliedIndex, log.lastIndex);
    }
    this.overloaded = leaderBytes > LEADER_UNAPPLIED_BYTES_MAX;
    this.dedupFull = this.#dedupBytes > SESSION_BYTES_MAX;
    this.applyBehind = committedBytes > COMMITTED_UNAPPLIED_BYTES_MAX;
  }
}
