/**
 * The routers of `up`: their names, and which of them, or which etcd, has the topology. `ringkeep topology move` changes that behind the
 * back of `up`, and leaves a note in the directory of every router that has seen it (src/router/election/topology-location.ts).
 * INVARIANT: the notes count for more than what `up` remembers, and than its option.
 * INVARIANT: the router that has the embedded store is never left out.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { invalidArgument } from '../shared/index.ts';

const LOCATION_FILE = 'TOPOLOGY-AT';
const EMBEDDED = 'embedded';

/** Routers that one `up` runs. */
export const ROUTERS_MAX = 9;

/** What `up` remembers of its routers, or is asked for; absent: one, with the embedded store, or not said. */
export interface RouterShape {
  readonly routers?: number;
  /** As `--topology` says it. */
  readonly topology?: string;
}

/** Who has the topology: one of the routers, or something that `up` does not run. */
export type TopologyOwner = { readonly router: string } | { readonly url: string };

/** Returns the names of so many routers: router, router2, ... */
export function routerNames(routers: number): string[] {
  return Array.from({ length: routers }, (_, index) => (index === 0 ? 'router' : `router${index + 1}`));
}

/** Tells the name of a router from that of a node. */
export function isRouter(name: string): boolean {
  return /^router\d*$/.test(name);
}

function isEtcd(location: string | undefined): location is string {
  return location?.startsWith('etcd') === true;
}

/** Of a URL as routers write it: empty for the default. */
function prefixOf(url: string): string {
  return url.split('/').slice(3).join('/');
}

/** What a router's note says. Of one that cannot be read, the router itself tells. */
function readLocation(directory: string, name: string): string | undefined {
  try {
    return `${JSON.parse(readFileSync(join(directory, name, LOCATION_FILE), 'utf8')).at}`;
  } catch {
    return undefined;
  }
}

/** The routers of one directory. */
export class Routers {
  readonly names: readonly string[];
  /** That the option does not count. */
  readonly warnings: string[] = [];
  readonly #directory: string;
  /** Where the topology was last known to be; undefined: not in etcd. */
  #etcd: string | undefined;

  /** `saved` is null for a new cluster. Throws RingkeepError INVALID_ARGUMENT for what cannot be changed by a start. */
  constructor(directory: string, saved: RouterShape | null, requested: RouterShape) {
    this.#directory = directory;
    const { topology } = saved ?? requested;
    this.#etcd = isEtcd(topology) ? topology : undefined;
    const before = routerNames(saved?.routers ?? 1);
    this.names = routerNames(requested.routers ?? before.length);
    const owner = this.#ownerAmong(before);
    if ('router' in owner && !this.names.includes(owner.router)) {
      const needed = before.indexOf(owner.router) + 1;
      throw invalidArgument(
        `the topology was moved to ${owner.router}, so this cluster needs ${needed} routers`,
      );
    }
    if (requested.topology === undefined) return;
    if (isEtcd(requested.topology) === isEtcd(this.#etcd)) {
      if (isEtcd(requested.topology)) this.#updateEtcdMembers(requested.topology);
      return;
    }
    const at = 'router' in owner ? `the embedded store of ${owner.router}` : owner.url;
    const move = `\`ringkeep topology move --to ${requested.topology}\``;
    if (before.every((name) => readLocation(directory, name) === undefined))
      throw invalidArgument(
        `this cluster has its topology in ${at}: start it without --topology, and then run ${move}`,
      );
    this.warnings.push(`--topology is ignored: the topology was moved to ${at}`);
  }

  /** The members may be others. Under another prefix there is another cluster, or nothing of this one's settings. */
  #updateEtcdMembers(url: string): void {
    if (prefixOf(url) !== prefixOf(this.#etcd!)) {
      const advice = 'to change the prefix, `ringkeep topology move` it to embedded and from there';
      throw invalidArgument(`this cluster has its topology in ${this.#etcd}: ${advice}`);
    }
    this.#etcd = url;
  }

  /** What is to be remembered: nothing of one router with the embedded store. */
  get shape(): RouterShape {
    const routers = this.names.length;
    return { ...(routers > 1 && { routers }), ...(this.#etcd !== undefined && { topology: this.#etcd }) };
  }

  /** Returns who has the topology now. */
  topologyOwner(): TopologyOwner {
    return this.#ownerAmong(this.names);
  }

  /** Removes the notes of routers that have missed a move, and would look for the topology where it was. None may run. */
  removeStaleLocations(): void {
    const isInEtcd = 'url' in this.topologyOwner() && isEtcd(this.#etcd);
    for (const name of this.names) {
      const location = readLocation(this.#directory, name);
      if (location !== undefined && isEtcd(location) !== isInEtcd)
        rmSync(join(this.#directory, name, LOCATION_FILE));
    }
  }

  #ownerAmong(names: readonly string[]): TopologyOwner {
    const locations = names.map((name) => readLocation(this.#directory, name));
    // Only the router with the embedded store moves it away, so a note that says `embedded` is never stale.
    const holder = locations.indexOf(EMBEDDED);
    const etcd = holder < 0 ? locations.find(isEtcd) : undefined;
    if (etcd !== undefined) this.#etcd ??= etcd;
    else if (locations.some((location) => location !== undefined)) this.#etcd = undefined;
    if (this.#etcd !== undefined) return { url: this.#etcd };
    // Else it has never moved, or its router has lost its directory and rebuilds it; or all follow a router of somebody else's.
    const router = names[holder < 0 ? locations.indexOf(undefined) : holder];
    return router === undefined ? { url: locations[0]! } : { router };
  }
}
