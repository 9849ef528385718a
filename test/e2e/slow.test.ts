/** `ringkeep slow` names the cause of each fault that is injected into a cluster of real processes. */
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { TamperedCalls } from '../../lab/chaos/os/index.ts';
import { connect, type SlowRequest, type SlowRequests } from '../../src/client/index.ts';
import { runCommand } from '../support/command.ts';
import { type ClusterProcess, type ProcessCluster, prepareCluster } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const PRELOAD = fileURLToPath(new URL('../support/stall-on-signal.cjs', import.meta.url));
const KEY = 'a-secret-key';
const STALL_MS = 400;

interface Scene {
  readonly cluster: ProcessCluster;
  readonly leader: ClusterProcess;
  readonly followers: readonly string[];
}

/** Starts a cluster with one partition, and a client that writes to it until the test ends. */
async function startUnderLoad(mode: 'routed' | 'direct' = 'routed'): Promise<Scene> {
  const cluster = await prepareCluster({ partitions: 1, links: true });
  for (const process of cluster.processes)
    process.wrapLaunch((launch) => ({
      ...launch,
      env: { ...launch.env, NODE_OPTIONS: `--require ${PRELOAD}` },
    }));
  await cluster.start();
  const leader = cluster.node((await cluster.whenHealthy()).records[0]!.leader!.node);
  const db = await connect(cluster.url, { mode });
  for (let warmUp = 0; warmUp < 20; warmUp++) await db.put(KEY, 'a-secret-value');
  let isRunning = true;
  const load = (async () => {
    // A failure is not the subject here, and the cluster is stopped before this loop.
    while (isRunning) await db.put(KEY, 'a-secret-value', { timeoutMs: 3_000 }).catch(() => delay(10));
  })();
  onTestFinished(async () => {
    isRunning = false;
    await load;
    await db.close();
  });
  return {
    cluster,
    leader,
    followers: cluster.nodes.map(({ name }) => name).filter((id) => id !== leader.name),
  };
}

/**
 * Injects a fault, and returns the slowest request that `seenBy` recorded from then on. A busy machine adds slow
 * requests of its own, but shorter ones. With `repeats`, the fault is injected again until a request has met it.
 */
async function slowestAfter(
  { cluster }: Scene,
  seenBy: string,
  inject: () => Promise<unknown>,
  repeats = false,
): Promise<SlowRequest> {
  const since = Date.now();
  await inject();
  return eventually(`a slow request at ${seenBy}`, async (notYet) => {
    const { stdout, stderr } = await runCommand(['slow', '--url', cluster.url, '--json', '--limit', '256']);
    expect(stderr).toBe('');
    expect(stdout).not.toContain('secret');
    const [slowest] = (JSON.parse(stdout) as SlowRequests).requests
      .filter(
        ({ time, process, durationMs }) =>
          time >= since && process === seenBy && durationMs >= STALL_MS * 0.8,
      )
      .sort((a, b) => b.durationMs - a.durationMs);
    if (slowest === undefined && repeats) await inject();
    return slowest ?? notYet(stdout);
  });
}

async function pause(process: ClusterProcess): Promise<void> {
  process.signal('SIGSTOP');
  await delay(STALL_MS);
  process.signal('SIGCONT');
}

it('names a paused leader, in the list and in the log', async () => {
  const scene = await startUnderLoad();
  const { cluster, leader } = scene;
  const slowest = await slowestAfter(scene, 'router', () => pause(leader));
  expect(slowest).toMatchObject({
    operation: 'put',
    stage: 'stall',
    causes: ['paused'],
    stalledProcess: leader.name,
  });
  const { stdout } = await runCommand(['slow', '--url', cluster.url]);
  expect(stdout).toMatch(new RegExp(`router +put +0 +1 +\\d+ ms +stall \\d+ ms +${leader.name} was paused`));
  for (const process of [cluster.router, leader]) {
    const lines = await process.logged('slow_request');
    expect(lines).toContainEqual(
      expect.objectContaining({ level: 'warn', stage: 'stall', causes: ['paused'] }),
    );
    expect(JSON.stringify(lines)).not.toContain('secret');
  }
});

it('names a paused leader whose client bypasses the router', async () => {
  const scene = await startUnderLoad('direct');
  const slowest = await slowestAfter(scene, scene.leader.name, () => pause(scene.leader));
  expect(slowest).toMatchObject({ role: 'node', stage: 'stall', causes: ['paused'] });
});

it('names a paused router', async () => {
  const scene = await startUnderLoad();
  // A router that is paused while it writes a reply has already timed that request, and the only client sends no other.
  const slowest = await slowestAfter(scene, 'router', () => pause(scene.cluster.router), true);
  expect(slowest).toMatchObject({ stage: 'stall', causes: ['paused'], stalledProcess: 'router' });
});

it('names a slow disk', async () => {
  const scene = await startUnderLoad();
  const slowest = await slowestAfter(scene, 'router', async () => {
    const how = `delay_enter=${STALL_MS * 1_000}`;
    const calls = await TamperedCalls.attach(scene.leader.pid, { calls: ['fsync', 'fdatasync'], how });
    onTestFinished(() => calls.detach());
  });
  expect(slowest).toMatchObject({ stage: 'fsync', causes: ['slow_fsync'], node: scene.leader.name });
});

it('names a slow link to the followers', async () => {
  const scene = await startUnderLoad();
  const { cluster, leader, followers } = scene;
  const flows = followers.map((follower) => cluster.links!.flow(leader.name, follower));
  const slowest = await slowestAfter(scene, 'router', async () =>
    cluster.links!.setShape(flows, { delayMs: STALL_MS }),
  );
  expect(slowest).toMatchObject({ stage: 'replication', causes: ['slow_follower'] });
  expect(followers).toContain(slowest.follower);
});

it.each([
  ['a blocked event loop', 'SIGUSR2', 'event_loop'],
  ['a garbage collection', 'SIGWINCH', 'gc'],
] as const)('names %s', async (_name, signal, cause) => {
  const scene = await startUnderLoad();
  const slowest = await slowestAfter(scene, 'router', async () => scene.leader.signal(signal));
  expect(slowest).toMatchObject({ stage: 'stall', causes: [cause], stalledProcess: scene.leader.name });
});

it('names a garbage collection in the router', async () => {
  const scene = await startUnderLoad();
  // If the only request is still in the socket, the router counts the stall only from its next slow tick on.
  const slowest = await slowestAfter(
    scene,
    'router',
    async () => scene.cluster.router.signal('SIGWINCH'),
    true,
  );
  expect(slowest).toMatchObject({ stage: 'stall', causes: ['gc'], stalledProcess: 'router' });
});

it('names a failover, and the node that it could not ask', async () => {
  const scene = await startUnderLoad();
  const { cluster, leader } = scene;
  const slowest = await slowestAfter(scene, 'router', async () => {
    leader.signal('SIGSTOP');
    await cluster.waitForFailover(leader);
  });
  expect(slowest.causes[0]).toBe('failover');
  const { status, stdout } = await runCommand(['slow', '--url', cluster.url]);
  expect([status, stdout]).toEqual([3, expect.stringContaining(`No data from ${leader.name}: `)]);
});

it('exports histograms that count every call, and follows --slow-request-ms', async () => {
  const flags = ['--slow-request-ms', '3600000'];
  const cluster = await prepareCluster({ nodes: 1, partitions: 1, nodeFlags: flags, routerFlags: flags });
  await cluster.start();
  await cluster.whenHealthy();
  const db = await connect(cluster.url);
  onTestFinished(() => db.close());
  await db.put(KEY, 1);
  const calls = Array.from({ length: 300 }, (_, at) =>
    at % 3 === 0 ? db.delete(`k${at}`) : db.put(`k${at}`, at),
  );
  await Promise.all([...calls, pause(cluster.nodes[0]!)]);
  for (const [role, process] of [
    ['router', cluster.router],
    ['node', cluster.nodes[0]!],
  ] as const) {
    const { text } = await process.httpGet('/metrics', 10_000);
    const name = `ringkeep_${role}_request_duration_seconds`;
    expect(text).toContain(`# TYPE ${name} histogram`);
    expect(text).toMatch(new RegExp(`^${name}_count{operation="put",.*} 201$`, 'm'));
    expect(text).toMatch(new RegExp(`^${name}_bucket{operation="delete",le="\\+Inf",.*} 100$`, 'm'));
    if (role === 'node')
      expect(text).toMatch(/^ringkeep_node_write_stage_duration_seconds_count{stage="fsync",.*} 301$/m);
  }
  expect(await db.admin.slow()).toEqual({ requests: [], missing: [] });
  expect((await runCommand(['slow', '--url', cluster.url])).stdout).toBe(
    'No slow request has been recorded.\n',
  );
});
