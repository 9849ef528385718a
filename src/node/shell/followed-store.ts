/**
 * Decides which router a node accepts commands from when it is connected to several: the one whose topology
 * store it follows. Without this rule, two routers with separate stores would each treat the other's epochs
 * as proof that its own store is outdated, and would depose each other's leaders forever. This file does no
 * I/O. Times are monotonic milliseconds.
 * INVARIANT: while a stream to the followed store's router is up, and for FOLLOW_MS afterwards, commands from
 * other stores are refused.
 */
import { FOLLOW_MS } from '../../common/limits.ts';

/** Identifies a controller by its topology store and its term. */
interface ControllerIdentity {
  readonly storeId: string;
  readonly term?: number;
}

/**
 * Checks whether `connected` includes a controller of the same topology store with a higher term. The terms
 * of disconnected controllers are ignored, because terms restart from a lower value after etcd is restored
 * from a backup.
 */
export function isSuperseded(
  { storeId, term = 0 }: ControllerIdentity,
  connected: readonly ControllerIdentity[],
): boolean {
  return connected.some((other) => other.storeId === storeId && (other.term ?? 0) > term);
}

/** Tracks which topology store a node currently follows. */
export class FollowedStore {
  #storeId = '';
  #streams = 0;
  #leftAt = Number.NEGATIVE_INFINITY;

  /** Returns the id of the topology store that the node follows, or an empty string if there is none. */
  current(now: number): string {
    return this.#streams > 0 || now - this.#leftAt < FOLLOW_MS ? this.#storeId : '';
  }

  /** Checks whether the node may accept commands from a router that uses this topology store. */
  allows(storeId: string, now: number): boolean {
    const current = this.current(now);
    return current === '' || current === storeId;
  }

  /**
   * Records that a router stream has delivered its first topology from this store. The node now follows that
   * store.
   */
  joined(storeId: string): void {
    if (this.#storeId !== storeId) this.#streams = 0;
    this.#storeId = storeId;
    this.#streams += 1;
  }

  /** Records the end of a stream for which `joined` was called. */
  left(storeId: string, now: number): void {
    if (this.#storeId !== storeId || this.#streams === 0) return;
    this.#streams -= 1;
    this.#leftAt = now;
  }
}
