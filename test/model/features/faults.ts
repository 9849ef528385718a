/** Failovers, and a disk that is slow and then hangs. Every call outlasts them, because its timeout only detects hangs. */
import type { Actor } from '../actor.ts';
import { type Feature, type RealWorld, TIMEOUT_MS } from '../world.ts';

/** The number of steps that the other features take before each fault. */
const STEPS_BETWEEN = 1_500;

const SLOW_FSYNC_MS_MAX = 20;

export function faults({ cluster, history, until, connect }: RealWorld): Feature {
  function letOthersRun(actor: Actor): Promise<void> {
    const due = history.steps.length + actor.between(1, STEPS_BETWEEN);
    return until(() => history.steps.length >= due);
  }

  async function breakDisk(actor: Actor): Promise<void> {
    const { testing } = cluster;
    const key = 'never written';
    const node = testing?.leaderOf(key);
    if (!testing || !node) return;
    await node.slowDisk(actor.between(1, SLOW_FSYNC_MS_MAX));
    await letOthersRun(actor);
    await node.hangDisk();
    // Only a write reveals the hang, and every actor may be waiting for one at the level `all`.
    const writing = connect().delete(key, { timeoutMs: TIMEOUT_MS });
    await until(() => testing.leaderOf(key) !== node);
    await node.healDisk();
    await writing;
  }

  return {
    async script(actor) {
      for (const node of actor.some([0, 1, 2], 2)) {
        await letOthersRun(actor);
        await cluster.failOver(node);
      }
      await breakDisk(actor);
    },
  };
}
