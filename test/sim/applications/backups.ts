/**
 * Runs the backup service beside the applications. The latest state, a backup and a point in time are then restored into new
 * clusters, which every feature inspects.
 */
import { findState, Inspection, Restore, readCatalog, Selection } from '../../../src/backup/index.ts';
import type { Actor } from '../../model/actor.ts';
import type { Feature } from '../../model/world.ts';
import { BackupRun } from '../backups/backup-run.ts';
import type { CheckedMoment } from '../backups/restore-checks.ts';
import { startFurtherCluster } from '../healthy-cluster.ts';
import type { SimulatedWorld } from './world.ts';

async function restoreCopy(
  { sim, features }: SimulatedWorld,
  actor: Actor,
  { repository, moment, ...copy }: CheckedMoment,
): Promise<void> {
  const shape = { nodes: 1, partitions: actor.between(1, 3) };
  const cluster = await startFurtherCluster(sim.world, 'restored', { shape });
  const db = cluster.sdk.connect('restore');
  await db.ready();
  const options = { selection: new Selection() };
  const inspection = new Inspection(repository, await readCatalog(repository));
  const { state, result: plan } = await findState(inspection, moment, options, (found) =>
    new Restore(db, found, options).plan(),
  );
  // The versions are not raised, because a ghost log has an entry for each skipped index.
  await new Restore(db, state, options).run({ ...plan, versions: 'lower' });
  await state.close();
  const advance = async (ms: number): Promise<void> => {
    for (const node of cluster.nodes) node.wallOffsetMs += ms;
  };
  // Each partition ends a timed restore by its own clock, so the result is consistent, but need not have existed.
  const isMoment = moment.until === undefined;
  for (const feature of features) await feature.inspect?.({ ...copy, isMoment, db, cluster: { advance } });
  cluster.stop();
  sim.world.count('restore inspected by the model');
}

export function backups(world: SimulatedWorld): Feature {
  const run = new BackupRun(world.sim);
  /** The service starts before the other features, which can only inspect a state that has their first writes. */
  let allStartedAt = 0;
  return {
    start: () => run.start(),
    async script() {
      allStartedAt = world.sim.world.now;
      run.injectFaults();
      await world.healed;
      run.heal();
    },
    async finish(actor) {
      const checked = (await run.finish()).filter(({ began }) => began >= allStartedAt);
      const ofBackups = checked.filter(({ moment }) => moment.backup !== undefined);
      const timed = checked.filter(({ moment }) => moment.until !== undefined);
      for (const candidates of [checked.slice(-1), ofBackups.slice(-3), timed])
        if (candidates.length > 0) await restoreCopy(world, actor, actor.pick(candidates));
    },
  };
}
