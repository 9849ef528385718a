/**
 * Keeps a node running after it detects damage. All repairs happen while the data directory is being opened.
 * A node that detects damage therefore stops responding immediately, closes, and opens again in the same
 * process and on the same ports. The rest of the cluster sees this as a restart.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { DRAIN_MS } from '../../common/limits.ts';
import { StoreDamage } from '../../disk/tables/index.ts';
import type { NodeOptions } from './options.ts';

/** A running node. */
export interface RunningNode {
  readonly id: string;
  /** The HOST:PORT at which other nodes and routers reach this node. */
  readonly address: string;
  readonly clientAddress: string;
  readonly httpAddress: string | null;
  /**
   * Stops the node gracefully: spends up to `graceMs` handing over its leaderships, then closes everything.
   * Idempotent.
   */
  stop(graceMs?: number): Promise<void>;
  /**
   * Stops the node immediately, without draining, as if its process had died. Resolves when its files are
   * closed.
   */
  kill(): Promise<void>;
  /**
   * Resolves when the node has failed and must not continue. The process should then exit, and recover at its
   * next start.
   */
  readonly failed: Promise<Error>;
}

/** A node instance that lasts from one opening of the data directory until its closing. */
export interface OpenedNode extends RunningNode {
  /** The address that the node's listener is bound to. */
  readonly listen: string;
  /** True if damaged store files were found and repaired when this instance opened the data directory. */
  readonly hasRepaired: boolean;
  /** Resolves when the node has detected damage and has stopped responding. */
  readonly damaged: Promise<Error>;
}

/**
 * Opens a node. If `unrepairable` is not null, it describes damage that cannot be repaired, and the store is
 * moved aside and replaced by an empty one.
 */
export type NodeOpener = (options: NodeOptions, unrepairable: StoreDamage | null) => Promise<OpenedNode>;

/**
 * The minimum time between two reopenings of the data directory after damage, so that a repeatedly failing
 * disk does not cause continuous failovers.
 */
const REOPEN_INTERVAL_MS = 2_000;
/**
 * If LevelDB reports corruption twice within this time and no damaged file is found, the store is moved aside
 * and replaced by an empty one. One hour is enough, because LevelDB retries a failing compaction much sooner.
 */
const SUSPECT_WINDOW_MS = 3_600_000;

/**
 * Starts a node that reopens its data directory whenever it detects damage. Rejects if the first call of
 * `open` rejects.
 */
export async function startWithReopening(options: NodeOptions, open: NodeOpener): Promise<RunningNode> {
  let node = await open(options, null);
  const { id, address, clientAddress, httpAddress, listen } = node;
  const reopenOptions = { ...options, listen, ...(httpAddress === null ? {} : { httpListen: httpAddress }) };
  const stopping = new AbortController();
  let reopening: Promise<unknown> = Promise.resolve();
  let notBefore = 0;
  /**
   * A monotonic deadline that is set when LevelDB reported corruption but reopening found nothing to repair.
   * If LevelDB reports corruption again before it, the store is moved aside and replaced by an empty one.
   */
  let suspectUntil = 0;
  const reopen = async (damage: Error): Promise<void> => {
    await node.stop(0);
    await delay(Math.max(0, notBefore - performance.now()), null, stopping).catch(() => null);
    if (stopping.signal.aborted) return;
    const levelDbDamage = damage instanceof StoreDamage && damage.file === '' ? damage : null;
    node = await open(reopenOptions, performance.now() < suspectUntil ? levelDbDamage : null);
    suspectUntil = levelDbDamage !== null && !node.hasRepaired ? performance.now() + SUSPECT_WINDOW_MS : 0;
    notBefore = performance.now() + REOPEN_INTERVAL_MS;
  };
  const failed = new Promise<Error>((fail) => {
    const watch = (): void => {
      void node.failed.then(fail);
      void node.damaged.then((damage) => {
        if (!stopping.signal.aborted) reopening = reopen(damage).then(watch, fail);
      });
    };
    watch();
  });
  const stopReopening = async (): Promise<OpenedNode> => {
    stopping.abort();
    await reopening;
    return node;
  };
  const stop = async (graceMs = DRAIN_MS) => (await stopReopening()).stop(graceMs);
  return {
    id,
    address,
    clientAddress,
    httpAddress,
    failed,
    stop,
    kill: async () => (await stopReopening()).kill(),
  };
}
