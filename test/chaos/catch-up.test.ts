/**
 * A node that was cut off and is far behind catches up, and the replicas are then equal by hash. test/sim/deadlines.test.ts bounds
 * the time that it takes on virtual time.
 */
import { it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { expectEqualReplicas } from '../support/fixtures/replicas.ts';
import { startCluster } from '../support/processes.ts';
import { sized } from '../support/scale.ts';
import { eventually } from '../support/wait.ts';

const PARTITIONS = 6;
const VALUE_BYTES = 64 * 1024;
const BEHIND_BYTES = sized(20_000_000, 100_000_000);
/** Only detects a hang. */
const CATCH_UP_MS = 180_000;
/** Writes at a time: a client takes a bounded number of bytes. */
const TOGETHER = 100;

it(`catches up after a split in which it missed ${BEHIND_BYTES / 1e6} MB`, { timeout: 600_000 }, async () => {
  const cluster = await startCluster({ partitions: PARTITIONS, links: true });
  const client = connect(cluster.url);
  onTestFinished(() => client.destroy());
  const lonely = cluster.node('n3');
  cluster.links!.setShape(cluster.links!.flowsAround(lonely.name), { cut: true });
  await cluster.waitForFailover(lonely);

  const value = Buffer.alloc(VALUE_BYTES, 'behind');
  const count = Math.floor(BEHIND_BYTES / VALUE_BYTES);
  for (let at = 0; at < count; at += TOGETHER) {
    const some = Array.from({ length: Math.min(TOGETHER, count - at) }, (_, each) => at + each);
    await client.putMany(
      some.map((number) => [`behind-${number}`, value] as const),
      { timeoutMs: 60_000 },
    );
  }
  // The others have applied it; the one that is cut off has nothing of it.
  const appliedOn = async (name: string): Promise<Map<number, number>> => {
    const { replicas } = await cluster.status(cluster.node(name));
    return new Map(replicas.map(({ partition, appliedIndex }) => [partition, appliedIndex]));
  };
  const ahead = await eventually('n1 is ahead by all of it', async (not) => {
    const [applied, behind] = await Promise.all([appliedOn('n1'), appliedOn(lonely.name)]);
    const missing = [...applied].reduce((sum, [partition, index]) => sum + index - behind.get(partition)!, 0);
    return missing >= count ? applied : not(`by ${missing} of ${count}`);
  });

  cluster.links!.heal();
  await eventually(
    'what it lacked is applied',
    async (not) => {
      const now = await appliedOn(lonely.name);
      const late = [...ahead].filter(([partition, index]) => (now.get(partition) ?? 0) < index);
      return late.length === 0 ? true : not(`${late.length} partitions are behind`);
    },
    CATCH_UP_MS,
  );
  await expectEqualReplicas(cluster, PARTITIONS);
});
