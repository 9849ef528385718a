/** Tests which replicas the checks stop comparing with the ghost after a recovery. */
import { expect, it } from 'vitest';
import type { PartitionRecord } from '../../../src/common/topology.ts';
import { World } from '../world.ts';
import type { Facts, PartitionFacts } from './facts.ts';
import { RecoveryChecks } from './recovery-checks.ts';

it.each([
  ["leaves a lost node's copy for a future child behind, but not a survivor's", false, ['lost.1']],
  ['leaves no replica of an existing child behind', true, []],
])('the recovery of a parent %s', (_, hasChild, expected) => {
  const ghost = { partition: 0, length: 0, modulusAt: () => 1, rewind: () => {} };
  const parent = { ghost, commits: [] } as unknown as PartitionFacts;
  const facts = {
    nodes: new Set(['lost', 'survivor']),
    durableLog: (node: string, partition: number) =>
      partition === 1 ? { meta: { replica: `${node}.1` } } : undefined,
    source: () => (hasChild ? {} : parent),
    dropUnknownChild: () => {},
  };
  const checks = new RecoveryChecks(new World(1), facts as unknown as Facts);
  checks.lostNodes.add('lost');
  checks.onRecovered(parent, { partition: 0, jump: { floor: 1 } } as PartitionRecord);
  expect([...checks.leftBehind]).toEqual(expected);
});
