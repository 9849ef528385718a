/**
 * Checks invariants 14 to 16, of controllers with a lease. The actions of routers and nodes are compared with
 * the controller's key as etcd holds it at that moment. A router's own beliefs do not count.
 */

import type { ElectionKey, SimEtcd } from '../servers/sim-etcd.ts';
import type { SimProcess } from '../servers/sim-process.ts';
import type { ControllerWelcome } from '../servers/term-filter.ts';
import type { World } from '../world.ts';

export class ElectionChecks {
  private readonly world: World;
  private readonly etcd: SimEtcd;
  /** The last key by which a router has acted while etcd held it. */
  private lastHolder: ElectionKey | null = null;

  constructor(world: World, etcd: SimEtcd) {
    this.world = world;
    this.etcd = etcd;
  }

  /** A write that was made by right of this key has taken effect. */
  onWrite(electionKey: ElectionKey): void {
    this.world.check(
      this.isHeld(electionKey),
      () =>
        `invariant 14: a write of ${describe(electionKey)} takes effect in ${describe(this.etcd.keys.electionKey)}`,
    );
  }

  /**
   * Checks a message or write of a router as the controller. There is one key, so two routers that pass
   * without an excuse never act at once.
   */
  onAction(process: SimProcess, electionKey: ElectionKey): void {
    const { etcd } = this;
    const world: World = this.world;
    if (this.isHeld(electionKey)) {
      if (this.lastHolder !== null && this.lastHolder.router !== electionKey.router) world.count('takeover');
      if (this.lastHolder !== null && this.lastHolder.term > electionKey.term)
        world.count('term lower than the last');
      this.lastHolder = electionKey;
      return;
    }
    // A backup knows nothing of the leases that were granted after it.
    const isRestored = world.now - etcd.restoredAt < etcd.leaseMs;
    world.check(
      isRestored || !process.hasTrueClock(etcd.leaseMs),
      () =>
        `invariant 15: with a true clock, ${describe(electionKey)} acts in ${describe(etcd.keys.electionKey)}`,
    );
    if (this.lastHolder !== null && this.isHeld(this.lastHolder))
      world.count(`two controllers at once, ${isRestored ? 'after a restore' : 'by a slow clock'}`);
  }

  private isHeld({ lease, term }: ElectionKey): boolean {
    const { electionKey } = this.etcd.keys;
    return electionKey?.lease === lease && electionKey.term === term;
  }
}

/** A node obeys a controller, while it still has streams to those that it has `obeyed` before. */
export function checkAcceptedTerm(
  world: World,
  node: string,
  current: ControllerWelcome,
  previous: Iterable<ControllerWelcome>,
): void {
  for (const { storeId, term } of previous)
    world.check(
      storeId !== current.storeId || term <= current.term,
      () => `invariant 16: ${node} obeys term ${current.term} while it follows term ${term}`,
    );
}

function describe(electionKey: ElectionKey | null): string {
  return electionKey === null ? 'no term' : `term ${electionKey.term} of ${electionKey.router}`;
}
