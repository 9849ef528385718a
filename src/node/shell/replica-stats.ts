/**
 * Figures of a node's replicas, for whoever places them and shows how far moves are: how large they are, about; how much of those has
 * come that are being copied; how many requests a second those take that lead. Looked at now and then, one replica after the other.
 */
import { DiskError } from '../../common/disk/disk.ts';
import type { ReplicaFigures } from '../../wire/protocol/index.ts';
import { type LeaderRole, type Replica, storeRange } from '../core/index.ts';
import type { LevelStore } from '../store/index.ts';

interface Sample {
  readonly bytes: number;
  /** Requests per second since the look before. */
  readonly load: number;
  /** What the leadership had taken at the time of the look. */
  readonly leadership: LeaderRole | null;
  readonly requests: number;
  readonly at: number;
}

/** Looks at the replicas of one node. */
export class ReplicaStatsSampler {
  readonly #store: Pick<LevelStore, 'sizeOf'>;
  readonly #replicas: () => Iterable<Replica>;
  readonly #onSize: (replica: Replica, bytes: number) => void;
  readonly #samples = new Map<Replica, Sample>();
  #isSampling = false;
  #hasNewSamples = false;

  /** `sized` is told how large a replica is. */
  constructor(
    store: Pick<LevelStore, 'sizeOf'>,
    replicas: () => Iterable<Replica>,
    onSize: (replica: Replica, bytes: number) => void,
  ) {
    this.#store = store;
    this.#onSize = onSize;
    this.#replicas = replicas;
  }

  /** Looks again, unless the last look is still under way. Resolves when it is over. */
  async sample(): Promise<void> {
    if (this.#isSampling) return;
    this.#isSampling = true;
    try {
      const replicas = [...this.#replicas()];
      for (const known of this.#samples.keys()) if (!replicas.includes(known)) this.#samples.delete(known);
      for (const replica of replicas) {
        const { from, to } = storeRange(replica.partition, replica.machine.generation);
        this.#record(replica, await this.#store.sizeOf(from, to));
      }
      this.#hasNewSamples = true;
    } catch (error) {
      // The store is being closed.
      if (!(error instanceof DiskError)) throw error;
    } finally {
      this.#isSampling = false;
    }
  }

  #record(replica: Replica, bytes: number): void {
    this.#onSize(replica, bytes);
    const at = performance.now();
    const leadership = replica.leading;
    const requests = leadership?.requests ?? 0;
    const previous = this.#samples.get(replica);
    const isSameLeadership = previous !== undefined && previous.leadership === leadership;
    const load = isSameLeadership ? ((requests - previous.requests) * 1_000) / (at - previous.at) : 0;
    this.#samples.set(replica, { bytes, load, leadership, requests, at });
  }

  /** What to tell with the next heartbeat: all after a look, and whatever is being copied; else nothing. */
  takeUpdates(): ReplicaFigures[] {
    const replicas = [...this.#replicas()];
    if (!this.#hasNewSamples && replicas.every(({ copiedBytes }) => copiedBytes === 0)) return [];
    this.#hasNewSamples = false;
    return replicas.map((replica) => ({
      partition: replica.partition,
      bytes: this.#samples.get(replica)?.bytes ?? 0,
      copied: replica.copiedBytes,
      load: Math.round(this.#samples.get(replica)?.load ?? 0),
    }));
  }
}
