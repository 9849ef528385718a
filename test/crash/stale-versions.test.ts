/**
 * The upgrade of test/golden/stale-versions, a cluster of version 0.1.0 in which LevelDB's snapshot defect has hit n1.
 * The start repairs the misplaced versions, and a scrub repairs the deletion that n1 has lost.
 */
import { expect, it, onTestFinished } from 'vitest';
import type { ScrubSummary } from '../../src/cli/admin/scrub.ts';
import { connect } from '../../src/client/index.ts';
import { runCommand } from '../support/command.ts';
import { expectEqualReplicas } from '../support/fixtures/replicas.ts';
import { expectGolden, goldenDirectory, unpackGolden } from '../support/golden.ts';
import { prepareCluster } from '../support/processes.ts';

it('repairs misplaced versions at the start, and a lost deletion by a scrub', async () => {
  const golden = goldenDirectory('stale-versions');
  const cluster = await prepareCluster({ nodes: 3, partitions: golden.partitions });
  await unpackGolden(golden, cluster.directory);
  await cluster.start();
  await cluster.whenHealthy();
  const checks = await Promise.all(cluster.nodes.map((node) => node.logged('version_check_finished')));
  const sound = [{ stale_keys: 0, split_keys: 0 }];
  expect(checks).toMatchObject([[{ level: 'warn', stale_keys: 2, split_keys: 2 }], sound, sound]);

  const scrub = async () => {
    const { status, stdout } = await runCommand(['scrub', '--json', '--url', cluster.url]);
    return { status, ...(JSON.parse(stdout) as ScrubSummary) };
  };
  const found = { status: 1, repaired: 1, partitions: [{ state: 'differs', differing: [{ node: 'n1' }] }] };
  expect(await scrub()).toMatchObject(found);
  expect(await scrub()).toMatchObject({ status: 0, counts: { agreed: 1 } });
  await expectEqualReplicas(cluster, golden.partitions);

  const client = connect(cluster.url);
  onTestFinished(() => client.destroy());
  await expectGolden(client, golden, 'linearizable');
});
