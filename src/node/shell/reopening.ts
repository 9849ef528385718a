/**
 * Keeps a node running through damage. All mending is done when its directory is opened, so a node that meets damage falls silent at
 * once, closes, and opens again in the same process and on the same ports. To the cluster that is a restart.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { DRAIN_MS } from '../../common/limits.ts';
import { StoreDamage } from '../../common/tables/index.ts';
import type { NodeOptions } from './options.ts';

/** A running node. */
export interface RunningNode {
  readonly id: string;
  /** HOST:PORT for nodes and routers. */
  readonly address: string;
  readonly clientAddress: string;
  readonly httpAddress: string | null;
  /** Hands leaderships over, at most for `graceMs`, then closes everything. Idempotent. */
  stop(graceMs?: number): Promise<void>;
  /** Falls silent at once, as a process that dies; resolves when its files are closed. */
  kill(): Promise<void>;
  /** Resolves when the node has failed and must not go on: the process should exit and recover. */
  readonly failed: Promise<Error>;
}

/** A node from one opening of its directory to the closing. */
export interface OpenedNode extends RunningNode {
  /** The address that it is bound to. */
  readonly listen: string;
  /** Whether it has found something to mend in its store. */
  readonly hasRepaired: boolean;
  /** Resolves when it has met damage, and is silent. */
  readonly damaged: Promise<Error>;
}

/** Opens a node; `hopeless` says why its store is to be set aside. */
export type NodeOpener = (options: NodeOptions, unrepairable: StoreDamage | null) => Promise<OpenedNode>;

/** Between two reopenings at least: a disk that keeps failing must not keep the cluster in failovers. */
const REOPEN_INTERVAL_MS = 2_000;
/** A compaction that cannot be done is tried again much sooner. */
const SUSPECT_WINDOW_MS = 3_600_000;

/** Starts a node that opens again after damage. Rejects as `open` does. */
export async function startWithReopening(options: NodeOptions, open: NodeOpener): Promise<RunningNode> {
  let node = await open(options, null);
  const { id, address, clientAddress, httpAddress, listen } = node;
  const reopenOptions = { ...options, listen, ...(httpAddress === null ? {} : { httpListen: httpAddress }) };
  const stopping = new AbortController();
  let reopening: Promise<unknown> = Promise.resolve();
  let notBefore = 0;
  /** Until when it counts that LevelDB has failed, and no damage was found that explains it. */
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
