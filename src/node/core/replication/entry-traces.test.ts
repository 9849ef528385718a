import { expect, it } from 'vitest';
import { ENTRY_TRACES_MAX, EntryTraces } from './entry-traces.ts';

const PARENT = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';

it("returns the contexts of an append's entries until all voters have them", () => {
  const traces = new EntryTraces();
  for (const index of [3, 5, 8]) traces.add(index, PARENT, 0);
  expect(traces.of(3, 5).map(({ index }) => index)).toEqual([5, 8]);
  expect([traces.of(8, 10), traces.of(2, 0)]).toEqual([[], []]);
  traces.add(9, PARENT, 5);
  expect(traces.of(0, 9).map(({ index }) => index)).toEqual([8, 9]);
});

it('bounds the number of contexts while a voter is down, and the length of each', () => {
  const traces = new EntryTraces();
  const ofLaterVersion = `01${PARENT.slice(2)}-${'x'.repeat(100)}`;
  for (let index = 1; index <= 2_000; index++) traces.add(index, ofLaterVersion, 0);
  expect(traces.of(0, 2_000)).toHaveLength(ENTRY_TRACES_MAX);
  expect(traces.of(1_999, 1)).toEqual([{ index: 2_000, traceParent: PARENT }]);
});
