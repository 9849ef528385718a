/**
 * Clusters with mixed protocol versions: an interrupted `rolling-upgrade` fault, and scrubs between versions. test/chaos/drivers.test.ts
 * runs the whole fault, and test/e2e/upgrade.test.ts upgrades released builds under load.
 */
import { expect, it, onTestFinished } from 'vitest';
import { EARLIER_PROTOCOLS, UPGRADE_FAULTS } from '../../lab/chaos/faults/upgrades.ts';
import type { ScrubSummary } from '../../src/cli/admin/scrub.ts';
import { connect } from '../../src/client/index.ts';
import { PROTOCOL_MAX } from '../../src/common/protocol-versions.ts';
import { createRandom } from '../../src/common/random.ts';
import { runCommand } from '../support/command.ts';
import { makeValues } from '../support/damage.ts';
import {
  type ProcessCluster,
  partitionsLedBy,
  prepareCluster,
  startCluster,
  whenSpread,
} from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const PARTITIONS = 6;
const TIMEOUT_MS = 240_000;
const [upgrade] = UPGRADE_FAULTS;

async function expectPresent(cluster: ProcessCluster): Promise<void> {
  for (const process of cluster.processes) expect(await cluster.fetchProtocol(process)).toBe(PROTOCOL_MAX);
}

it('leaves every process at the current version when it is interrupted', {
  timeout: TIMEOUT_MS,
}, async () => {
  const cluster = await startCluster({ partitions: PARTITIONS });
  const random = createRandom(1);
  const map = { basePartitions: PARTITIONS, partitions: PARTITIONS };
  const context = { cluster, random, holdMs: 60_000, map, kinds: ['rolling-upgrade'], keyspace: '' };
  const fault = await upgrade!.inject(context);
  await eventually('a node of an earlier version', async (missing) => {
    const found = await cluster.fetchProtocol(cluster.node('n2')).catch(() => 0);
    return EARLIER_PROTOCOLS.includes(found) ? true : missing(`${found}`);
  });
  await fault.undo();
  await expect(fault.confirmed).rejects.toMatchObject({ code: 'CANCELLED' });
  await expectPresent(cluster);
  // A later start does not get the earlier version either.
  await cluster.node('n1').kill('SIGKILL');
  await cluster.start();
  await cluster.whenHealthy();
  await expectPresent(cluster);
});

it('scrubs between versions periodically, and on demand if the leaders support it', {
  timeout: TIMEOUT_MS,
}, async () => {
  const cluster = await prepareCluster({
    partitions: PARTITIONS,
    nodeFlags: ['--scrub-interval-ms', '1000'],
  });
  const older = cluster.node('n1');
  older.wrapLaunch((launch) => ({ ...launch, args: [...launch.args, '--protocol-max', '1'] }));
  await cluster.start();
  const topology = await whenSpread(cluster);
  const client = connect(cluster.url);
  onTestFinished(() => client.destroy());
  await client.putMany(makeValues(), { ack: 'all', timeoutMs: 60_000 });

  const unasked = partitionsLedBy(topology, older.name);
  const { status, stdout } = await runCommand(['scrub', '--json', '--url', cluster.url]);
  const shown = JSON.parse(stdout) as ScrubSummary;
  expect(status).toBe(3);
  expect(shown.counts).toMatchObject({ agreed: PARTITIONS - unasked.length, unavailable: unasked.length });
  for (const { partition, state, reason } of shown.partitions) {
    if (state === 'agreed') continue;
    expect(unasked).toContain(partition);
    expect(reason).toBe('n1 uses an older protocol that does not support on-demand scrubs');
  }
  // A leader of 1 and followers of 2, and leaders of 2 with a follower of 1.
  for (const node of cluster.nodes) {
    await eventually(`a scrub led by ${node.name}`, async (missing) =>
      (await node.logged('scrub_agreed')).length > 0 ? true : missing('none yet'),
    );
    for (const event of ['scrub_differs', 'scrub_damaged', 'replica_damaged'])
      expect(await node.logged(event)).toEqual([]);
  }
});
