/** With two voters, replicas whose WAL has a flipped bit are replaced from the other node, and nothing acknowledged is lost. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { flipBits, keysOfPartitions, makeValues, votersOn } from '../support/damage.ts';
import { expectEqualReplicas } from '../support/fixtures/replicas.ts';
import { startCluster } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

/** Each node leads one. */
const PARTITIONS = 2;

it('replaces the damaged one of two voters, leader or follower', async () => {
  const cluster = await startCluster({ nodes: 2, partitions: PARTITIONS });
  const client = connect(cluster.url);
  onTestFinished(() => client.destroy());
  const values = makeValues();
  await client.putMany(values, { timeoutMs: 60_000 });
  // Damage in the last group cannot be told from a torn tail.
  await client.put('a later group', 'of both voters');
  const victim = cluster.node('n2');
  const before = await votersOn(cluster, victim);
  await victim.kill('SIGKILL');
  const keys = keysOfPartitions(PARTITIONS, values, [0, 1]);
  expect(await flipBits(join(victim.data, 'wal'), '.wal', values, keys)).toEqual(keys);
  await victim.start();
  await eventually('the damaged replicas are replaced', async (missing) => {
    const rest = [...(await votersOn(cluster, victim))].filter(
      ([partition, id]) => before.get(partition) === id,
    );
    return rest.length === 0 ? true : missing(`not yet: ${rest.join(' ')}`);
  });
  await cluster.whenHealthy();
  expect(await client.getMany<string>(values.keys(), { timeoutMs: 60_000 })).toEqual([...values.values()]);
  for (const key of keys) await client.put(key, 'written afterwards');
  await expectEqualReplicas(cluster, PARTITIONS);
});
