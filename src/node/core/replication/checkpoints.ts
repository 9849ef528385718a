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
const EARLY_FRACTION = 1 / 16;
const PAUSE_FRACTION = 1 / 1_024;
const PAUSE_MS = 900;

interface SubmittedTable {
  readonly machine: Machine;
  readonly index: number;
}

/** Decides when to checkpoint; one at a time. */
export class Checkpoints {
  readonly #host: CheckpointHost;
  readonly #replicas: ReadonlyMap<number, Replica>;
  #walBytes = 0;
  #walBytesAtLast: number | null = null;
  /** The first entry that the WAL still has of a partition. */
  #firstIndex: (partition: number) => number = () => 0;
  /** The WAL's size at the last look for a pause. */
  #lastSample = { at: 0, bytes: 0 };
  #isSyncing = false;
  /** Tables that the store has been given and may not have finished: a sync covers only what has. */
  #submitted: Map<number, SubmittedTable> | null = null;
  /** Partitions whose turn is still to come. */
  #partitionsToSubmit: number[] = [];
  /** The last one has come before the end of a replay, which fills the store though the WAL does not grow. */
  #hasMissedReplay = false;

  constructor(host: CheckpointHost, replicas: ReadonlyMap<number, Replica>) {
    this.#replicas = replicas;
    this.#host = host;
  }

  /** Takes note of the WAL's size. Growth counts from what the last checkpoint has left, or the WAL would never shrink. */
  onWalSize(bytes: number, firstIndex: (partition: number) => number): void {
    this.#walBytes = bytes;
    this.#firstIndex = firstIndex;
    this.#walBytesAtLast = Math.min(this.#walBytesAtLast ?? 0, bytes);
    const { now, options } = this.#host;
    if (now - this.#lastSample.at < PAUSE_MS) return;
    if (Math.abs(bytes - this.#lastSample.bytes) <= options.checkpointBytes * PAUSE_FRACTION)
      this.beginEarly();
    this.#lastSample = { at: now, bytes };
  }

  /** There is more to drop than the last checkpoint has left. */
  requestSoon(): void {
    if (this.#walBytesAtLast !== null) this.#walBytesAtLast = 0;
  }

  /**
   * Writes have paused or ended: a checkpoint saves the next start from replaying what the WAL has grown by, if that is much, and what this
   * start has replayed.
   */
  beginEarly(): void {
    if (this.isInProgress) return;
    const growthBytes = this.#walBytes - (this.#walBytesAtLast ?? 0);
    const hasReplayed =
      this.#hasMissedReplay && ![...this.#replicas.values()].some((replica) => replica.isReplaying);
    if (hasReplayed || growthBytes >= this.#host.options.checkpointBytes * EARLY_FRACTION) this.#begin();
  }

  #begin(): Map<number, SubmittedTable> {
    this.#partitionsToSubmit = [...this.#replicas.keys()];
    this.#hasMissedReplay = false;
    this.#submitted = new Map();
    return this.#submitted;
  }

  get isInProgress(): boolean {
    return this.#isSyncing || this.#submitted !== null;
  }

  tick(): void {
    if (this.#isSyncing || this.#walBytesAtLast === null) return;
    if (
      this.#submitted === null &&
      this.#walBytes - this.#walBytesAtLast < this.#host.options.checkpointBytes
    )
      return;
    const submitted = this.#submitted ?? this.#begin();
    if (this.#partitionsToSubmit.length > 0) return this.#submitTables(submitted);
    for (const [partition, { machine, index }] of submitted) {
      if (this.#isCurrent(partition, machine) && machine.checkpointIndex < index) return;
    }
    this.#submitted = null;
    this.#isSyncing = true;
    this.#host.store({
      kind: 'sync',
      done: (error) => {
        if (error !== null) throw error;
        this.#finish(submitted);
      },
    });
  }

  #submitTables(submitted: Map<number, SubmittedTable>): void {
    for (let requests = 0; requests < REQUESTS_PER_TICK; ) {
      const partition = this.#partitionsToSubmit.pop();
      if (partition === undefined) return;
      const replica = this.#replicas.get(partition);
      if (replica === undefined || !replica.usable) continue;
      const { machine } = replica;
      this.#hasMissedReplay ||= replica.isReplaying;
      machine.checkpoint(this.#firstIndex(partition));
      submitted.set(partition, { machine, index: machine.decidedIndex });
      requests += machine.dedup.requests + machine.dedup.size;
    }
  }

  #isCurrent(partition: number, machine: Machine): boolean {
    const replica = this.#replicas.get(partition);
    return replica?.usable === true && replica.machine === machine;
  }

  #finish(submitted: ReadonlyMap<number, SubmittedTable>): void {
    this.#isSyncing = false;
    this.#walBytesAtLast = this.#walBytes;
    const floors = new Map<number, number>();
    for (const [partition, { usable }] of this.#replicas) {
      // A damaged one never uses its log again; kept for it, the WAL could only grow until it is replaced.
      if (!usable) continue;
      const table = submitted.get(partition);
      // A replica made or switched since has its own base; what it lacks here is kept.
      const covered = table !== undefined && this.#isCurrent(partition, table.machine);
      floors.set(partition, covered ? table.index + 1 : 0);
    }
    this.#host.dropWalBelow(floors);
  }
}
