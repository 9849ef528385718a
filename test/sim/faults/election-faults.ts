/**
 * Faults of clusters whose controller has a lease: it is killed, paused, deaf or has a slow clock; etcd is slow, without a quorum or
 * restored; a zone is cut off. In other clusters they do nothing.
 */
import type { SimController } from '../servers/sim-controller.ts';
import { EMPTY_ETCD, ETCD, type SimEtcd } from '../servers/sim-etcd.ts';
import { whenMayLoseRecords } from './control-faults.ts';
import type { Fault, Injection } from './injection.ts';
import { bothWays, cutFor } from './network-faults.ts';

/** A fault that needs etcd. */
function etcdFault(inject: (injection: Injection, etcd: SimEtcd) => boolean): Fault {
  return (injection) => injection.cluster.etcd !== null && inject(injection, injection.cluster.etcd);
}

/** A fault of the elected router that runs a controller. It waits up to a second for one. */
function controllerFault(
  inject: (injection: Injection, chosen: SimController, etcd: SimEtcd) => boolean,
): Fault {
  return etcdFault((injection, etcd) => {
    const poll = (triesLeft: number): void => {
      const chosen = injection.cluster.controllers.find(({ id }) => id === etcd.keys.electionKey?.router);
      if (chosen?.isActive === true && !chosen.process.paused) {
        if (inject(injection, chosen, etcd)) injection.markEffective();
      } else if (triesLeft > 0) injection.unlessHealed(50, () => poll(triesLeft - 1));
    };
    poll(20);
    return false;
  });
}

/** Kills the controller, or stops it so that it gives its lease up; then kills a node, before or soon after another takes over. */
export const killController = controllerFault((injection, chosen, { leaseMs }) => {
  if (injection.chance(0.25)) chosen.election!.leave();
  chosen.crash();
  injection.later(injection.between(1, 4) * leaseMs, () => chosen.running || chosen.start());
  injection.unlessHealed(injection.between(0, 1.5) * leaseMs, () => {
    const node = injection.pickVictim();
    if (!node.running) return;
    injection.restart(node, 'power', 3_000);
    injection.markEffective();
  });
  return false;
});

/**
 * Pauses the controller, usually beyond its lease, and often while etcd's confirmation of its election is in
 * flight.
 */
export const pauseController = controllerFault((injection, chosen, etcd) => {
  const { world, controllers } = injection.cluster;
  const { process, election } = chosen;
  const awaitsRead = injection.chance(0.5);
  const durationMs = injection.between(0.7, 2.5) * etcd.leaseMs;
  const wake = (): void => {
    if (chosen.process !== process || !process.paused) return;
    world.trace(`${chosen.id}: resumed`);
    if (controllers.some((other) => other !== chosen && other.isActive))
      world.count('controller woke after a takeover');
    process.resume();
  };
  const pause = (): void => {
    if (chosen.process !== process || !chosen.isActive || process.paused) return;
    if (awaitsRead && !election!.isReading) return injection.unlessHealed(1, pause);
    world.trace(`${chosen.id}: paused`);
    process.paused = true;
    injection.markEffective();
    // Its proxy cannot be paused: it is as silent.
    isolateHosts(injection, 'pause', [routerOf(injection, chosen)], durationMs);
    injection.later(durationMs, wake);
  };
  pause();
  return false;
});

/** Slows the controller's clock, so that it renews too late and does not know; often it cannot learn it from etcd either. */
export const slowClock = controllerFault((injection, { id, process }, { leaseMs }) => {
  const rate = injection.between(0.05, 0.4);
  const durationMs = injection.between(1.5, 4) * leaseMs;
  injection.trace(`the clock of ${id} runs at ${rate.toFixed(2)}`);
  process.setRate(rate);
  injection.later(durationMs, () => process.setRate(1));
  if (injection.chance(0.7)) cutFor(injection, 'slow clock', bothWays(id, ETCD), durationMs);
  // Without etcd it has little to say, but to a node that attaches.
  for (const node of injection.cluster.nodes)
    injection.unlessHealed(injection.between(leaseMs, durationMs), () =>
      injection.cluster.control.close(id, node.id),
    );
  return true;
});

/** Cuts the controller off from all nodes, or most, but not from etcd. */
export const deafController = controllerFault((injection, { id }) => {
  const { nodes } = injection.cluster;
  const spared = injection.chance(0.3) ? injection.pick(nodes) : null;
  const links = nodes.filter((node) => node !== spared).flatMap((node) => bothWays(node.id, id));
  return cutFor(injection, `deafness of ${id}`, links, injection.between(2_200, 4_000));
});

/** Lets etcd take its time: sometimes more than a call waits. */
export const slowEtcd = etcdFault((injection, etcd) => {
  etcd.slowMs = injection.between(0.05, 0.6) * etcd.leaseMs;
  injection.trace(`etcd takes up to ${etcd.slowMs.toFixed(0)} ms each way`);
  injection.later(injection.between(200, 2_000), () => {
    etcd.slowMs = 0;
  });
  return true;
});

/** Takes etcd's quorum away for longer than a lease. */
export const noQuorum = etcdFault((injection, etcd) => {
  loseQuorum(injection, etcd, injection.between(1, 4) * etcd.leaseMs);
  return true;
});

function loseQuorum(injection: Injection, etcd: SimEtcd, durationMs: number): void {
  injection.trace(`etcd has no quorum for ${durationMs.toFixed(0)} ms`);
  etcd.outages += 1;
  injection.unlessHealed(durationMs, () => {
    etcd.outages -= 1;
  });
}

/** Restores etcd from a backup, with its leases, terms and revision, or empties it, while all routers run. */
export const staleEtcd = etcdFault((injection, etcd) => {
  const { cluster } = injection;
  whenMayLoseRecords(injection, () => {
    const formed = etcd.backups.filter(({ topology }) => topology.entries.has('cluster'));
    const isEmptied = injection.chance(0.1);
    const backup = isEmptied
      ? EMPTY_ETCD
      : injection.pick(injection.chance(0.5) ? formed : formed.slice(-12));
    const action = isEmptied ? 'emptied' : 'restored';
    injection.trace(`etcd is ${action}, from revision ${etcd.keys.revision} to ${backup.keys.revision}`);
    cluster.world.count(`etcd ${action}`);
    injection.markEffective();
    etcd.restore(backup);
    cluster.restoreEntries(backup.topology);
    if (injection.chance(0.3)) loseQuorum(injection, etcd, injection.between(0, 1.5) * etcd.leaseMs);
  });
  return false;
});

/** Cuts a zone off: its nodes, and a router that loses etcd too. If etcd's leader was there, the others have to elect one. */
export const zone = etcdFault((injection, etcd) => {
  const { nodes, controllers, shape, world } = injection.cluster;
  const victim = injection.pickVictim();
  const within = shape.zones === 1 ? [victim] : nodes.filter(({ place }) => place.zone === victim.place.zone);
  const chosen = injection.pick(controllers);
  if (chosen.isActive) world.count('zone of the controller cut off');
  const inside = [...within.map(({ id }) => id), chosen.id, routerOf(injection, chosen)];
  isolateHosts(injection, 'loss of a zone', inside, injection.between(1, 3) * etcd.leaseMs + 500);
  if (injection.chance(0.33)) loseQuorum(injection, etcd, injection.between(0.5, 1) * etcd.leaseMs);
  return true;
});

/** The place of the proxy that shares a process with a controller. */
function routerOf({ cluster }: Injection, controller: SimController): string {
  return cluster.routers[cluster.controllers.indexOf(controller)]!.id;
}

/** Cuts places off from all others, clients and etcd included. */
function isolateHosts(
  injection: Injection,
  label: string,
  inside: readonly string[],
  durationMs: number,
): void {
  const { nodes, controllers, routers, clients } = injection.cluster;
  const links = [ETCD, ...[...nodes, ...controllers, ...routers, ...clients].map(({ id }) => id)]
    .filter((host) => !inside.includes(host))
    .flatMap((host) => inside.flatMap((cut) => bothWays(cut, host)));
  cutFor(injection, label, links, durationMs);
}
