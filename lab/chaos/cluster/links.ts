/**
 * The network between the processes of a chaos run: a proxy for every pair of which one dials the other, and the flows
 * between every two of them. Nodes dial nodes and routers, and routers dial nodes. Clients are behind links only in a cluster
 * in zones (zones.ts).
 * INVARIANT: `heal` leaves every flow as it was at the start.
 */
import { assert } from '#src/common/errors.ts';
import { createRandom, type Random } from '#src/common/random.ts';
import { parseAddress } from '#src/wire/dial/index.ts';
import { Flow, type FlowShape, HEALTHY_SHAPE, LinkProxy } from './link-proxy.ts';

/** One direction between two processes, by their names. */
export interface Direction {
  readonly from: string;
  readonly to: string;
}

/** What is behind links: a name and where it listens. */
export interface Endpoint {
  readonly name: string;
  readonly address: string;
}

/** Returns every direction between two of these. */
export function allDirections(endpoints: readonly { readonly name: string }[]): Direction[] {
  const names = endpoints.map(({ name }) => name);
  return names.flatMap((from) => names.filter((to) => to !== from).map((to) => ({ from, to })));
}

/** The flows and proxies of one cluster. */
export class Links {
  readonly #flows = new Map<string, Flow>();
  readonly #proxies = new Map<string, { readonly proxy: LinkProxy; readonly port: number }>();

  private constructor(
    endpoints: readonly Endpoint[],
    dials: readonly Direction[],
    ports: readonly number[],
    random: Random,
  ) {
    assert(ports.length >= dials.length, 'a port for every link');
    for (const { from, to } of [...dials, ...dials.map(({ from, to }) => ({ from: to, to: from }))])
      this.#flows.set(linkKey(from, to), new Flow(from, to, random));
    for (const [at, { from, to }] of dials.entries()) {
      const { host, port } = parseAddress(endpoints.find(({ name }) => name === to)!.address);
      const proxy = new LinkProxy({ host, port }, this.flow(from, to), this.flow(to, from));
      this.#proxies.set(linkKey(from, to), { proxy, port: ports[at]! });
    }
  }

  /** Puts a proxy in the place of every link. `dials`: who dials whom. `ports`: a free one for each. Rejects with the error of the system. */
  static async open(
    endpoints: readonly Endpoint[],
    dials: readonly Direction[],
    ports: readonly number[],
    seed: number,
  ) {
    const links = new Links(endpoints, dials, ports, createRandom(seed));
    try {
      await Promise.all([...links.#proxies.values()].map(({ proxy, port }) => proxy.listen(port)));
      return links;
    } catch (error) {
      links.close();
      throw error;
    }
  }

  /** Proxies that as many endpoints need. */
  static portsFor(endpoints: number): number {
    return endpoints * (endpoints - 1);
  }

  /** Where `from` dials to reach `to`. */
  address(from: string, to: string): string {
    return `127.0.0.1:${this.#entry(from, to).port}`;
  }

  flow(from: string, to: string): Flow {
    const flow = this.#flows.get(linkKey(from, to));
    assert(flow !== undefined, `there is a flow from ${from} to ${to}`);
    return flow;
  }

  /** The proxy that `from` dials to reach `to`. */
  proxy(from: string, to: string): LinkProxy {
    return this.#entry(from, to).proxy;
  }

  #entry(from: string, to: string) {
    const entry = this.#proxies.get(linkKey(from, to));
    assert(entry !== undefined, `there is a link from ${from} to ${to}`);
    return entry;
  }

  /** All flows. */
  get all(): Flow[] {
    return [...this.#flows.values()];
  }

  /** The flows between a process and all others, both ways. */
  flowsAround(name: string): Flow[] {
    return this.all.filter(({ from, to }) => from === name || to === name);
  }

  /** The proxies of a process's links, those that it dials and those that are dialled. */
  proxiesAround(name: string): LinkProxy[] {
    return [...this.#proxies.values()]
      .map(({ proxy }) => proxy)
      .filter(({ forward: there }) => there.from === name || there.to === name);
  }

  /** Changes flows; returns them. */
  setShape(flows: readonly Flow[], shape: Partial<FlowShape>): Flow[] {
    for (const flow of flows) flow.set(shape);
    return [...flows];
  }

  /** Clears all flows, and breaks connections that are half open. */
  heal(): void {
    for (const flow of this.#flows.values()) flow.set(HEALTHY_SHAPE);
    for (const { proxy } of this.#proxies.values()) proxy.resetHalfOpen();
  }

  /** Ends all proxies with their connections. */
  close(): void {
    for (const { proxy } of this.#proxies.values()) proxy.close();
  }
}

function linkKey(from: string, to: string): string {
  return `${from}>${to}`;
}
