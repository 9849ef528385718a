/**
 * Records when a router last received a message from each node, whether or not the router is the controller.
 * The controller election uses these times to prefer routers that reach many nodes, and a new controller need
 * not wait for nodes already known to be silent. It does no I/O, and times are ms on the monotonic clock.
 */
import { FIRST_CONTACT_MS } from '../controller/index.ts';

/** A node counts as reachable for this many ms after its last message. */
const REACHABLE_MS = 1_500;
/**
 * The time in ms that nodes get to reconnect to a router that has just become the controller, before they are
 * declared dead: at least `min`, and up to `max` for a node that was seen just before.
 */
const REATTACH_MS = { min: 500, max: 1_500 };
/**
 * The maximum number of nodes tracked. When it is exceeded, the table is cleared to drop nodes that have
 * left.
 */
const NODES_MAX = 4_096;

/** Tracks the last message time of each node since this router started. */
export class NodeLiveness {
  readonly #startedAt: number;
  readonly #lastSeenAt = new Map<string, number>();

  constructor(startedAt: number) {
    this.#startedAt = startedAt;
  }

  /** Records that a message from the node was received at `now`. */
  markSeen(node: string, now: number): void {
    if (this.#lastSeenAt.size >= NODES_MAX && !this.#lastSeenAt.has(node)) this.#lastSeenAt.clear();
    this.#lastSeenAt.set(node, now);
  }

  /** Returns the number of nodes seen within the last REACHABLE_MS. */
  countReachable(now: number): number {
    return [...this.#lastSeenAt.values()].filter((at) => at >= now - REACHABLE_MS).length;
  }

  /**
   * A new controller declares a node dead if it does not connect within FIRST_CONTACT_MS. For a controller
   * that starts now, this returns a function that gives how much of that timeout counts as already elapsed
   * for each node. Returns undefined if no node is reachable, because this router itself may have been
   * isolated.
   */
  waitedMsByNode(now: number): ((node: string) => number) | undefined {
    if (this.countReachable(now) === 0) return undefined;
    return (node) => {
      const lastSeenAt = this.#lastSeenAt.get(node);
      const deadAt =
        lastSeenAt === undefined ? this.#startedAt + FIRST_CONTACT_MS : lastSeenAt + REATTACH_MS.max;
      return FIRST_CONTACT_MS - Math.max(REATTACH_MS.min, deadAt - now);
    };
  }
}
