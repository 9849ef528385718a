/**
 * When a router has last heard of each node, as the controller or while it stands by. Pure; times are monotonic ms. By this it is
 * chosen among the routers, and after a takeover it need not wait for nodes that it knows to be silent.
 */
import { FIRST_CONTACT_MS } from '../../common/limits.ts';

/** A node counts as heard for so long. */
const HEARD_MS = 1_500;
/** After a takeover, nodes are given at least so long to come again; one that was heard of just before, the longer time. */
const RETURN_MS = { least: 500, most: 1_500 };
/** What is remembered of nodes that have gone is forgotten when there are more than these. */
const NODES_MAX = 4_096;

/** What one router has heard since its start. */
export class Hearing {
  readonly #startedAt: number;
  readonly #heardAt = new Map<string, number>();

  constructor(startedAt: number) {
    this.#startedAt = startedAt;
  }

  /** A node has said something. */
  hear(node: string, now: number): void {
    if (this.#heardAt.size >= NODES_MAX && !this.#heardAt.has(node)) this.#heardAt.clear();
    this.#heardAt.set(node, now);
  }

  /** Returns how many nodes count as heard. */
  count(now: number): number {
    return [...this.#heardAt.values()].filter((at) => at >= now - HEARD_MS).length;
  }

  /** Returns how long each node counts as waited for by a controller that begins now; undefined: who hears nobody may have been deaf. */
  waited(now: number): ((node: string) => number) | undefined {
    if (this.count(now) === 0) return undefined;
    return (node) => {
      const heardAt = this.#heardAt.get(node);
      const deadAt = heardAt === undefined ? this.#startedAt + FIRST_CONTACT_MS : heardAt + RETURN_MS.most;
      return FIRST_CONTACT_MS - Math.max(RETURN_MS.least, deadAt - now);
    };
  }
}
