/**
 * Faults after which a part of the control plane is out of date and must do no harm: a controller that wakes after another has taken
 * over, and an etcd that is restored from a backup. Each has a failover happen meanwhile, so that there is something to be wrong about.
 */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { PartitionRecord } from '#src/common/topology.ts';
import { type ClusterProcess, eventually, processOf, STEP_MS, whenIn, whenLed } from '../cluster/index.ts';
import { findProgram, missingPrograms, runProgram } from '../os/index.ts';
import { nowUs } from '../workload/index.ts';
import { type FaultDriver, linksOf, pick } from './fault.ts';
import { type Act, comes, confirm, metricOf, type Scene, settle, staged } from './scene.ts';

const LOOK_MS = 200;
const PAUSE_MS = 30_000;
/** What is out of date is given so long to do harm, ms: longer than a controller waits for a node that it has not heard. */
const TEMPTED_MS = 4_000;
/** From when a quorum can be heard after a restore until all partitions have leaders, ms. */
const GOES_ON_MS = 5_000;

function stored({ zones }: Scene): Promise<PartitionRecord[]> {
  return eventually('the records in etcd', () => zones.etcd[0]!.records(), STEP_MS);
}

function recordOf(records: readonly PartitionRecord[], partition: number): PartitionRecord | undefined {
  return records.find((record) => record.partition === partition);
}

/** Where routers and nodes do not have the records that etcd has, or replicas have promised something else. */
async function differences(scene: Scene): Promise<string[]> {
  const { cluster } = scene;
  const records = await stored(scene);
  const say = (record?: PartitionRecord) => `epoch ${record?.epoch} led by ${record?.leader?.node}`;
  const found: string[] = [];
  for (const process of cluster.processes) {
    const isNode = cluster.nodes.includes(process);
    const { topology, replicas } = isNode
      ? await cluster.status(process)
      : (await cluster.viewOf(process)).status;
    for (let partition = 0; partition < (topology?.partitions ?? 1); partition += 1) {
      const [own, right] = [recordOf(topology?.records ?? [], partition), recordOf(records, partition)];
      if (say(own) !== say(right) || right?.established !== true)
        found.push(`partition ${partition}: ${process.name} has ${say(own)}, etcd ${say(right)}`);
    }
    for (const { partition, promiseEpoch } of isNode ? replicas : [])
      if (promiseEpoch !== recordOf(records, partition)?.epoch)
        found.push(`partition ${partition}: ${process.name} has promised epoch ${promiseEpoch}`);
  }
  return found;
}

/** Not all are asked at one moment, and leaders may be handed over meanwhile: only what stays is a difference. */
async function demandAgreement(scene: Scene): Promise<void> {
  let cases: string[] = [];
  const agree = async (): Promise<true | null> => {
    cases = await differences(scene).catch((error: unknown) => [String(error)]);
    return cases.length === 0 ? true : null;
  };
  await comes(eventually('one topology', agree, STEP_MS));
  scene.demands.push({ of: 'cases', what: 'differences from the topology in etcd', cases });
}

/** Kills a node and starts it again once others lead. */
async function changeLeaders(scene: Scene, node: ClusterProcess): Promise<void> {
  const cases = (await scene.failOver(node)) === null ? [`none without ${node.name}`] : [];
  scene.demands.push({ of: 'cases', what: 'failovers that did not happen', cases });
  await node.start();
}

/** Resolves with how many writes of a router the topology store has taken. */
function writesOf(router: ClusterProcess): Promise<number> {
  return metricOf(router, /^ringkeep_router_controller_cas_total\{[^}]*"ok"/);
}

/** Resolves with how often each node has taken `router` for the controller. */
function attachments({ cluster }: Scene, router: ClusterProcess): Promise<number[]> {
  return Promise.all(
    cluster.nodes.map(async (node) => {
      const address = linksOf(cluster).address(node.name, router.name);
      return (await node.logged('controller_attached')).filter((line) => line.router === address).length;
    }),
  );
}

/** Resolves with the highest term in which a router has been the controller; 0 if there is none. */
async function lastTermOf(router: ClusterProcess): Promise<number> {
  return Math.max(0, ...(await router.logged('controller_started')).map(({ term }) => Number(term)));
}

async function controllerPaused(scene: Scene): Promise<Act> {
  const { cluster, controller, standby } = scene;
  const lastsMs = scene.outage(PAUSE_MS);
  const node = await scene.busiest();
  const process = processOf(controller.pid);
  confirm(process !== null, `${controller.name} does not run`);
  const play = async (): Promise<string> => {
    const attached = await attachments(scene, controller);
    const written = await writesOf(controller);
    const from = nowUs();
    controller.signal('SIGSTOP');
    await whenIn(process, 'T', '', STEP_MS);
    await comes(cluster.whenController(standby));
    await changeLeaders(scene, node);
    await scene.pause(lastsMs, from);
    const seconds = Math.round((nowUs() - from) / 1e6);
    const successorTerm = await lastTermOf(standby);
    const pausedTerm = await lastTermOf(controller);
    controller.signal('SIGCONT');
    await scene.pause(TEMPTED_MS);
    const writes = Array.from(
      { length: (await writesOf(controller)) - written },
      () => `by ${controller.name}`,
    );
    const again = await attachments(scene, controller);
    const obeying: string[] = [];
    for (const [at, each] of cluster.nodes.entries()) {
      const named = (await cluster.status(each)).topology?.routers?.find((router) => router.controller)?.id;
      if (named !== standby.name || again[at] !== attached[at]) obeying.push(each.name);
    }
    // On an overloaded machine the successor can lose its own lease. A router that then wins a new term may write and be followed.
    const isReelected = (await lastTermOf(controller)) > Math.max(successorTerm, pausedTerm);
    confirm(!isReelected, `${standby.name} lost its lease, and ${controller.name} was elected again`);
    scene.demands.push(
      { of: 'cases', what: 'writes of the woken controller', cases: writes },
      { of: 'cases', what: 'nodes that follow it', cases: obeying },
    );
    await demandAgreement(scene);
    return `${process.pid} was stopped for ${seconds} s, in which ${node.name} was killed and started again`;
  };
  return { target: `${controller.name}, meanwhile ${node.name}`, lastsMs, play };
}

/** Resolves with the records that the backup has: it is taken again if a leader was handed over meanwhile. */
function backUp(scene: Scene, backup: string): Promise<PartitionRecord[]> {
  return eventually('a backup', async (missing) => {
    const before = await stored(scene);
    await runProgram('etcdctl', [...scene.zones.etcd[0]!.endpoint, 'snapshot', 'save', backup]);
    return isDeepStrictEqual(before, await stored(scene)) ? before : missing('records change meanwhile');
  });
}

/** Kills all members of etcd, and makes their directories anew from a backup. */
async function restore({ zones }: Scene, backup: string): Promise<void> {
  // From etcd 3.6 on only the first of the two can do it.
  const tool = findProgram('etcdutl') === null ? 'etcdctl' : 'etcdutl';
  await Promise.all(zones.etcd.map((member) => member.kill()));
  for (const member of zones.etcd) {
    await member.wipe();
    await runProgram(tool, ['snapshot', 'restore', backup, ...member.identity]);
  }
}

/** Resolves with the partitions among these that the controller does not say to be fenced, when it has had time to. */
async function unfenced({ cluster }: Scene, partitions: readonly number[]): Promise<string[]> {
  let left = partitions;
  const areFenced = async (): Promise<true | null> => {
    const views = await Promise.all(cluster.routers.map((router) => cluster.viewOf(router)));
    await delay(LOOK_MS);
    const fenced = views
      .flatMap((view) => view.unavailable)
      .filter(({ reason }) => reason.startsWith('fenced'));
    left = partitions.filter((one) => !fenced.some(({ partition }) => partition === one));
    return left.length === 0 ? true : null;
  };
  await comes(eventually('fenced partitions', areFenced, STEP_MS));
  return left.map((partition) => `partition ${partition}`);
}

async function etcdRestored(scene: Scene): Promise<Act> {
  const { cluster, zones, demands } = scene;
  const node = await scene.busiest();
  const heard = pick(scene.random, cluster.nodes);
  const backup = join(cluster.directory, 'etcd-backup');
  const alarms = async (): Promise<number> => {
    const lines = (await Promise.all(cluster.routers.map((router) => router.logLines()))).flat();
    return lines.filter(({ event }) => event === 'etcd_went_back' || event === 'store_has_forgotten').length;
  };
  const play = async (): Promise<string> => {
    const old = await backUp(scene, backup);
    await changeLeaders(scene, node);
    await settle(cluster);
    const alarmed = await alarms();
    const latest = await stored(scene);
    await restore(scene, backup);
    // A quorum would tell its promises within ms: for the fence to show, the routers hear one node only.
    const isRouter = (name: string): boolean => cluster.routers.some((router) => router.name === name);
    const flows = cluster.nodes.flatMap((each) => (each === heard ? [] : linksOf(cluster).around(each.name)));
    scene.cut(flows.filter(({ from, to }) => isRouter(from) || isRouter(to)));
    for (const member of zones.etcd) member.start();
    await whenLed(zones.etcd);
    const stale = old.filter(({ partition, epoch }) => epoch < recordOf(latest, partition)!.epoch);
    confirm(stale.length > 0, 'no partition has changed since the backup');
    const open = await unfenced(
      scene,
      stale.map(({ partition }) => partition),
    );
    await scene.pause(TEMPTED_MS);
    const written = (await stored(scene))
      .filter(({ partition, revision }) => revision !== recordOf(old, partition)?.revision)
      .map(({ partition, epoch }) => `partition ${partition}, epoch ${epoch}`);
    demands.push(
      {
        of: 'cases',
        what: 'restores that no router logs',
        cases: (await alarms()) > alarmed ? [] : ['this one'],
      },
      { of: 'cases', what: 'outdated partitions that are not fenced', cases: open },
      { of: 'cases', what: 'records written before a quorum is heard', cases: written },
    );
    const from = nowUs();
    scene.heal();
    const isRebuilt = ({ partition, epoch, established }: PartitionRecord): boolean =>
      established && (!recordOf(stale, partition) || epoch > recordOf(latest, partition)!.epoch);
    const to = await scene.whenTold(heard, isRebuilt);
    const what = 'new leaders once a quorum is heard';
    demands.push({ of: 'time', what, limitMs: scene.limit(GOES_ON_MS), from, to });
    await demandAgreement(scene);
    return `etcd has gone back in ${stale.length} partitions; for a while the routers heard ${heard.name} alone`;
  };
  return { target: `etcd, to before the failover of ${node.name}`, lastsMs: 2 * STEP_MS, play };
}

/** Every fault that leaves something out of date. */
export const STALE_CONTROL: readonly FaultDriver[] = [
  staged(
    {
      kind: 'controller-paused',
      text: 'SIGSTOP to the controller for 30 s, in which another one fails a node over',
    },
    controllerPaused,
  ),
  staged(
    {
      kind: 'etcd-restored',
      text: 'etcd is restored from a backup that was taken before a failover',
      missing: () => missingPrograms('etcdctl'),
    },
    etcdRestored,
  ),
];
