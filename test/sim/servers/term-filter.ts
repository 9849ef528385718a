/**
 * Decides which controllers with terms a simulated node process obeys, as src/node/shell/controller-links.ts
 * does with the production `FollowedStore` and `isSuperseded`.
 * INVARIANT: every message that it lets through has been shown to the checks.
 */
import { FollowedStore, isSuperseded } from '../../../src/node/shell/followed-store.ts';
import { checkAcceptedTerm } from '../checks/election-checks.ts';
import type { World } from '../world.ts';

/** A router's first message on a control stream. A standby router has no store and the term 0. */
export interface ControllerWelcome {
  readonly storeId: string;
  readonly term: number;
}

export class TermFilter {
  private readonly world: World;
  private readonly node: string;
  private readonly followed = new FollowedStore();
  /** The streams that are up, and those among them that have sent a topology. */
  private readonly connected = new Set<ControllerWelcome>();
  private readonly following = new Set<ControllerWelcome>();

  constructor(world: World, node: string) {
    this.world = world;
    this.node = node;
  }

  /** The store that it says to follow when it dials. */
  get storeId(): string {
    return this.followed.current(this.world.now);
  }

  /** `welcome` stands for its stream from now on. */
  onWelcome(welcome: ControllerWelcome): void {
    this.connected.add(welcome);
  }

  /** Whether a message of a stream counts; if not, the stream is to be closed. */
  accepts(welcome: ControllerWelcome, hasTopology: boolean): boolean {
    const { world, followed, following } = this;
    if (!followed.allows(welcome.storeId, world.now)) return false;
    if (isSuperseded(welcome, [...this.connected])) {
      world.count('superseded controller refused');
      world.trace(`${this.node}: refuses term ${welcome.term}`);
      return false;
    }
    checkAcceptedTerm(world, this.node, welcome, following);
    if (hasTopology && !following.has(welcome)) {
      following.add(welcome);
      followed.onStreamStarted(welcome.storeId);
    }
    return true;
  }

  onEnd(welcome: ControllerWelcome): void {
    this.connected.delete(welcome);
    if (this.following.delete(welcome)) this.followed.onStreamEnded(welcome.storeId, this.world.now);
  }
}
