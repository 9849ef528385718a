import { expect, it } from 'vitest';
import { ACCOUNT_BYTES, describeTotal, formatBalance, parseBalance } from './accounts.ts';
import { readParameters } from './parameters.ts';
import { OperationGenerator } from './workload.ts';

it('reads back every balance, and mistakes no other value for one', () => {
  for (const balance of [0, 1_000, -3]) {
    expect(formatBalance(balance)).toHaveLength(ACCOUNT_BYTES);
    expect(parseBalance(formatBalance(balance))).toBe(balance);
  }
  for (const value of [undefined, '', '  ', '1.5', 'ten', 5]) expect(parseBalance(value)).toBeNull();
});

it('says whether the total has changed', () => {
  expect(describeTotal({ before: 2_000, after: 2_000 })).toMatch(/unchanged \(2,000\)/);
  expect(describeTotal({ before: 2_000, after: 1_999 })).toMatch(/CHANGED from 2,000 to 1,999/);
});

it.each(['uniform', 'hotkey'])(
  'sends %s transfers to every account but the sender',
  (requestdistribution) => {
    const { workload } = readParameters({ workload: 'transfer', recordcount: '4', requestdistribution });
    const generator = new OperationGenerator(workload, { part: 0, parts: 1, seed: 1, expected: 4 });
    expect(new Set(Array.from({ length: 100 }, () => generator.recipient(0)))).toEqual(new Set([1, 2, 3]));
  },
);
