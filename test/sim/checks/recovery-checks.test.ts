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
  const ghost = { partition: 0, length: 1, epochAt: () => 4, rewind: () => {} };
  const parent = { ghost, commits: [] } as unknown as PartitionFacts;
  const withCopy = (node: string) =>
    [node, { wal: { durable: new Map([[1, { meta: { replica: `${node}.1` } }]]) } }] as const;
  const facts = {
    nodes: new Map(['lost', 'survivor'].map(withCopy)),
    durableLog: () => undefined,
    source: () => (hasChild ? {} : parent),
    dropUnknownChild: () => {},
  };
  const checks = new RecoveryChecks(new World(1), facts as unknown as Facts);
  checks.lostNodes.add('lost');
  checks.onRecovered(parent, { partition: 0, jump: { floor: 2, recoveryEpoch: 5 } } as PartitionRecord);
  expect([...checks.leftBehind]).toEqual(expected);
  expect(checks.isOutdated('survivor.1', { epoch: 4, index: 1 })).toBe(!hasChild);
  for (const index of [0, 2]) expect(checks.isOutdated('survivor.1', { epoch: 4, index })).toBe(false);
  for (const epoch of [3, 5]) expect(checks.isOutdated('survivor.1', { epoch, index: 1 })).toBe(false);
});
