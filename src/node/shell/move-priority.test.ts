import { expect, it } from 'vitest';
import { nodeRecord, partitionRecord, topologyOf } from '../../../test/support/fixtures/router.ts';
import { areOnlyOthersCopying } from './move-priority.ts';

const NODES = [
  ...['n1', 'n2', 'n3'].map((id) => nodeRecord(id, id)),
  { ...nodeRecord('away', ''), alive: false },
];

it.each([
  ['no node receives a transfer', [], false],
  ['another node takes one', ['n2'], true],
  ['it takes one too, which may need the room', ['n2', 'n1'], false],
  ['only a node that is away is to take one', ['away'], false],
  ['a live one does beside that', ['away', 'n3'], true],
])('decides whether removals are deferred when %s', (_, takers, waits) => {
  const records = takers.map((node, partition) => ({
    ...partitionRecord(partition, 'n2'),
    learners: [{ id: `${node}-new`, node }],
  }));
  expect(areOnlyOthersCopying(topologyOf(NODES, records), 'n1')).toBe(waits);
});

it('defers no removal before there is a topology', () => {
  expect(areOnlyOthersCopying(null, 'n1')).toBe(false);
});
