/** Splits of partitions, in steps that end within a doubling, at its end, and within the next one. */
import type { Feature, World } from '../world.ts';

/** The most steps that the other features take before each split. */
const STEPS_BETWEEN = 1_000;

export function splits({ history, until }: World): Feature {
  return {
    async script(actor) {
      const { db } = actor;
      // Some runs must cover a cluster that never splits.
      if (actor.chance(0.2)) return;
      const base = await db.partitions();
      for (const partitions of [base + 1, 2 * base, 2 * base + actor.between(1, base + 1)]) {
        const due = history.steps.length + actor.between(1, STEPS_BETWEEN);
        await until(() => history.steps.length >= due);
        await db.admin.splitPartitions({ partitions });
      }
    },
  };
}
