/** Gives the nodes of an `InProcessCluster` wall clocks that a test can set. */
import type { InProcessCluster } from './in-process-cluster.ts';

/** The wall clocks of nodes, by id. */
export class ShiftedClocks {
  readonly #aheadMs = new Map<string, number>();

  /** Starts nodes on these clocks. They are told of one router. */
  async startNodes(cluster: InProcessCluster, ids: readonly string[], router = 'r1'): Promise<void> {
    for (const id of ids)
      await cluster.startNodes([router], [id], {
        hooks: {
          memory: undefined,
          wallClock: () => Date.now() + (this.#aheadMs.get(id) ?? 0),
          seed: () => Math.floor(Math.random() * 2 ** 32),
          isPaused: () => false,
          fakeFreeBytes: () => null,
          intercept: (services) => services,
          onOpen: () => {},
        },
      });
  }

  /** Sets how far the clocks of these nodes are ahead of the true time. */
  set(ids: readonly string[], aheadMs: number): void {
    for (const id of ids) this.#aheadMs.set(id, aheadMs);
  }
}
