/** Runs one scenario of the memory search against real processes, and watches the peak of their resident memory. */
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { eventually } from '../../lab/chaos/cluster/eventually.ts';
import { freePort, HOST } from '../../lab/chaos/cluster/ports.ts';
import { ClusterProcess } from '../../lab/chaos/cluster/process.ts';
import { type ProcessCluster, prepareProcesses } from '../../lab/chaos/cluster/process-cluster.ts';
import { NODE_MEMORY_BYTES } from '../../src/common/limits.ts';
import { keyText } from '../support/encryption.ts';
import { Clients } from './clients.ts';
import { Data } from './data.ts';
import type { Scenario } from './scenario.ts';

const MIB = 1024 * 1024;
const SAMPLE_MS = 100;
/** The clients that begin after the first third of a run, when there is data to read. */
const LATER_CLIENTS = [
  'readers',
  'scanners',
  'views',
  'connections',
  'watches',
  'slowReaders',
  'httpWatches',
] as const;

/** What a run has seen. */
export interface RunResult {
  /** Null if the run has passed. */
  readonly problem: string | null;
  /** The most resident memory of each process, over all its starts. */
  readonly peakMiB: Record<string, number>;
  readonly counts: Record<string, number>;
}

/** Returns the most resident memory that a process has had, or 0 if it has just exited. Needs Linux. */
function peakBytesOf(pid: number): number {
  try {
    return 1024 * Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0);
  } catch (error) {
    if (/ENOENT|ESRCH/.test(`${(error as NodeJS.ErrnoException).code}`)) return 0;
    throw error;
  }
}

function prepareGateway(cluster: ProcessCluster, port: number): ClusterProcess {
  const gateway = new ClusterProcess('gateway', `${HOST}:${port}`, cluster.directory, [
    'gateway',
    '--url',
    cluster.url,
  ]);
  // A gateway has no data directory.
  gateway.wrapLaunch((launch) => ({
    ...launch,
    args: launch.args.toSpliced(launch.args.indexOf('--data'), 2),
  }));
  return gateway;
}

async function causeEvent(cluster: ProcessCluster, event: Scenario['event']): Promise<void> {
  const node = cluster.nodes[0]!;
  if (event === 'join') await cluster.join();
  else if (event === 'scrub')
    await eventually('the start of a scrub', () =>
      cluster.scrub({ run: 0, partitions: [] }).catch(() => null),
    );
  else {
    await node.kill(event === 'crash' ? 'SIGKILL' : 'SIGTERM');
    await node.start();
  }
}

/** Runs a scenario for about `seconds`. It ends early when a process exceeds its budget or exits. */
export async function runScenario(scenario: Scenario, seed: number, seconds: number): Promise<RunResult> {
  await using stack = new AsyncDisposableStack();
  const cluster = await prepareProcesses({
    // A scrub compares replicas.
    nodes: scenario.event === 'scrub' ? 2 : 1,
    spares: scenario.event === 'join' ? 1 : 0,
    partitions: scenario.partitions,
    secure: scenario.hasTls,
    nodeFlags: ['--memory', `${scenario.memoryBytes / MIB}MiB`],
  });
  stack.defer(() => cluster.stop());
  const gateway = scenario.httpWatches > 0 ? prepareGateway(cluster, await freePort()) : null;
  stack.defer(async () => void (await gateway?.kill()));
  const nodes = [...cluster.nodes, ...cluster.spares];
  const processes = [cluster.router, ...nodes, ...(gateway === null ? [] : [gateway])];
  const clients = stack.use(new Clients(cluster, scenario, new Data(scenario, seed)));
  const fail = (problem: string): void => clients.failure.reject(new Error(problem));
  const RINGKEEP_MASTER_KEY = scenario.isEncrypted ? keyText('memory') : undefined;
  for (const each of processes) {
    each.wrapLaunch((launch) => ({ ...launch, env: { ...launch.env, RINGKEEP_MASTER_KEY } }));
    each.onUnexpectedExit = (reason) =>
      void each.logTail(10).then((log) => fail(`${each.name} exited ${reason}:\n${log}`));
  }

  const peakMiB: Record<string, number> = {};
  const measure = (): void => {
    for (const each of processes.filter(({ running }) => running)) {
      const bytes = peakBytesOf(each.pid);
      const budget = nodes.includes(each) ? scenario.memoryBytes : NODE_MEMORY_BYTES.default;
      peakMiB[each.name] = Math.max(peakMiB[each.name] ?? 0, Math.ceil(bytes / MIB));
      if (bytes > budget) fail(`${each.name} exceeded its budget of ${budget / MIB} MiB`);
    }
  };
  stack.use(setInterval(measure, SAMPLE_MS));
  const ending = stack.adopt(new AbortController(), (controller) => controller.abort());
  const third = (): Promise<void> => delay((1_000 * seconds) / 3, undefined, { signal: ending.signal });

  const load = async (): Promise<void> => {
    await cluster.start();
    await cluster.whenHealthy();
    await gateway?.start();
    clients.gatewayAddress = gateway?.address ?? '';
    clients.writers(scenario.writers);
    clients.batches(scenario.batches);
    await third();
    for (const kind of LATER_CLIENTS) if (scenario[kind] > 0) clients[kind](scenario[kind]);
    await third();
    measure();
    await causeEvent(cluster, scenario.event);
    await third();
    measure();
    if (clients.counts.writers === undefined) throw new Error('no put has succeeded');
    if (!(peakMiB.n1! > 0)) throw new Error('the memory of the node could not be read from /proc');
  };
  const problem = await Promise.race([clients.failure.promise, load()]).then(
    () => null,
    (error: Error) => error.message,
  );
  return { problem, peakMiB, counts: { ...clients.counts } };
}
