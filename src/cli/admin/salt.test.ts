import { expect, it } from 'vitest';
import { formatSalted } from './salt.ts';

it('lists the key copies, and explains why there are fewer than requested', () => {
  const one = { partition: 7, node: 'n2' };
  const two = { partition: 9, node: null };
  expect(formatSalted('k', { partition: 5, copies: [one, two] }, 2)).toBe(
    'salted k (partition 5): 2 copies, at n2 (partition 7), the leader (partition 9)',
  );
  expect(formatSalted('k', { partition: 5, copies: [one, two] }, 3)).toBe(
    'salted k (partition 5): 2 copies, at n2 (partition 7), the leader (partition 9)\n' +
      '2 copies, not 3: there are only 2 other nodes that can hold one',
  );
  expect(formatSalted('k', { partition: 5, copies: [one] }, 2)).toContain(
    '1 copy, not 2: there is only 1 other node that',
  );
});
