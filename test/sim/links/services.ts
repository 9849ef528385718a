/** Runs the processes of one link service, and kills, restarts, doubles, delays and cuts them off. */
import type { World } from '../world.ts';
import { LinkProcess } from './link-process.ts';
import { repeatUntil, type Site } from './sites.ts';

const FAULT_MS_MAX = 3_000;
const DELAY_MS_MAX = 300;

type Undo = () => void;

/** The processes of a service. One that ends with an error fails the simulation. */
export class Services {
  readonly #world: World;
  readonly #name: string;
  readonly #sites: readonly Site[];
  readonly #serve: (process: LinkProcess) => Promise<void>;
  /** The oldest comes first. */
  readonly #running: LinkProcess[] = [];

  constructor(
    world: World,
    name: string,
    sites: readonly Site[],
    serve: (process: LinkProcess) => Promise<void>,
  ) {
    this.#world = world;
    this.#name = name;
    this.#sites = sites;
    this.#serve = serve;
  }

  /** Starts one more process. */
  start(): LinkProcess {
    const process = new LinkProcess(this.#world, this.#name, this.#sites);
    this.#running.push(process);
    void this.#serve(process);
    return process;
  }

  /** Kills all processes. */
  kill(): void {
    for (const process of this.#running.splice(0)) process.kill();
  }

  /** Cuts the running processes off from a site. Returns a function that ends this. */
  cutOff({ cluster }: Site, lost: 'requests' | 'replies' | 'both' = 'both'): Undo {
    const undos = this.#running.map(({ host }) => cluster.sdk.cutOff(host, lost));
    return () => {
      for (const undo of undos) undo();
    };
  }

  /** Injects faults until `end` has resolved, and then ends those that still last. */
  async disturb(end: Promise<unknown>): Promise<void> {
    const world = this.#world;
    const open = new Set<Undo>();
    await repeatUntil(world, end, () => {
      if (open.size > 1 || this.#running.length === 0) return;
      const undo = this.#inject();
      open.add(undo);
      setTimeout(() => open.delete(undo) && undo(), FAULT_MS_MAX * world.random.next() ** 2);
    });
    for (const undo of open) undo();
    open.clear();
  }

  #inject(): Undo {
    const world = this.#world;
    const [fault, site] = [world.pick(['killed', 'doubled', 'delayed', 'cut off']), world.pick(this.#sites)];
    const process = this.#running[0]!;
    world.count(`link service ${fault}`);
    world.trace(`nemesis: ${process.host} is ${fault} (${site.name})`);
    if (fault === 'cut off') return this.cutOff(site, world.pick(['requests', 'replies', 'both']));
    if (fault === 'delayed') {
      process.slowDown(site, world.between(0, DELAY_MS_MAX));
      return () => process.slowDown(site, 0);
    }
    if (fault === 'doubled') this.start();
    else this.#running.shift()!.kill();
    return () => {
      if (this.#running.length === 0) this.start();
      else if (this.#running.length > 1) this.#running.pop()!.kill();
    };
  }
}
