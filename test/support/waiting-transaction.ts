/** Makes the transactions that operators have to look at: one that conflicts, and one whose home has no quorum. */
import { AsyncResource } from 'node:async_hooks';
import { expect } from 'vitest';
import type { Keyspace, RingkeepClient, WaitingTransaction } from '../../src/client/index.ts';
import type { ClusterOptions, TestNode } from '../../src/testing/index.ts';
import type { OperatedCluster } from './cluster.ts';
import { keyIn as keyInPartition } from './unfinished-transactions.ts';
import { soon } from './wait.ts';

/** A cluster in which one partition can lose its quorum while another keeps it. */
export const FOUR_NODES = { nodes: 4, partitions: 8 } satisfies ClusterOptions;

/** Returns the first key of a partition of `FOUR_NODES` that begins with `prefix`. */
export function keyIn(partition: number, prefix: string): string {
  return keyInPartition(partition, prefix, FOUR_NODES.partitions);
}

/** Runs a transaction that conflicts once on `key`, and then commits a write of `written`. */
export async function conflictOnce(
  keys: Pick<Keyspace, 'transaction' | 'put'>,
  key: string,
  written = key,
): Promise<void> {
  // This write belongs to the caller's context, as that of another request would, and not to the function's.
  const writeElsewhere = AsyncResource.bind(() => keys.put(key, 'changed'));
  let runs = 0;
  await keys.transaction(async (tx) => {
    await tx.get(key);
    if (++runs === 1) await writeElsewhere();
    tx.put(written, 'committed');
  });
}

/** A transaction that waits, with the partitions and keys that it uses. */
export interface StalledTransaction {
  readonly waiting: WaitingTransaction;
  readonly home: number;
  readonly participant: number;
  readonly homeKey: string;
  readonly key: string;
  /** The followers of the home, which were killed. */
  readonly killed: readonly TestNode[];
}

/**
 * Kills both followers of a partition, and starts a transaction there before its leader notices. The leader gets
 * the participant's vote and appends the commit, which it cannot decide. The transaction increments a key in the
 * home, and increments or only checks one that begins with `prefix` in the participant.
 */
export async function stallTransaction(
  cluster: OperatedCluster,
  db: RingkeepClient,
  { prefix = 'key', isReadOnly = false } = {},
): Promise<StalledTransaction> {
  const { home, participant, followers } = await soon(async () => {
    expect((await db.admin.status()).moves?.state).not.toBe('running');
    const { records } = await cluster.topology();
    const pairs = records.flatMap((first) => {
      const followers = first.voters.map(({ node }) => node).filter((node) => node !== first.leader?.node);
      const survivors = records.filter(
        ({ leader, voters }) =>
          !followers.includes(leader!.node) &&
          voters.filter(({ node }) => followers.includes(node)).length < 2,
      );
      return survivors.map(({ partition }) => ({ home: first.partition, participant: partition, followers }));
    });
    expect(pairs).not.toEqual([]);
    return pairs[0]!;
  });
  const [homeKey, key] = [keyIn(home, 'home'), keyIn(participant, prefix)];
  await Promise.all([db.increment(homeKey), db.increment(key)]);
  const killed = followers.map((id) => cluster.node(id));
  await Promise.all(killed.map((node) => node.kill()));
  const transfer = db.transaction(
    async (tx) => {
      tx.increment(homeKey, 10);
      if (isReadOnly) await tx.get(key);
      else tx.increment(key, 10);
    },
    { timeoutMs: 2_000 },
  );
  await expect(transfer).rejects.toMatchObject({ outcome: 'unknown' });
  const waiting = await soon(async () => {
    const { waiting: all } = await db.admin.transactions();
    expect(all).toMatchObject([{ home, waitsFor: [{ partition: home, reason: 'no_quorum' }] }]);
    return all[0]!;
  });
  return { waiting, home, participant, homeKey, key, killed };
}
