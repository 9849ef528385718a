/**
 * What a production client in direct mode reaches the simulated nodes by: sessions, and the topology that a node pushes to those who watch it.
 * Everything is told late, and nothing any more once the node is gone or cut off for long.
 */
import { RingkeepError } from '../../../src/common/errors.ts';
import type { Topology } from '../../../src/common/topology.ts';
import type { Subscription, WatchHandlers } from '../../../src/wire/protocol/contract.ts';
import type { SimNode } from '../servers/sim-node.ts';
import { guarded } from '../sim-clock.ts';
import type { SessionConnector, SimSessions } from '../sim-streams.ts';

/** A node looks so often whether there is news, ms. */
const NEWS_MS = 15;
/** A watch that hears nothing ends after this, as by keepalive, ms. */
const SILENCE_MS = 600;

/** What the watch of a topology works with. */
export interface DirectSurroundings {
  readonly sessions: SimSessions;
  readonly nodes: readonly SimNode[];
}

/** The place behind an address that nodes give to clients (register.ts). */
function placeOf(address: string): string {
  return address.split(':')[0]!;
}

/** Returns what a client at `place` opens its connections to nodes with. */
export function directTransport(place: string, around: DirectSurroundings): SessionConnector {
  const { openStream } = around.sessions.connector(place);
  return {
    openStream: (address, hello, handlers, options) => openStream(placeOf(address), hello, handlers, options),
    watchTopology: (address, _hello, handlers) =>
      new TopologyWatch(place, around.nodes.find(({ id }) => id === placeOf(address))!, handlers, around),
  };
}

/** One client's watch of one node. */
class TopologyWatch implements Subscription {
  ready = false;
  private readonly place: string;
  private readonly node: SimNode;
  private readonly handlers: WatchHandlers;
  private readonly around: DirectSurroundings;
  private told: Topology | null = null;
  private heardAt: number;
  private ended = false;

  constructor(place: string, node: SimNode, handlers: WatchHandlers, around: DirectSurroundings) {
    this.place = place;
    this.node = node;
    this.handlers = handlers;
    this.around = around;
    this.heardAt = around.sessions.network.world.now;
    this.later();
  }

  close(): void {
    if (!this.ended) this.later(new RingkeepError('CLOSED', 'closed by this side'));
    this.ended = true;
  }

  /** Looks for news; `error`: tells the end instead. */
  private later(error: RingkeepError | null = null): void {
    const { world } = this.around.sessions.network;
    world.schedule(world.between(0, 2 * NEWS_MS), () => {
      if (error !== null) guarded(world, this.place, () => this.handlers.onEnd(error));
      else if (!this.ended) this.look();
    });
  }

  private look(): void {
    const { node, place } = this;
    const { network } = this.around.sessions;
    const { world } = network;
    const topology = network.reachable(place, node.id) ? node.knownTopology() : null;
    if (topology !== null) this.heardAt = world.now;
    if (!node.running || world.now - this.heardAt > SILENCE_MS) {
      this.ended = true;
      return this.later(new RingkeepError('UNAVAILABLE', `${node.id} says nothing`));
    }
    if (topology !== null && topology !== this.told) {
      this.told = topology;
      this.ready = true;
      guarded(world, place, () => this.handlers.onTopology({ ...topology, full: true }));
    }
    if (!this.ended) this.later();
  }
}
