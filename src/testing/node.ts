/** One node of a cluster inside a test, through all its lives. */
import { join } from 'node:path';
import { RingkeepError } from '../common/errors.ts';
import type { Log } from '../common/log.ts';
import { createRandom } from '../common/random.ts';
import { type RunningNode, startNode } from '../node/node.ts';
import type { NodeInside, NodeMemory, NodeSurroundings } from '../node/shell/index.ts';
import type { Services } from '../wire/protocol/index.ts';
import type { TestNode } from './api.ts';
import { MemoryDisk } from './memory-disk.ts';
import { MemoryStore } from './memory-store.ts';
import type { Network } from './network.ts';
import type { SteeredClock } from './steered-clock.ts';

export const ANY_PORT = '127.0.0.1:0';

const MIB = 1024 * 1024;
/** No reserve is written for a full disk, which would take longer than all the rest of a start; and the log is short. */
const SIZES = {
  walReserveBytes: 0,
  diskReserveBytes: 16 * MIB,
  walSegmentBytes: 4 * MIB,
  checkpointBytes: 16 * MIB,
  walRetentionBytes: 32 * MIB,
};

/** What a node has from its cluster. */
export interface NodeHome {
  readonly router: string;
  /** Null: in memory. */
  readonly directory: string | null;
  readonly common: { readonly log: Log; readonly httpListen?: string };
  readonly clock: SteeredClock;
  readonly network: Network;
  intercept(id: string, services: Services): Services;
  /** Carries out an order of the test, behind the earlier ones. */
  order(step: () => unknown): Promise<void>;
  settle(): Promise<void>;
  failed(id: string, error: Error): void;
}

function createMemory(): NodeMemory {
  let store: MemoryStore | undefined;
  return {
    disk: new MemoryDisk(),
    openStore: () => {
      store = new MemoryStore(store);
      return store;
    },
  };
}

export class LocalNode implements TestNode {
  readonly id: string;
  readonly directory: string | null;
  address = ANY_PORT;
  httpAddress: string | null = null;
  readonly #home: NodeHome;
  readonly #surroundings: NodeSurroundings;
  #running: RunningNode | null = null;
  #inside: NodeInside | undefined;
  #isDiskFull = false;

  constructor(id: string, seed: number, home: NodeHome) {
    this.id = id;
    this.directory = home.directory && join(home.directory, id);
    this.#home = home;
    const random = createRandom(seed);
    this.#surroundings = {
      memory: this.directory === null ? createMemory() : undefined,
      wall: home.clock.wall,
      seed: () => random.integer(2 ** 32),
      isPaused: () => home.network.isPaused(id),
      isDiskFull: () => this.#isDiskFull,
      intercept: (services) => home.intercept(id, services),
      opened: (inside) => {
        this.#inside = inside;
        inside.checkSpace();
      },
    };
  }

  /** While it runs. */
  get runner(): NodeInside['runner'] | undefined {
    return this.#inside?.runner;
  }

  kill(): Promise<void> {
    return this.#home.order(() => this.end());
  }

  restart(): Promise<void> {
    return this.#mend(() => this.end().then(() => this.start()));
  }

  pause(): Promise<void> {
    return this.#home.order(() => this.#home.network.setPaused(this.id, this.#running !== null));
  }

  resume(): Promise<void> {
    return this.#mend(() => this.#home.network.setPaused(this.id, false));
  }

  fillDisk(): Promise<void> {
    return this.#home.order(() => this.#setDiskFull(true));
  }

  freeDisk(): Promise<void> {
    return this.#mend(() => this.#setDiskFull(false));
  }

  /** At the address that it had, unless somebody has taken that since. */
  async start(): Promise<void> {
    const { id } = this;
    const { common, router, clock, failed } = this.#home;
    const options = { ...SIZES, ...common, id, dataDirectory: this.directory ?? '', routers: [router] };
    const startAt = (listen: string) => startNode({ ...options, listen, surroundings: this.#surroundings });
    this.#running = await startAt(this.address).catch((error: unknown) => {
      if (error instanceof RingkeepError && error.code === 'ADDRESS_IN_USE') return startAt(ANY_PORT);
      throw error;
    });
    this.address = this.#running.address;
    this.httpAddress = this.#running.httpAddress;
    clock.steer(this.address);
    void this.#running.failed.then((error) => failed(id, error));
  }

  async end(): Promise<void> {
    await this.#running?.kill();
    this.#running = null;
    this.#inside = undefined;
    this.#home.network.setPaused(this.id, false);
  }

  async endFaults(): Promise<void> {
    this.#home.network.setPaused(this.id, false);
    if (this.#isDiskFull) this.#setDiskFull(false);
    if (this.#running === null) await this.start();
  }

  #setDiskFull(isFull: boolean): void {
    this.#isDiskFull = isFull;
    this.#inside?.checkSpace();
  }

  async #mend(step: () => unknown): Promise<void> {
    await this.#home.order(step);
    await this.#home.settle();
  }
}
