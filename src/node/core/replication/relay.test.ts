import { expect, it } from 'vitest';
import { partitionRecord } from '../../../../test/support/fixtures/router.ts';
import { chooseTarget } from './relay.ts';

it.each([
  ['n2', 'n3'],
  ['n3', 'n2'],
])('relays through avoided node %s only after trying %s', (avoided, well) => {
  const host = {
    options: { nodeId: 'n4' },
    recordOf: (partition: number) => partitionRecord(partition, 'n1'),
    isAvoided: (node: string) => node === avoided,
  };
  const targets = [0, 1, 2, 3, 4].map((attempts) => chooseTarget(host, 0, attempts)?.node);
  expect(targets).toEqual(['n1', 'n1', well, 'n1', avoided]);
});
