/**
 * When the WAL has grown enough, or somewhat and writes pause: write every deduplication table with its applied state, make the store durable, then
 * let the WAL drop what neither recovery nor a follower that comes back needs.
 * The tables are handed over a few per tick: encoding all of them at once would hold up heartbeats.
 * INVARIANT: the WAL keeps every entry above a partition's stored deduplication table, as of the last finished sync.
 */

import type { Host } from '../host/index.ts';
import type { Machine } from '../state/index.ts';
import type { Replica } from './replica.ts';

interface CheckpointHost extends Pick<Host, 'now' | 'options' | 'store'> {
  dropWalBelow(floors: Map<number, number>): void;
}

/** Remembered requests whose tables are encoded in one tick, about: 10 to 20 ms of work. */
const REQUESTS_PER_TICK = 20_000;

/** Of the growth between two checkpoints: what is worth one at a stop or in a pause, and what is a pause, in so many ms. */
const EARLY_PART = 1 / 16;
const PAUSE_PART = 1 / 1_024;
const PAUSE_MS = 900;

interface Handed {
  readonly machine: Machine;
  readonly index: number;
}

/** Decides when to checkpoint; one at a time. */
export class Checkpoints {
  readonly #host: CheckpointHost;
  readonly #replicas: ReadonlyMap<number, Replica>;
  #bytes = 0;
  #bytesAtLast: number | null = null;
  /** The first entry that the WAL still has of a partition. */
  #firstIndex: (partition: number) => number = () => 0;
  /** The WAL's size at the last look for a pause. */
  #look = { at: 0, bytes: 0 };
  #running = false;
  /** Tables that the store has been given and may not have finished: a sync covers only what has. */
  #handed: Map<number, Handed> | null = null;
  /** Partitions whose turn is still to come. */
  #toHand: number[] = [];
  /** The last one has come before the end of a replay, which fills the store though the WAL does not grow. */
  #hasMissedReplay = false;

  constructor(host: CheckpointHost, replicas: ReadonlyMap<number, Replica>) {
    this.#replicas = replicas;
    this.#host = host;
  }

  /** Takes note of the WAL's size. Growth counts from what the last checkpoint has left, or the WAL would never shrink. */
  walSize(bytes: number, firstIndex: (partition: number) => number): void {
    this.#bytes = bytes;
    this.#firstIndex = firstIndex;
    this.#bytesAtLast = Math.min(this.#bytesAtLast ?? 0, bytes);
    const { now, options } = this.#host;
    if (now - this.#look.at < PAUSE_MS) return;
    if (Math.abs(bytes - this.#look.bytes) <= options.checkpointBytes * PAUSE_PART) this.beginEarly();
    this.#look = { at: now, bytes };
  }

  /** There is more to drop than the last checkpoint has left. */
  hasten(): void {
    if (this.#bytesAtLast !== null) this.#bytesAtLast = 0;
  }

  /**
   * Writes have paused or ended: a checkpoint saves the next start from replaying what the WAL has grown by, if that is much, and what this
   * start has replayed.
   */
  beginEarly(): void {
    if (this.isUnderWay) return;
    const grown = this.#bytes - (this.#bytesAtLast ?? 0);
    const hasReplayed = this.#hasMissedReplay && ![...this.#replicas.values()].some((one) => one.isReplaying);
    if (hasReplayed || grown >= this.#host.options.checkpointBytes * EARLY_PART) this.#begin();
  }

  #begin(): Map<number, Handed> {
    this.#toHand = [...this.#replicas.keys()];
    this.#hasMissedReplay = false;
    this.#handed = new Map();
    return this.#handed;
  }

  get isUnderWay(): boolean {
    return this.#running || this.#handed !== null;
  }

  tick(): void {
    if (this.#running || this.#bytesAtLast === null) return;
    if (this.#handed === null && this.#bytes - this.#bytesAtLast < this.#host.options.checkpointBytes) return;
    const handed = this.#handed ?? this.#begin();
    if (this.#toHand.length > 0) return this.#handOver(handed);
    for (const [partition, { machine, index }] of handed) {
      if (this.#isCurrent(partition, machine) && machine.checkpointIndex < index) return;
    }
    this.#handed = null;
    this.#running = true;
    this.#host.store({
      kind: 'sync',
      done: (error) => {
        if (error !== null) throw error;
        this.#finish(handed);
      },
    });
  }

  #handOver(handed: Map<number, Handed>): void {
    for (let requests = 0; requests < REQUESTS_PER_TICK; ) {
      const partition = this.#toHand.pop();
      if (partition === undefined) return;
      const replica = this.#replicas.get(partition);
      if (replica === undefined || !replica.usable) continue;
      const { machine } = replica;
      this.#hasMissedReplay ||= replica.isReplaying;
      machine.checkpoint(this.#firstIndex(partition));
      handed.set(partition, { machine, index: machine.decidedIndex });
      requests += machine.dedup.requests + machine.dedup.size;
    }
  }

  #isCurrent(partition: number, machine: Machine): boolean {
    const replica = this.#replicas.get(partition);
    return replica?.usable === true && replica.machine === machine;
  }

  #finish(handed: ReadonlyMap<number, Handed>): void {
    this.#running = false;
    this.#bytesAtLast = this.#bytes;
    const floors = new Map<number, number>();
    for (const [partition, { usable }] of this.#replicas) {
      // A damaged one never uses its log again; kept for it, the WAL could only grow until it is replaced.
      if (!usable) continue;
      const table = handed.get(partition);
      // A replica made or switched since has its own base; what it lacks here is kept.
      const covered = table !== undefined && this.#isCurrent(partition, table.machine);
      floors.set(partition, covered ? table.index + 1 : 0);
    }
    this.#host.dropWalBelow(floors);
  }
}
