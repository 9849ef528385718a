/**
 * What stands between the members of a cluster and their clients: splits, pauses and delays, for whole messages. Like TCP, it loses
 * nothing: what cannot pass waits.
 * INVARIANT: what one party sends to another keeps its order.
 */

export const ROUTER = 'router';
/** All clients are one party. */
export const CLIENT = 'client';

interface Route {
  readonly from: string;
  readonly to: string;
  readonly waiting: { readonly sentAt: number; readonly deliver: () => void }[];
  timer?: NodeJS.Timeout;
}

export class Network {
  /** Those on which something waits. */
  readonly #routes = new Map<string, Route>();
  readonly #paused = new Set<string>();
  readonly #delays = new Map<string, number>();
  #groups: ReadonlyMap<string, number> = new Map();

  isPaused(party: string): boolean {
    return this.#paused.has(party);
  }

  canReach(one: string, other: string): boolean {
    const [a, b] = [this.#groups.get(one), this.#groups.get(other)];
    return !this.isPaused(one) && !this.isPaused(other) && (a === undefined || b === undefined || a === b);
  }

  /** Delivers within the call while nothing is in the way. */
  send(from: string, to: string, deliver: () => void): void {
    const name = `${from} ${to}`;
    const existing = this.#routes.get(name);
    if (existing === undefined && this.canReach(from, to) && this.#delayMs(from, to) === 0) return deliver();
    const route = existing ?? { from, to, waiting: [] };
    route.waiting.push({ sentAt: performance.now(), deliver });
    if (existing !== undefined) return;
    this.#routes.set(name, route);
    this.#pump(name, route);
  }

  setPaused(party: string, isPaused: boolean): void {
    if (isPaused) this.#paused.add(party);
    else this.#paused.delete(party);
    this.#pumpAll();
  }

  /** `groups`: the number of each party's. */
  split(groups: ReadonlyMap<string, number>): void {
    this.#groups = groups;
    this.#pumpAll();
  }

  slow(party: string, ms: number): void {
    this.#delays.set(party, ms);
    this.#pumpAll();
  }

  /** Pauses go on. */
  heal(): void {
    this.#delays.clear();
    this.split(new Map());
  }

  #delayMs(from: string, to: string): number {
    return (this.#delays.get(from) ?? 0) + (this.#delays.get(to) ?? 0);
  }

  #pumpAll(): void {
    for (const [name, route] of this.#routes) this.#pump(name, route);
  }

  #pump(name: string, route: Route): void {
    const { from, to, waiting } = route;
    clearTimeout(route.timer);
    if (!this.canReach(from, to)) return;
    while (waiting.length > 0) {
      const leftMs = waiting[0]!.sentAt + this.#delayMs(from, to) - performance.now();
      if (leftMs > 0) {
        route.timer = setTimeout(() => this.#pump(name, route), Math.ceil(leftMs));
        return;
      }
      waiting.shift()!.deliver();
    }
    this.#routes.delete(name);
  }
}
