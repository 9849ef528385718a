/**
 * Invariants 14 to 16, of controllers with a lease: what routers and nodes do is compared with the controller's key as etcd holds it at
 * that moment. Nothing that a router believes counts.
 */
import type { Authority } from '../servers/obedience.ts';
import type { SeatKey, SimEtcd } from '../servers/sim-etcd.ts';
import type { SimProcess } from '../servers/sim-process.ts';
import type { World } from '../world.ts';

export class SeatChecks {
  private readonly world: World;
  private readonly etcd: SimEtcd;
  /** The last key by which a router has acted while etcd held it. */
  private rightful: SeatKey | null = null;

  constructor(world: World, etcd: SimEtcd) {
    this.world = world;
    this.etcd = etcd;
  }

  /** A write that was made by right of this key has taken effect. */
  wrote(seat: SeatKey): void {
    this.world.check(
      this.isHeld(seat),
      () => `invariant 14: a write of ${describe(seat)} takes effect in ${describe(this.etcd.keys.seat)}`,
    );
  }

  /** A router sends or writes as the controller. There is one key, so those who pass unexcused never act at once. */
  acts(process: SimProcess, seat: SeatKey): void {
    const { etcd } = this;
    const world: World = this.world;
    if (this.isHeld(seat)) {
      if (this.rightful !== null && this.rightful.router !== seat.router) world.count('takeover');
      if (this.rightful !== null && this.rightful.term > seat.term) world.count('term lower than the last');
      this.rightful = seat;
      return;
    }
    // A backup knows nothing of the leases that were granted after it.
    const isRestored = world.now - etcd.restoredAt < etcd.leaseMs;
    world.check(
      isRestored || !process.hasTrueClock(etcd.leaseMs),
      () => `invariant 15: with a true clock, ${describe(seat)} acts in ${describe(etcd.keys.seat)}`,
    );
    if (this.rightful !== null && this.isHeld(this.rightful))
      world.count(`two controllers at once, ${isRestored ? 'after a restore' : 'by a slow clock'}`);
  }

  private isHeld({ lease, term }: SeatKey): boolean {
    const { seat } = this.etcd.keys;
    return seat?.lease === lease && seat.term === term;
  }
}

/** A node obeys a controller, while it still has streams to those that it has `obeyed` before. */
export function checkObeyed(world: World, node: string, now: Authority, obeyed: Iterable<Authority>): void {
  for (const { storeId, term } of obeyed)
    world.check(
      storeId !== now.storeId || term <= now.term,
      () => `invariant 16: ${node} obeys term ${now.term} while it follows term ${term}`,
    );
}

function describe(seat: SeatKey | null): string {
  return seat === null ? 'no term' : `term ${seat.term} of ${seat.router}`;
}
