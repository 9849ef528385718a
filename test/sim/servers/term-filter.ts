/**
 * Asks the production `FollowedStore` which controllers a simulated node process obeys, and checks its answers.
 * INVARIANT: every message that it lets through has been shown to the checks.
 */
import { FollowedStore } from '../../../src/node/shell/followed-store.ts';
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
    const verdict = followed.admit(welcome, [...this.connected], hasTopology, world.now);
    if (verdict === 'superseded') {
      world.count('superseded controller refused');
      world.trace(`${this.node}: refuses term ${welcome.term}`);
    }
    if (verdict !== 'accepted') return false;
    checkAcceptedTerm(world, this.node, welcome, following);
    if (hasTopology) following.add(welcome);
    return true;
  }

  onEnd(welcome: ControllerWelcome): void {
    this.connected.delete(welcome);
    this.following.delete(welcome);
    this.followed.release(welcome, this.world.now);
  }
}
