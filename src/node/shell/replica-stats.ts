/**
 * Collects statistics about a node's replicas, for replica placement and for showing the progress of moves:
 * each replica's approximate size, the bytes received so far if it is being copied, and its requests per
 * second if it is a leader. The replicas are sampled periodically, one after another.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { DiskError } from '../../disk/disk.ts';
import type { ReplicaFigures } from '../../wire/protocol/index.ts';
import { type LeaderRole, type Replica, storeRange } from '../core/index.ts';
import type { LevelStore } from '../store/index.ts';

/** Sizes mostly come from memory, so the sampling gives the event loop a turn after this many replicas. */
const REPLICAS_PER_TURN = 32;

interface Sample {
  readonly bytes: number;
  /** The requests per second since the previous sample. */
  readonly load: number;
  /**
   * The replica's leader state when the sample was taken, or null if it was not the leader. `requests` is the
   * number of requests that it had counted by then during that leadership.
   */
  readonly leadership: LeaderRole | null;
  readonly requests: number;
  readonly at: number;
}

/** Samples the size and the request rate of each replica on a node. */
export class ReplicaStatsSampler {
  readonly #store: Pick<LevelStore, 'sizeOf'>;
  readonly #replicas: () => Iterable<Replica>;
  readonly #onSize: (replica: Replica, bytes: number) => void;
  readonly #samples = new Map<Replica, Sample>();
  #isSampling = false;
  #hasNewSamples = false;

  /** Creates a sampler. `onSize` is called with each replica's measured size in bytes. */
  constructor(
    store: Pick<LevelStore, 'sizeOf'>,
    replicas: () => Iterable<Replica>,
    onSize: (replica: Replica, bytes: number) => void,
  ) {
    this.#store = store;
    this.#onSize = onSize;
    this.#replicas = replicas;
  }

  /**
   * Samples all replicas, and resolves when that is done. Does nothing if the previous sampling is still in
   * progress.
   */
  async sample(): Promise<void> {
    if (this.#isSampling) return;
    this.#isSampling = true;
    try {
      const replicas = new Set(this.#replicas());
      for (const known of this.#samples.keys()) if (!replicas.has(known)) this.#samples.delete(known);
      let count = 0;
      for (const replica of replicas) {
        if (++count % REPLICAS_PER_TURN === 0) await nextTurn();
        const { from, to } = storeRange(replica.partition, replica.machine.generation);
        this.#record(replica, await this.#store.sizeOf(from, to));
      }
      this.#hasNewSamples = true;
    } catch (error) {
      // A DiskError is expected while the store is closing, so it is ignored.
      if (!(error instanceof DiskError)) throw error;
    } finally {
      this.#isSampling = false;
    }
  }

  #record(replica: Replica, bytes: number): void {
    this.#onSize(replica, bytes);
    const at = performance.now();
    const leadership = replica.leaderRole;
    const requests = leadership?.requests ?? 0;
    const previous = this.#samples.get(replica);
    const isSameLeadership = previous !== undefined && previous.leadership === leadership;
    const load = isSameLeadership ? ((requests - previous.requests) * 1_000) / (at - previous.at) : 0;
    this.#samples.set(replica, { bytes, load, leadership, requests, at });
  }

  /**
   * Returns the replica statistics for the next heartbeat. It returns those of all replicas if there is a new
   * sample or a replica is being copied, and otherwise an empty list.
   */
  takeUpdates(): ReplicaFigures[] {
    const replicas = [...this.#replicas()];
    if (!this.#hasNewSamples && replicas.every(({ transferredBytes: copiedBytes }) => copiedBytes === 0))
      return [];
    this.#hasNewSamples = false;
    return replicas.map((replica) => ({
      partition: replica.partition,
      bytes: this.#samples.get(replica)?.bytes ?? 0,
      copied: replica.transferredBytes,
      load: Math.round(this.#samples.get(replica)?.load ?? 0),
    }));
  }
}
