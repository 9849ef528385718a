/**
 * Defines the hooks with which tests replace a node's clock, randomness, network and disk. They are not used
 * in production.
 */
import type { Disk } from '../../disk/disk.ts';
import type { Services } from '../../wire/protocol/index.ts';
import type { NodeStore } from '../store/index.ts';
import type { CoreRunner } from './core-runner.ts';

/** An in-memory replacement for a node's data directory. */
export interface InMemoryStorage {
  readonly disk: Disk;
  /** Opens the in-memory store. It contains only the writes that were synced. */
  openStore(): NodeStore;
}

/** The internals of an open node that are exposed to tests. */
export interface NodeInternals {
  readonly runner: CoreRunner;
  /** Makes the node check its free disk space immediately. */
  checkSpace(): void;
}

export interface NodeTestHooks {
  readonly memory: InMemoryStorage | undefined;
  /** Returns the wall-clock time in milliseconds since the Unix epoch. */
  readonly wallClock: () => number;
  /** Returns the seed of the core's random number generator, a different one each time the node opens. */
  seed(): number;
  /** Returns true while the node is paused. Its ticks and periodic tasks are then skipped. */
  isPaused(): boolean;
  /** Returns the free disk space that the node should see, given its disk reserve, or null for the real one. */
  fakeFreeBytes(reserveBytes: number): number | null;
  /** Wraps the node's services, so that a test can put a simulated network in front of them. */
  intercept(services: Services): Services;
  onOpen(internals: NodeInternals): void;
}
