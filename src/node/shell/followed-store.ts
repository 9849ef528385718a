/**
 * Decides which router a node accepts commands from when it is connected to several. The node follows one
 * topology store at a time, and obeys only routers that use that store. Without this rule, two routers with
 * separate stores would each treat the other's epochs as proof that its own store is outdated, and would
 * depose each other's leaders forever. This file does no I/O. Times are monotonic milliseconds.
 * INVARIANT: while a stream to a router of the followed store is up, and for TOPOLOGY_STORE_SWITCH_DELAY_MS
 * afterwards, commands from routers of other stores are refused.
 */
import { TOPOLOGY_STORE_SWITCH_DELAY_MS } from '../../common/limits.ts';

/**
 * Identifies a controller by its topology store and by its term, the number of its period as the elected
 * controller.
 */
interface ControllerIdentity {
  readonly storeId: string;
  readonly term?: number;
}

/**
 * Checks whether `connected` includes a controller of the same topology store with a higher term. The terms
 * of disconnected controllers are ignored, because terms restart from a lower value after etcd is restored
 * from a backup.
 */
function isSuperseded(
  { storeId, term = 0 }: ControllerIdentity,
  connected: readonly ControllerIdentity[],
): boolean {
  return connected.some((other) => other.storeId === storeId && (other.term ?? 0) > term);
}

/** Tracks the one topology store whose routers a node currently accepts commands from. */
export class FollowedStore {
  #storeId = '';
  #streams = 0;
  #lastStreamEndedAt = Number.NEGATIVE_INFINITY;
  /** The welcomes of the open streams that have delivered a topology. */
  readonly #following = new Set<ControllerIdentity>();

  /**
   * Decides whether the node obeys a message on the stream that began with `welcome`. `connected` has the welcomes of all
   * open streams. Unless the message is accepted, the caller must close the stream.
   */
  admit(
    welcome: ControllerIdentity,
    connected: readonly ControllerIdentity[],
    hasTopology: boolean,
    now: number,
  ): 'accepted' | 'otherStore' | 'superseded' {
    if (!this.allows(welcome.storeId, now)) return 'otherStore';
    if (isSuperseded(welcome, connected)) return 'superseded';
    if (hasTopology && !this.#following.has(welcome)) {
      this.#following.add(welcome);
      this.onStreamStarted(welcome.storeId);
    }
    return 'accepted';
  }

  /** Records the end of the stream that began with `welcome`. Further calls have no effect. */
  release(welcome: ControllerIdentity, now: number): void {
    if (this.#following.delete(welcome)) this.onStreamEnded(welcome.storeId, now);
  }

  /**
   * Returns the id of the topology store whose routers the node accepts commands from, or an empty string if
   * the node is not bound to any store.
   */
  current(now: number): string {
    return this.#streams > 0 || now - this.#lastStreamEndedAt < TOPOLOGY_STORE_SWITCH_DELAY_MS
      ? this.#storeId
      : '';
  }

  /** Checks whether the node may accept commands from a router that uses this topology store. */
  allows(storeId: string, now: number): boolean {
    const current = this.current(now);
    return current === '' || current === storeId;
  }

  /**
   * Records that a router stream has delivered its first topology. The node now accepts commands only from
   * routers that use the topology store `storeId`.
   */
  onStreamStarted(storeId: string): void {
    if (this.#storeId !== storeId) this.#streams = 0;
    this.#storeId = storeId;
    this.#streams += 1;
  }

  /** Records the end of a router stream that had delivered a topology from the store `storeId`. */
  onStreamEnded(storeId: string, now: number): void {
    if (this.#storeId !== storeId || this.#streams === 0) return;
    this.#streams -= 1;
    this.#lastStreamEndedAt = now;
  }
}
