/**
 * Faults that kill, terminate, pause, stall or starve processes. They target one node, the router, all processes at
 * once, or each node in turn.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '#src/common/errors.ts';
import {
  type ClusterProcess,
  readProcess,
  STEP_TIMEOUT_MS,
  signalIfSame,
  waitForProcessState,
} from '../cluster/index.ts';
import { type ActiveFault, ALWAYS_SUPPORTED, type FaultDriver, pickNode } from './fault.ts';

const CONFIRM_MS = 10_000;
/** The duration of each event loop stall, in ms. */
const STALL_MS = 900;
/** A node that is starved of CPU time alternates between these two periods, in ms. */
const STARVED = { stoppedMs: 450, runningMs: 50 };

/** A module for `--import` that blocks the process's event loop on SIGUSR2. Other threads keep running. */
export const STALL_HOOK = `data:text/javascript,process.on("SIGUSR2",()=>{const end=Date.now()+${STALL_MS};while(Date.now()<end);})`;

/** Terminates processes, and restarts them when the fault is undone. */
async function stopProcesses(
  processes: readonly ClusterProcess[],
  target: string,
  signal: 'SIGKILL' | 'SIGTERM',
): Promise<ActiveFault> {
  const pids = processes.map(({ pid }) => pid);
  // A graceful shutdown after SIGTERM may take longer than the fault is meant to last, so the processes'
  // exits are not awaited here.
  const ended = Promise.all(
    processes.map(async (process) => {
      if (signal === 'SIGTERM') return process.stop(signal, async (problem) => problem);
      await process.kill(signal);
      return '';
    }),
  );
  const confirmed = ended.then((problems) => {
    const problem = problems.find((text) => text !== '');
    if (problem !== undefined) throw new RingkeepError('NOT_READY', problem);
    return `${signal} terminated ${pids.join(', ')}`;
  });
  confirmed.catch(() => {});
  const undo = async (): Promise<void> => {
    await ended;
    await Promise.all(processes.map((process) => process.ensureRunning()));
  };
  return { target, cutOff: [], confirmed, undo };
}

const kill: FaultDriver = {
  kind: 'kill',
  family: 'process',
  group: 'restart',
  text: 'SIGKILL to one node, which is restarted',
  unsupportedReason: ALWAYS_SUPPORTED,
  inject: async (context) => {
    const node = await pickNode(context);
    return { ...(await stopProcesses([node], node.name, 'SIGKILL')), impairment: { nodes: [node.name] } };
  },
};

const killAll: FaultDriver = {
  kind: 'kill-all',
  family: 'process',
  group: 'restart',
  text: 'SIGKILL to all nodes and the router at once',
  unsupportedReason: ALWAYS_SUPPORTED,
  inject: ({ cluster }) => stopProcesses(cluster.processes, 'all', 'SIGKILL'),
};

const killRouter: FaultDriver = {
  kind: 'kill-router',
  family: 'process',
  group: 'restart',
  text: 'SIGKILL to the router, which runs the controller and the topology store',
  unsupportedReason: ALWAYS_SUPPORTED,
  inject: ({ cluster }) =>
    stopProcesses(cluster.routers, cluster.routers.map(({ name }) => name).join(' '), 'SIGKILL'),
};

const terminate: FaultDriver = {
  kind: 'terminate',
  family: 'process',
  group: 'restart',
  planned: true,
  text: 'SIGTERM to one node, which hands over leadership, exits and is restarted',
  unsupportedReason: ALWAYS_SUPPORTED,
  inject: async (context) => {
    const node = await pickNode(context);
    return stopProcesses([node], node.name, 'SIGTERM');
  },
};

const pause: FaultDriver = {
  kind: 'pause',
  family: 'process',
  group: 'stop',
  text: 'SIGSTOP to one node, then SIGCONT',
  unsupportedReason: ALWAYS_SUPPORTED,
  inject: async (context) => {
    const node = await pickNode(context);
    const process = readProcess(node.pid);
    if (process === null) throw new RingkeepError('NOT_READY', `${node.name} is not running`);
    node.signal('SIGSTOP');
    const confirmed = waitForProcessState(process, 'T', `${process.pid} is stopped`, CONFIRM_MS);
    const undo = async (): Promise<void> => node.signal('SIGCONT');
    return { target: node.name, cutOff: [], impairment: { nodes: [node.name] }, confirmed, undo };
  },
};

const starve: FaultDriver = {
  kind: 'starve',
  family: 'process',
  group: 'stop',
  text: `one node gets a tenth of the CPU time: it is repeatedly stopped for ${STARVED.stoppedMs} ms`,
  unsupportedReason: ALWAYS_SUPPORTED,
  inject: async (context) => {
    const node = await pickNode(context);
    const process = readProcess(node.pid);
    if (process === null) throw new RingkeepError('NOT_READY', `${node.name} is not running`);
    let ended = false;
    const task = (async () => {
      while (!ended) {
        signalIfSame(process, 'SIGSTOP');
        await delay(STARVED.stoppedMs);
        signalIfSame(process, 'SIGCONT');
        await delay(STARVED.runningMs);
      }
    })();
    const proof = `${process.pid} is stopped for ${STARVED.stoppedMs} ms at a time`;
    const confirmed = waitForProcessState(process, 'T', proof, CONFIRM_MS);
    const undo = async (): Promise<void> => {
      ended = true;
      await task;
    };
    const impairment = { nodes: [node.name], delayMs: STARVED.stoppedMs };
    return { target: node.name, cutOff: [], impairment, confirmed, undo };
  },
};

/** Resolves with the response time of a node's health endpoint, in ms. */
async function measureResponseMs(node: ClusterProcess): Promise<number> {
  const start = performance.now();
  await node.httpGet('/healthz', CONFIRM_MS);
  return performance.now() - start;
}

async function confirmStall(node: ClusterProcess, isEnded: () => boolean): Promise<string> {
  const until = performance.now() + CONFIRM_MS;
  let slowestMs = 0;
  while (slowestMs < STALL_MS / 3) {
    if (isEnded() || performance.now() > until)
      throw new RingkeepError(
        'NOT_READY',
        `${node.name} did not stall: its slowest response took ${Math.round(slowestMs)} ms`,
      );
    slowestMs = Math.max(slowestMs, await measureResponseMs(node));
    await delay(20);
  }
  return `${node.name} responded only after ${Math.round(slowestMs)} ms`;
}

const stall: FaultDriver = {
  kind: 'stall',
  family: 'process',
  text: `the event loop of one node stalls repeatedly for ${STALL_MS} ms; its threads keep running`,
  unsupportedReason: ALWAYS_SUPPORTED,
  inject: async (context) => {
    const node = await pickNode(context);
    let ended = false;
    const task = (async () => {
      while (!ended) {
        // SIGUSR2 would terminate a node that is still starting and has not installed the signal handler of
        // STALL_HOOK yet.
        if (node.ready) node.signal('SIGUSR2');
        await delay(STALL_MS + 100 + context.random.next() * 400);
      }
    })();
    const confirmed = confirmStall(node, () => ended);
    confirmed.catch(() => {});
    const undo = async (): Promise<void> => {
      ended = true;
      await task;
    };
    const impairment = { nodes: [node.name], delayMs: STALL_MS };
    return { target: node.name, cutOff: [], impairment, confirmed, undo };
  },
};

const rolling: FaultDriver = {
  kind: 'rolling-restart',
  family: 'process',
  group: 'restart',
  planned: true,
  text: 'SIGTERM to the nodes one after the other, each restarted before the next is stopped',
  unsupportedReason: ALWAYS_SUPPORTED,
  inject: async ({ cluster }) => {
    const done: string[] = [];
    const task = (async () => {
      for (const node of [...cluster.nodes]) {
        const { pid } = node;
        await node.restart();
        done.push(`pid ${pid} to ${node.pid}`);
        // Stop the rolling restart if a concurrent fault keeps the cluster from becoming healthy.
        const isHealthy = await cluster.whenHealthy(STEP_TIMEOUT_MS).then(
          () => true,
          () => false,
        );
        if (!isHealthy) break;
      }
      return `new processes: ${done.join(', ')}`;
    })();
    task.catch(() => {});
    const undo = async (): Promise<void> => {
      await task.catch(() => {});
      await Promise.all(cluster.nodes.map((node) => node.ensureRunning()));
    };
    const extraDurationMs = cluster.nodes.length * STEP_TIMEOUT_MS;
    return { target: 'all nodes in turn', cutOff: [], confirmed: task, extraDurationMs, undo };
  },
};

/** All process faults for a cluster started by the run. */
export const PROCESS_FAULTS: readonly FaultDriver[] = [
  kill,
  killAll,
  killRouter,
  terminate,
  pause,
  stall,
  starve,
  rolling,
];
