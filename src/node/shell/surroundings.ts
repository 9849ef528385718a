/** What a node inside a test is given in the place of its machine: time, chance, network, disk. A node in production has none of it. */
import type { Disk } from '../../common/disk/disk.ts';
import type { Services } from '../../wire/protocol/index.ts';
import type { NodeStore } from '../store/index.ts';
import type { CoreRunner } from './core-runner.ts';

/** Storage that is no directory. */
export interface NodeMemory {
  readonly disk: Disk;
  /** The store, as far as it was synced. */
  openStore(): NodeStore;
}

/** An open node, from within. */
export interface NodeInside {
  readonly runner: CoreRunner;
  /** Has it look at its free space now. */
  checkSpace(): void;
}

export interface NodeSurroundings {
  readonly memory: NodeMemory | undefined;
  /** Ms since 1970. */
  readonly wall: () => number;
  /** Another one for each opening. */
  seed(): number;
  /** Its ticks are left out meanwhile. */
  isPaused(): boolean;
  isDiskFull(): boolean;
  /** Puts a network in front of what it answers. */
  intercept(services: Services): Services;
  opened(inside: NodeInside): void;
}
