/** A few seeds with transactions and snapshots. `npm run sim -- --transactions` runs more, and asks for the rare paths too. */
import { expect, it } from 'vitest';
import { simulate } from './run.ts';
import { COMMON_TRANSACTION_PATHS } from './summary.ts';

const OPTIONS = { transactions: true, flags: ' --transactions' };

it('keeps transactions strictly serializable through faults, on all common paths', {
  timeout: 180_000,
}, async () => {
  const results = await Promise.all(Array.from({ length: 12 }, (_, at) => simulate(at + 1, OPTIONS)));
  const taken = new Set(results.flatMap(({ counts }) => [...counts.keys()]));
  expect(COMMON_TRANSACTION_PATHS.filter((path) => !taken.has(path))).toEqual([]);
  expect((await simulate(2, OPTIONS)).traceHash, 'the trace of a repeated seed').toBe(results[1]!.traceHash);
});
