/** What a node inside a test is given in the place of its machine: time, chance, network, disk. A node in production has none of it. */
import type { Disk } from '../../common/disk/disk.ts';
import type { Services } from '../../wire/protocol/index.ts';
import type { NodeStore } from '../store/index.ts';
import type { CoreRunner } from './core-runner.ts';

/** Storage that is no directory. */
export interface InMemoryStorage {
  readonly disk: Disk;
  /** The store, as far as it was synced. */
  openStore(): NodeStore;
}

/** An open node, from within. */
export interface NodeInternals {
  readonly runner: CoreRunner;
  /** Has it look at its free space now. */
  checkSpace(): void;
}

export interface NodeTestHooks {
  readonly memory: InMemoryStorage | undefined;
  /** Ms since 1970. */
  readonly wallClock: () => number;
  /** Another one for each opening. */
  seed(): number;
  /** Its ticks are left out meanwhile. */
  isPaused(): boolean;
  isDiskFull(): boolean;
  /** Puts a network in front of what it answers. */
  intercept(services: Services): Services;
  onOpen(internals: NodeInternals): void;
}
