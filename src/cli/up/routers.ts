/**
 * The routers of `up`: their names, and which of them, or which etcd, has the topology. `ringkeep topology move` changes that behind the
 * back of `up`, and leaves a note in the directory of every router that has seen it (src/router/seat/place.ts).
 * INVARIANT: the notes count for more than what `up` remembers, and than its option.
 * INVARIANT: the router that has the embedded store is never left out.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { invalid } from '../shared/index.ts';

const NOTE_NAME = 'TOPOLOGY-AT';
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
export type Keeper = { readonly router: string } | { readonly url: string };

/** Returns the names of so many routers: router, router2, ... */
export function routerNames(routers: number): string[] {
  return Array.from({ length: routers }, (_, index) => (index === 0 ? 'router' : `router${index + 1}`));
}

/** Tells the name of a router from that of a node. */
export function isRouter(name: string): boolean {
  return /^router\d*$/.test(name);
}

function isEtcd(place: string | undefined): place is string {
  return place?.startsWith('etcd') === true;
}

/** Of a URL as routers write it: empty for the default. */
function prefixOf(url: string): string {
  return url.split('/').slice(3).join('/');
}

/** What a router's note says. Of one that cannot be read, the router itself tells. */
function noteOf(directory: string, name: string): string | undefined {
  try {
    return `${JSON.parse(readFileSync(join(directory, name, NOTE_NAME), 'utf8')).at}`;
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
  constructor(directory: string, saved: RouterShape | null, wanted: RouterShape) {
    this.#directory = directory;
    const { topology } = saved ?? wanted;
    this.#etcd = isEtcd(topology) ? topology : undefined;
    const before = routerNames(saved?.routers ?? 1);
    this.names = routerNames(wanted.routers ?? before.length);
    const keeper = this.#keeperAmong(before);
    if ('router' in keeper && !this.names.includes(keeper.router)) {
      const needed = before.indexOf(keeper.router) + 1;
      throw invalid(`the topology was moved to ${keeper.router}, so this cluster needs ${needed} routers`);
    }
    if (wanted.topology === undefined) return;
    if (isEtcd(wanted.topology) === isEtcd(this.#etcd)) {
      if (isEtcd(wanted.topology)) this.#takeMembers(wanted.topology);
      return;
    }
    const at = 'router' in keeper ? `the embedded store of ${keeper.router}` : keeper.url;
    const move = `\`ringkeep topology move --to ${wanted.topology}\``;
    if (before.every((name) => noteOf(directory, name) === undefined))
      throw invalid(`this cluster has its topology in ${at}: start it without --topology, and then ${move}`);
    this.warnings.push(`--topology is ignored: the topology was moved to ${at}`);
  }

  /** The members may be others. Under another prefix there is another cluster, or nothing of this one's settings. */
  #takeMembers(url: string): void {
    if (prefixOf(url) !== prefixOf(this.#etcd!)) {
      const advice = 'to change the prefix, `ringkeep topology move` it to embedded and from there';
      throw invalid(`this cluster has its topology in ${this.#etcd}: ${advice}`);
    }
    this.#etcd = url;
  }

  /** What is to be remembered: nothing of one router with the embedded store. */
  get shape(): RouterShape {
    const routers = this.names.length;
    return { ...(routers > 1 && { routers }), ...(this.#etcd !== undefined && { topology: this.#etcd }) };
  }

  /** Returns who has the topology now. */
  keeper(): Keeper {
    return this.#keeperAmong(this.names);
  }

  /** Removes the notes of routers that have missed a move, and would look for the topology where it was. None may run. */
  dropStaleNotes(): void {
    const isInEtcd = 'url' in this.keeper() && isEtcd(this.#etcd);
    for (const name of this.names) {
      const note = noteOf(this.#directory, name);
      if (note !== undefined && isEtcd(note) !== isInEtcd) rmSync(join(this.#directory, name, NOTE_NAME));
    }
  }

  #keeperAmong(names: readonly string[]): Keeper {
    const notes = names.map((name) => noteOf(this.#directory, name));
    // Only the router with the embedded store moves it away, so a note that says `embedded` is never stale.
    const holder = notes.indexOf(EMBEDDED);
    const etcd = holder < 0 ? notes.find(isEtcd) : undefined;
    if (etcd !== undefined) this.#etcd ??= etcd;
    else if (notes.some((note) => note !== undefined)) this.#etcd = undefined;
    if (this.#etcd !== undefined) return { url: this.#etcd };
    // Else it has never moved, or its router has lost its directory and rebuilds it; or all follow a router of somebody else's.
    const router = names[holder < 0 ? notes.indexOf(undefined) : holder];
    return router === undefined ? { url: notes[0]! } : { router };
  }
}
