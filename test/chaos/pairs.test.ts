/**
 * Every fault that stops a node runs beside every fault that blocks the same node, and a move runs beside a split.
 * To be quick, all rounds share one cluster with a light load, and each has several blocking faults.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ProcessCluster, Target } from '../../lab/chaos/cluster/index.ts';
import { DRIVERS, type FaultDriver } from '../../lab/chaos/faults/index.ts';
import { endProbations } from '../../lab/chaos/faults/probation.ts';
import { createManagedTarget } from '../../lab/chaos/managed-target.ts';
import { Monitor } from '../../lab/chaos/monitor.ts';
import { excludes } from '../../lab/chaos/plan.ts';
import { Rounds } from '../../lab/chaos/rounds.ts';
import { Steps } from '../../lab/chaos/steps.ts';
import { Supervisor } from '../../lab/chaos/supervision.ts';
import { formatEvent } from '../../lab/chaos/text-report.ts';
import { Inserts, LeaderAckWrites, WorkloadHarness } from '../../lab/chaos/workload/index.ts';
import { createRandom } from '../../src/common/random.ts';
import { requireFault } from '../support/programs.ts';
import { SEED, sample } from '../support/scale.ts';

const PARTITIONS = 2;
/** Each set has one fault under which a node cannot exit, so that neither of the two hides the other. */
const BLOCKING = [
  ['hung-disk', 'starve'],
  ['slow-disk', 'stall', 'pause'],
];
/** These stop the node that they add, so the blocking faults follow them. */
const STOPPING_A_NEW_NODE = ['join', 'drain', 'kill-source', 'kill-target'];
/** The faults that stop no node, besides those of links and clients. A new fault is tested unless it is listed. */
const NOT_STOPPING = [...BLOCKING.flat(), 'kill-router', 'kill-controller', 'disk-full', 'reshard'];
const STOPPING = DRIVERS.filter(
  ({ kind, family, alone }) =>
    !['links', 'clients'].includes(family) && !alone && !NOT_STOPPING.includes(kind),
);

const inserts = new Inserts('hasty-');
let target: Target<ProcessCluster>;
let harness: WorkloadHarness;
let monitor: Monitor;

beforeAll(async () => {
  target = await createManagedTarget({
    nodes: 3,
    partitions: PARTITIONS,
    replicationFactor: 3,
    seed: 1,
    keep: false,
  });
  const { cluster } = target;
  monitor = new Monitor(cluster);
  harness = new WorkloadHarness({
    url: cluster.url,
    access: () => ({}),
    snapshotAccess: () => ({}),
    adminAccess: undefined,
    nodes: cluster.nodeAddresses,
    routerZones: [],
    partitions: PARTITIONS,
    keyspace: '',
    clients: 2,
    paceMs: 300,
    timeoutMs: 2_000,
    random: createRandom(1),
  });
  await target.start();
  await harness.open();
  await monitor.start();
  inserts.start(harness);
  // The faults that damage a log, or limit its size, need one that grows.
  harness.startWorker(() => harness.client(0).put('filler', 'x'.repeat(8_000)), 100);
}, 120_000);

afterAll(async () => {
  monitor.stopTimers();
  await harness.close();
  await target.tearDown(false);
});

function driverOf(kind: string): FaultDriver {
  return DRIVERS.find((driver) => driver.kind === kind)!;
}

/** Runs one round whose faults all aim at `victim`. All must be injected, and those in `confirmed` must take effect. */
async function expectRound(
  faults: readonly FaultDriver[],
  victim: string,
  confirmed: readonly FaultDriver[],
): Promise<void> {
  for (const driver of faults) requireFault(driver.unsupportedReason(target.cluster));
  await endProbations(target);
  const drivers = faults.map(
    (driver): FaultDriver => ({
      ...driver,
      inject: (context) => driver.inject(driver.kind === 'drain' ? context : { ...context, victim }),
    }),
  );
  const events: string[] = [];
  const steps = new Steps((event) => events.push(formatEvent(event)));
  const supervisor = new Supervisor(target.recovery, harness, steps);
  const options = { seed: 1, seconds: 1, mixed: 1, clients: 2, paceMs: 0, drivers };
  const rounds = new Rounds({
    options,
    target,
    harness,
    monitor,
    supervisor,
    steps,
    leaderAckWrites: new LeaderAckWrites(),
  });
  const kinds = faults.map(({ kind }) => kind);
  try {
    await rounds.runRound({ kinds, idleMs: 0, holdMs: 500, seed: 1 });
  } finally {
    await rounds.abandon();
    steps.close();
  }
  const output = events.join('\n');
  expect(harness.violations.splice(0), output).toEqual([]);
  expect(
    rounds.faults.map(({ kind }) => kind),
    output,
  ).toEqual(kinds);
  for (const { kind } of confirmed) expect(rounds.faults[kinds.indexOf(kind)]!.problem, output).toBe('');
}

describe.each(BLOCKING.map((kinds) => [kinds.join(', '), kinds] as const))('beside %s:', (_, kinds) => {
  const stoppers = sample(STOPPING, 8, SEED + 4 * BLOCKING.indexOf(kinds));

  it.each(stoppers.map((driver) => [driver.kind, driver] as const))('%s', async (kind, stopping) => {
    const blocking = kinds.map(driverOf).filter((driver) => !excludes(driver, stopping));
    const { nodes, spares } = target.cluster;
    if (STOPPING_A_NEW_NODE.includes(kind))
      await expectRound([stopping, ...blocking], spares[0]!.name, [stopping]);
    else await expectRound([...blocking, stopping], nodes[0]!.name, [blocking[0]!, stopping]);
  });
});

it('finishes a move that a split of its round blocks', async () => {
  const faults = ['split-minority', 'drain'].map(driverOf);
  await expectRound(faults, target.cluster.nodes[0]!.name, faults);
});

it('has lost no write in these rounds', async () => {
  await harness.stop();
  await inserts.verify(harness);
  expect(harness.violations).toEqual([]);
  expect((await target.compare([])).problems).toEqual([]);
});
