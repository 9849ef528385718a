/** Tests splits of partitions during a chaos run, both alone and among other faults. */
import { expect, it } from 'vitest';
import { compareReplicas } from '../../lab/chaos/compare-replicas.ts';
import { RESHARD_FAULT } from '../../lab/chaos/faults/reshard.ts';
import type { ChaosSummary } from '../../lab/chaos/summary.ts';
import { keysIn, readFromNodes } from '../../lab/chaos/workload/index.ts';
import { createRandom } from '../../src/common/random.ts';
import { SLACK } from '../support/chaos-run.ts';
import { runCommand } from '../support/command.ts';
import { startCluster } from '../support/processes.ts';

const TIMEOUT_MS = 420_000;

/** Runs three rounds on a cluster of two partitions, each of which must add one. */
async function reshardThreeTimes(...flags: string[]): Promise<ChaosSummary> {
  const plan = ['--partitions', '2', '--rounds', '3', '--seconds', '300', '--seed', '1'];
  const { status, stdout, stderr } = await runCommand(['chaos', ...plan, ...flags, ...SLACK, '--json'], {
    timeoutMs: TIMEOUT_MS - 10_000,
  });
  expect(status, stderr + stdout).toBe(0);
  const summary = JSON.parse(stdout) as ChaosSummary;
  expect(summary.faults.filter(({ kind }) => kind === 'reshard').map(({ proof }) => proof)).toEqual([
    'partition 2 has taken over half of the keys of partition 0',
    'partition 3 has taken over half of the keys of partition 1',
    'partition 4 has taken over half of the keys of partition 0',
  ]);
  return summary;
}

it('splits partitions without a failed call or a long pause', { timeout: TIMEOUT_MS }, async () => {
  const { bounds } = await reshardThreeTimes('--faults', 'reshard');
  expect(bounds?.filter(({ round }) => round === 3)).toMatchObject([
    { what: 'failed operations', result: 'met' },
    { what: 'slowest write to the parent', result: 'met' },
    { what: 'slowest write to the child', result: 'met' },
  ]);
});

it('splits partitions of a secure cluster with etcd while nodes are killed', {
  timeout: TIMEOUT_MS,
}, async () => {
  const { bounds } = await reshardThreeTimes(
    '--faults',
    'reshard,kill',
    '--mixed',
    '100',
    '--etcd',
    '--secure',
  );
  expect(bounds).toEqual([]);
});

it('reads single nodes and compares their replicas after a split', { timeout: TIMEOUT_MS }, async () => {
  const cluster = await startCluster({ nodes: 2, partitions: 2 });
  const map = { basePartitions: 2, partitions: 2 };
  const context = { cluster, random: createRandom(1), holdMs: 0, map, kinds: ['reshard'], keyspace: '' };
  const fault = await RESHARD_FAULT.inject(context);
  expect(await fault.finish!()).toBe('partition 2 has taken over half of the keys of partition 0');
  const pause = { of: 'time', limitMs: 500, to: expect.any(Number) };
  expect(fault.requirements).toMatchObject([{ of: 'failures' }, pause, pause]);
  const keys = [0, 2].flatMap((partition) => keysIn(partition, 4, 1, 'pause'));
  expect(await compareReplicas(cluster, 3, TIMEOUT_MS, keys, 2)).toEqual([]);
  const addresses = cluster.nodes.map(({ address }) => address);
  const found = await readFromNodes(addresses, { connector: cluster.connector, keyspace: '' }, keys);
  expect(found.flat()).toMatchObject(Array(4).fill({ value: expect.any(Number) }));
});
