/** The chaos runner's client without the SDK has to follow splits by itself. */
import { expect, it, onTestFinished } from 'vitest';
import { Duplicates } from '../../../lab/chaos/workload/duplicates.ts';
import { WorkloadHarness } from '../../../lab/chaos/workload/harness.ts';
import { createRandom } from '../../../src/common/random.ts';
import { openCluster } from '../../support/cluster.ts';
import { soon } from '../../support/wait.ts';

it('goes on with keys whose child is led by another node than its parent', async () => {
  const cluster = await openCluster({ nodes: 3, partitions: 4 });
  const harness = new WorkloadHarness({
    url: cluster.url,
    access: () => ({}),
    snapshotAccess: () => ({}),
    adminAccess: undefined,
    nodes: cluster.nodes.map(({ address }) => address),
    routerZones: [],
    partitions: 4,
    keyspace: '',
    clients: 2,
    paceMs: 10,
    timeoutMs: 60_000,
    random: createRandom(1),
  });
  const duplicates = new Duplicates();
  await harness.open();
  onTestFinished(async () => {
    await harness.stop();
    await duplicates.verify(harness);
    await harness.close();
  });
  duplicates.start(harness);
  await harness.admin(0).splitPartitions();
  const before = harness.history.length;
  await soon(() => {
    const acknowledged = harness.history.slice(before).filter(({ output }) => output?.result === 'ok');
    expect(new Set(acknowledged.map(({ key }) => key))).toEqual(new Set(harness.keysOf('repeat', 1)));
  });
  await harness.stop();
  expect(harness.history.filter(({ output }) => output?.result !== 'ok')).toEqual([]);
  expect(harness.violations).toEqual([]);
});
