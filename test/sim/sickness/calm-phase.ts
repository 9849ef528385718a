/**
 * Checks G13 at the end of an ordinary seed: one node falls sick in a cluster that has settled, with whatever voters, timeouts and
 * distrust the earlier faults have left. Latency is judged only by the directed tests, because these clusters may have slow stores.
 */
import { PROTOCOL_MAX } from '../../../src/common/protocol-versions.ts';
import type { Cluster } from '../cluster.ts';
import type { World } from '../world.ts';
import { CONTROLLER, cutLinks, hungDisk, peerLinks } from './ailments.ts';
import { coveredPartitions } from './oracle.ts';
import { RESUME_MS, WriteProbes } from './write-probes.ts';

const WRITE_EVERY_MS = 200;
/** The node is sick for this long, so that writes must both resume and go on. */
const SICK_MS = RESUME_MS + 1_500;
/** After the fault has ended, all writes are acknowledged within this time. */
const FINISH_MS = 20_000;

/** Runs the phase, unless some process has a version that does not know sick nodes. */
export function runCalmPhase(cluster: Cluster): void {
  const world: World = cluster.world;
  const { nodes, invariants, ghosts } = cluster;
  if (cluster.controller?.topology()?.protocolGate !== PROTOCOL_MAX) return;
  const probes = new WriteProbes(cluster, [{ mode: 'routed', ack: 'quorum' }]);
  const victim = invariants.record(world.pick(ghosts).partition)?.leader?.node ?? world.pick(nodes).id;
  const links = peerLinks(
    victim,
    nodes.map(({ id }) => id),
  );
  const ailment = world.pick([
    hungDisk(victim),
    hungDisk(victim),
    cutLinks(links),
    cutLinks(links.filter(([from]) => from === victim)),
    cutLinks(links.filter(([, to]) => to === victim)),
    cutLinks([...links, [CONTROLLER, victim]]),
  ]);
  const covered = coveredPartitions(cluster, [ailment]);
  if (covered.length === 0) return;
  world.trace(`calm phase: ${ailment.name}`);
  world.count('calm phase with a sick node');
  const since = world.now;
  const end = ailment.begin(cluster);
  probes.start(WRITE_EVERY_MS);
  world.run(since + SICK_MS);
  probes.checkOutages(covered, since, ailment.name);
  probes.stop();
  end();
  world.run(world.now + FINISH_MS, () => probes.isDone);
  world.check(probes.isDone, () => `invariant 13: writes do not end after the calm phase (${ailment.name})`);
}
