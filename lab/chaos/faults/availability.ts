/**
 * Losses that a cluster in zones has to get over within a bound: of a router, of the controller and a node, of etcd's leader and of its
 * quorum, of a whole zone. What they share is in scene.ts; what comes back out of date is in stale-control.ts.
 */
import {
  type ClusterProcess,
  type EtcdMember,
  eventually,
  makeLeader,
  STEP_MS,
  whenLed,
} from '../cluster/index.ts';
import { nowUs } from '../workload/index.ts';
import { type FaultDriver, pickSome } from './fault.ts';
import { type Act, comes, confirm, metricOf, type Scene, staged } from './scene.ts';
import { silent } from './splits.ts';

/** The bounds, ms. */
const OPERATION_MS = 1_000;
const NEW_LEADERS_MS = 4_000;
const AFTER_ETCD_MS = 5_000;
const ZONE_MS = 4_000;
const CONTROLLER_ZONE_MS = 8_000;

const LOOK_MS = 500;
const NO_QUORUM_MS = 60_000;
/** A zone stays cut off for so long beyond its bound, ms: the heal must not be what meets it. */
const BEYOND_MS = 2_000;
/** Of a read that tells whether etcd is back, ms: one that was sent before it had a leader waits in vain. */
const IS_BACK_MS = 200;

const names = (all: readonly { readonly name: string }[]): string => all.map(({ name }) => name).join(' ');

/** Reads and writes go on, until another blow at `until` if there is one. */
function demandService(scene: Scene, until?: number): void {
  const end = until === undefined ? {} : { until };
  scene.demands.push(
    { of: 'failures', what: 'failed operations', ...end },
    { of: 'slowest', what: 'slowest operation', limitMs: scene.limit(OPERATION_MS), ...end },
  );
}

async function routerDies(scene: Scene, router: ClusterProcess): Promise<Act> {
  // After an earlier fault they take a moment to come back.
  const sessions = async (missing: (text: string) => null): Promise<number | null> =>
    (await metricOf(router, /^ringkeep_router_sessions\b/)) || missing('none is connected');
  const carried = await eventually(`clients of ${router.name}`, sessions);
  const play = async (): Promise<string> => {
    const { pid } = router;
    const from = nowUs();
    await router.kill('SIGKILL');
    demandService(scene);
    const left = scene.cluster.routers.find((other) => other !== router)!;
    const to = (await comes(scene.cluster.whenController(left))) ? nowUs() : null;
    if (router === scene.controller)
      scene.demands.push({
        of: 'time',
        what: 'another controller',
        limitMs: scene.limit(NEW_LEADERS_MS),
        from,
        to,
      });
    return `SIGKILL has ended ${pid}, with ${carried} connections of clients`;
  };
  return { target: router.name, play };
}

async function controllerAndNodeDie(scene: Scene): Promise<Act> {
  const { controller } = scene;
  const node = await scene.busiest();
  const play = async (): Promise<string> => {
    const pids = [controller.pid, node.pid];
    // The node at once: all of the lease is still to run out.
    await controller.kill('SIGKILL');
    const from = nowUs();
    const to = await scene.failOver(node);
    scene.demands.push({ of: 'time', what: 'new leaders', limitMs: scene.limit(NEW_LEADERS_MS), from, to });
    return `SIGKILL has ended ${pids.join(', then ')}`;
  };
  return { target: `${controller.name}, then ${node.name}`, play };
}

/** Waits until etcd serves again, and kills a node in that moment. */
async function failOverWhenBack(scene: Scene, witness: EtcdMember, node: ClusterProcess): Promise<void> {
  await eventually('a quorum of etcd', () => witness.records(IS_BACK_MS), STEP_MS);
  const from = nowUs();
  demandService(scene, from);
  const to = await scene.failOver(node);
  const what = 'new leaders once etcd is back';
  scene.demands.push({ of: 'time', what, limitMs: scene.limit(AFTER_ETCD_MS), from, to });
}

async function etcdLeaderDies(scene: Scene): Promise<Act> {
  const leader = await whenLed(scene.zones.etcd);
  const others = scene.zones.etcd.filter((member) => member !== leader);
  const node = await scene.busiest();
  const play = async (): Promise<string> => {
    const { pid } = leader;
    await leader.kill();
    const next = await whenLed(others);
    await failOverWhenBack(scene, next, node);
    return `SIGKILL has ended ${pid}; ${next.name} leads etcd in its place`;
  };
  return { target: `${leader.name}, then ${node.name}`, play };
}

async function etcdWithoutQuorum(scene: Scene): Promise<Act> {
  const [left, ...gone] = pickSome(scene.random, scene.zones.etcd, 3) as [EtcdMember, ...EtcdMember[]];
  const lastsMs = scene.outage(NO_QUORUM_MS);
  const node = await scene.busiest();
  const play = async (): Promise<string> => {
    await Promise.all(gone.map((member) => member.kill()));
    const from = nowUs();
    const troubled = async (missing: (text: string) => null): Promise<true | null> => {
      await scene.pause(LOOK_MS);
      const all = await Promise.all(scene.cluster.routers.map((router) => scene.cluster.viewOf(router)));
      return all.every((view) => view.storeTrouble !== '' && !view.isController) || missing('one has not');
    };
    await eventually('routers that have lost etcd', troubled, STEP_MS);
    confirm((await left.records()) === null, `${left.name} still reads`);
    await scene.pause(lastsMs, from);
    const seconds = Math.round((nowUs() - from) / 1e6);
    for (const member of gone) member.start();
    await failOverWhenBack(scene, left, node);
    return `${left.name} was alone for ${seconds} s and could not read; no router was the controller`;
  };
  return { target: `${names(gone)}, then ${node.name}`, lastsMs, play };
}

/** Cuts the zone of `router` off. etcd's leader is put beside the controller first, so that the zone has both or neither. */
async function zoneCut(scene: Scene, router: ClusterProcess, boundMs: number): Promise<Act> {
  const { cluster, zones } = scene;
  const memberBeside = (process: ClusterProcess) =>
    zones.etcd.find((one) => zones.of(one) === zones.of(process))!;
  await makeLeader(zones.etcd, memberBeside(scene.controller));
  confirm((await cluster.viewOf(scene.controller)).isController, 'the controller has changed');
  const zone = zones.of(router);
  const member = memberBeside(router);
  const nodes = cluster.nodes.filter((node) => zones.of(node) === zone);
  const limitMs = scene.limit(boundMs);
  const play = async (): Promise<string> => {
    const from = nowUs();
    const flows = zones.border(zone);
    scene.cut(flows);
    scene.demands.push(
      { of: 'writes', what: 'longest wait for a write', limitMs },
      { of: 'losses', what: 'acknowledged writes lost' },
    );
    const held = await silent(flows);
    await scene.pause(limitMs + BEYOND_MS, from);
    // By their own word too: a link that leads past the proxies would show here.
    const leader = await whenLed(zones.etcd.filter((other) => other !== member));
    confirm((await member.status())?.leader === null, `${member.name} still has a leader`);
    const { storeTrouble, isController } = await cluster.viewOf(router);
    confirm(storeTrouble !== '' && !isController, `${router.name} still reaches etcd`);
    return `${held}; ${member.name} has no leader, ${router.name} no etcd; ${leader.name} leads outside`;
  };
  const target = `zone ${zone}: ${names([...nodes, router, member])}`;
  return { target, cutOff: nodes.map(({ name }) => name), lastsMs: limitMs, play };
}

/** Every loss that has a bound. */
export const LOSSES: readonly FaultDriver[] = [
  staged({ kind: 'router-dies', text: 'SIGKILL to the router that is not the controller' }, (scene) =>
    routerDies(scene, scene.standby),
  ),
  staged({ kind: 'controller-dies', text: 'SIGKILL to the router that is the controller' }, (scene) =>
    routerDies(scene, scene.controller),
  ),
  staged(
    { kind: 'controller-and-node-die', text: 'SIGKILL to the controller, and at once to a node' },
    controllerAndNodeDie,
  ),
  staged(
    { kind: 'etcd-leader-dies', text: 'SIGKILL to the leader of etcd, and to a node when it has another' },
    etcdLeaderDies,
  ),
  staged(
    {
      kind: 'etcd-no-quorum',
      text: 'two members of etcd are dead for a minute; SIGKILL to a node when it is back',
    },
    etcdWithoutQuorum,
  ),
  staged(
    {
      kind: 'zone-cut',
      text: 'a zone with a node, a router and a member of etcd is cut off, also from clients',
      cutsClients: true,
    },
    (scene) => zoneCut(scene, scene.standby, ZONE_MS),
  ),
  staged(
    {
      kind: 'zone-cut-controller',
      text: 'the zone with the controller and the leader of etcd is cut off',
      cutsClients: true,
    },
    (scene) => zoneCut(scene, scene.controller, CONTROLLER_ZONE_MS),
  ),
];
