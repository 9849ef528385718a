/** The faults of consumers.test.ts. Each one resolves when it has been undone. */
import { setTimeout as delay } from 'node:timers/promises';
import { confirmCut } from '../../../lab/chaos/faults/splits.ts';
import { type ClusterProcess, type ProcessCluster, partitionsLedBy } from '../../support/processes.ts';
import { eventually } from '../../support/wait.ts';
import type { WorkerProcess } from '../../support/worker-process.ts';
import { SETTINGS } from './workload.ts';

/** A worker is paused for this long, so that its claims and its lease expire. */
const PAUSE_MS = 2 * SETTINGS.claimMs;

/** The cluster and processes that a fault acts on. */
export interface Scene {
  readonly cluster: ProcessCluster;
  /** The worker that was drawn for this round. */
  readonly worker: WorkerProcess;
  /** The number of times that each event has happened. */
  readonly events: ReadonlyMap<string, number>;
}

type Fault = (scene: Scene) => Promise<void>;

/** Returns a fault of the node that leads the most partitions. It lasts until they all have other leaders. */
function nodeFault(
  inject: (node: ClusterProcess, cluster: ProcessCluster) => unknown,
  undo: (node: ClusterProcess, cluster: ProcessCluster) => unknown,
): Fault {
  return async ({ cluster }) => {
    const topology = await cluster.topology();
    const led = ({ name }: ClusterProcess): number => partitionsLedBy(topology, name).length;
    const node = cluster.nodes.toSorted((one, other) => led(other) - led(one))[0]!;
    await inject(node, cluster);
    await cluster.waitForFailover(node);
    await undo(node, cluster);
    await cluster.whenHealthy();
  };
}

/** Returns a fault that pauses a worker between the start of a handler and its `complete`, which must then be refused. */
function pauseBeforeComplete(kind: 'message' | 'change'): Fault {
  return async ({ worker, events }) => {
    worker.tell(kind);
    await eventually(`a pause in a ${kind}`, () => events.has(`${kind} paused its worker`) || null);
    await delay(PAUSE_MS);
    worker.signal('SIGCONT');
  };
}

/** Faults that happen once, while nothing else kills their worker. */
export const AIMED_FAULTS: Readonly<Record<string, Fault>> = {
  'pause in a message': pauseBeforeComplete('message'),
  'pause in a change': pauseBeforeComplete('change'),
  'deploy in a message': async ({ worker }) => {
    const { kills } = worker;
    worker.tell('deploy');
    await eventually('a deployment', () => worker.kills > kills || null);
  },
};

/** Faults that may happen at any moment. */
export const RANDOM_FAULTS: Readonly<Record<string, Fault>> = {
  'kill a worker': ({ worker }) => worker.kill(),
  'pause a worker': async ({ worker }) => {
    worker.signal('SIGSTOP');
    await delay(PAUSE_MS);
    worker.signal('SIGCONT');
  },
  'kill a node': nodeFault(
    (node) => node.kill(),
    (node) => node.start(),
  ),
  'pause a node': nodeFault(
    (node) => node.signal('SIGSTOP'),
    (node) => node.signal('SIGCONT'),
  ),
  'isolate a node': nodeFault(
    ({ name }, { links }) => confirmCut(links!.setShape(links!.flowsAround(name), { cut: true })),
    (_, { links }) => links!.heal(),
  ),
  'kill the router': async ({ cluster }) => {
    await cluster.router.kill();
    await cluster.router.start();
    await cluster.whenHealthy();
  },
};
