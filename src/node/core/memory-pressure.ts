/** What the replicas of a node hold in memory that is not applied yet or has to be remembered, and which bounds that has reached. */

import { SESSION_BYTES_MAX } from '../../common/limits.ts';
import type { Replica } from './replication/index.ts';

/** Entries of led partitions that are not applied yet, bytes: what a quorum of slow followers can make a node hold. */
const LED_UNAPPLIED_BYTES_MAX = 32 * 1024 * 1024;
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
  readonly #tables = new Map<number, number>();
  #remembered = 0;

  /** Weighs all replicas of the node, or only those that are not at rest: the others have nothing to apply, and do not change. */
  weigh(drivers: Iterable<{ readonly replica: Replica }>, areAll: boolean): void {
    let led = 0;
    let committed = 0;
    if (areAll) {
      this.#tables.clear();
      this.#remembered = 0;
    }
    for (const { replica } of drivers) {
      const { log, machine, leading, usable, partition } = replica;
      this.#remembered += machine.dedup.weight - (this.#tables.get(partition) ?? 0);
      this.#tables.set(partition, machine.dedup.weight);
      if (!usable || machine.appliedIndex >= log.lastIndex) continue;
      committed += log.weightBetween(machine.appliedIndex, log.commitIndex);
      if (leading !== null) led += log.weightBetween(machine.appliedIndex, log.lastIndex);
    }
    this.overloaded = led > LED_UNAPPLIED_BYTES_MAX;
    this.dedupFull = this.#remembered > SESSION_BYTES_MAX;
    this.applyBehind = committed > COMMITTED_UNAPPLIED_BYTES_MAX;
  }
}
