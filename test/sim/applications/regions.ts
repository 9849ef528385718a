/**
 * Makes the cluster one of three regions that write and clean shared keyspaces, amid faults of all sites and services. At the
 * end, either the cleaners must do their work despite a cut link, or one region is lost and removed.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { RingkeepClient } from '../../../src/client/index.ts';
import type { Actor } from '../../model/actor.ts';
import { SharedData } from '../../model/shared-data.ts';
import type { Feature } from '../../model/world.ts';
import { RegionMesh } from '../links/region-mesh.ts';
import { disturbSite, startSite } from '../links/sites.ts';
import type { SimulatedWorld } from './world.ts';

const NAMES = ['eu', 'us', 'ap'];
/** The pause of an actor that uses only shared keyspaces. The others use them too rarely to meet a cleaner. */
const PAUSE_MS_MAX = 100;
const CUT_MS = 1_000;

export function regions(world: SimulatedWorld): Feature {
  const { sim, healed } = world;
  const clients = new Map<string, RingkeepClient>();
  let mesh: RegionMesh;
  let auditor: Actor;
  const losesRegion = sim.world.chance(0.4);
  const data = new SharedData(
    world,
    NAMES.map((name) => ({
      name,
      clientOf: (actor) => clients.get(name) ?? actor.db,
    })),
  );

  async function act(actor: Actor, continues: () => boolean): Promise<void> {
    for (; continues(); await delay(actor.between(1, PAUSE_MS_MAX)))
      await actor.pick(Object.values(data.actions)).run(actor).catch(actor.tolerating());
  }

  /** Lets rows change while the cleaners wait at their barrier. Amid the other faults, they rarely get that far. */
  async function cleanDespiteCut(actor: Actor): Promise<void> {
    const [target, endsAt] = [actor.pick(mesh.regions), sim.world.now + CUT_MS];
    const repair = target.services.cutOff(actor.pick(mesh.regions.filter((region) => region !== target)));
    await act(actor, () => sim.world.now < endsAt);
    repair();
    await data.checkCleaned(actor);
  }

  /** Checks the final state, and kills the services, so that the cluster comes to rest. */
  async function converge(actor: Actor): Promise<void> {
    await mesh.catchUp();
    await data.checkConverged(actor);
    for (const { services } of mesh.regions) services.kill();
  }

  return {
    async start(actor) {
      // With one partition, the furthest survivor has all writes of `ap` that any other has.
      const peers = await Promise.all([
        startSite(sim.world, 'us'),
        startSite(sim.world, 'ap', { nodes: 1, partitions: 1 }),
      ]);
      for (const { name, cluster } of peers) clients.set(name, cluster.sdk.connect('app'));
      auditor = actor;
      mesh = new RegionMesh([{ name: 'eu', cluster: sim }, ...peers]);
      await mesh.catchUp();
    },
    actions: data.actions,
    async script(actor) {
      await Promise.all([
        act(actor, () => world.isFaulty),
        disturbSite(actor.pick(mesh.regions.slice(1)), healed),
        ...mesh.regions.map(({ services }) => services.disturb(healed)),
      ]);
      await mesh.catchUp();
    },
    inspect: (copy) => data.inspect(copy),
    async finish(actor) {
      if (!losesRegion) await cleanDespiteCut(actor);
      await converge(actor);
    },
    async audit() {
      if (!losesRegion) return;
      const actor = auditor.fork(world.connect());
      const [survivors, lost] = [mesh.regions.slice(0, 2), mesh.regions[2]!];
      // Only one survivor gets the last write.
      const [ahead, behind] = actor.chance(0.7) ? survivors.toReversed() : survivors;
      ahead!.services.start();
      await data.update(actor, lost.name);
      await mesh.catchUp((source, target) => source === lost && target === ahead);
      await data.read(actor, ahead!.name);
      behind!.services.start();
      for (const { services } of survivors) services.cutOff(lost);
      data.remove(lost.name);
      await mesh.remove(lost);
      await converge(actor);
    },
  };
}
