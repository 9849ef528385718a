/**
 * When a router has last heard of each node, as the controller or while it stands by. Pure; times are monotonic ms. By this it is
 * chosen among the routers, and after a takeover it need not wait for nodes that it knows to be silent.
 */
import { FIRST_CONTACT_MS } from '../../common/limits.ts';

/** A node counts as heard for so long. */
const REACHABLE_MS = 1_500;
/** After a takeover, nodes are given at least so long to come again; one that was heard of just before, the longer time. */
const REATTACH_MS = { min: 500, max: 1_500 };
/** What is remembered of nodes that have gone is forgotten when there are more than these. */
const NODES_MAX = 4_096;

/** What one router has heard since its start. */
export class NodeLiveness {
  readonly #startedAt: number;
  readonly #lastSeenAt = new Map<string, number>();

  constructor(startedAt: number) {
    this.#startedAt = startedAt;
  }

  /** A node has said something. */
  markSeen(node: string, now: number): void {
    if (this.#lastSeenAt.size >= NODES_MAX && !this.#lastSeenAt.has(node)) this.#lastSeenAt.clear();
    this.#lastSeenAt.set(node, now);
  }

  /** Returns how many nodes count as heard. */
  countReachable(now: number): number {
    return [...this.#lastSeenAt.values()].filter((at) => at >= now - REACHABLE_MS).length;
  }

  /** Returns how long each node counts as waited for by a controller that begins now; undefined: who hears nobody may have been deaf. */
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
