/** Failovers. Every call outlasts them, because its timeout only detects hangs. */
import type { Feature, World } from '../world.ts';

/** The number of steps that the other features take before each failover. */
const STEPS_BETWEEN = 1_500;

export function faults({ cluster, history, until }: World): Feature {
  return {
    async script(actor) {
      for (const node of actor.some([0, 1, 2], 2)) {
        const due = history.steps.length + actor.between(1, STEPS_BETWEEN);
        await until(() => history.steps.length >= due);
        await cluster.failOver(node);
      }
    },
  };
}
