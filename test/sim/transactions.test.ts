/** Transactions and snapshots amid faults. `npm run sim` combines them with the other features. */
import { expect, it } from 'vitest';
import { drawOnly } from './features.ts';
import { findUnreached } from './reach.ts';
import { simulate } from './run.ts';
import { COMMON_TRANSACTION_PATHS } from './summary.ts';

const OPTIONS = { ...drawOnly('leased', 'salting'), transactions: true };

it('keeps transactions strictly serializable through faults, on all common paths', async () => {
  expect(await findUnreached(COMMON_TRANSACTION_PATHS, OPTIONS)).toEqual([]);
});

it('repeats the trace of a seed with transactions', async () => {
  const options = { ...OPTIONS, faultMs: 500 };
  expect((await simulate(1, options)).traceHash).toBe((await simulate(1, options)).traceHash);
});
