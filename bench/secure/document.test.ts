/** The cost of a load is what its pairs show. */
import { expect, it } from 'vitest';
import { costsOf, costsText, type Load } from './document.ts';

const MANY: Load = { operation: 'get', mode: 'direct', inFlight: 256 };
const ONE: Load = { operation: 'put', mode: 'routed', inFlight: 1 };

const pairsOf = (load: Load, ...both: [number, number][]) =>
  both.map(([open, secure]) => ({ load, open, secure }));

it('takes the median of the ratios, not the ratio of the medians', () => {
  const [cost] = costsOf(pairsOf(MANY, [10, 11], [20, 30], [40, 44]));
  expect(cost!.more.median).toBeCloseTo(10);
  expect(cost).toMatchObject({ pairs: 3, open: { median: 20 }, secure: { median: 30 }, met: true });
});

it('compares single puts by their difference, and says what misses its aim', () => {
  const costs = costsOf([...pairsOf(ONE, [4, 4.5]), ...pairsOf(MANY, [10, 12])]);
  expect(costs.map(({ met }) => met)).toEqual([false, false]);
  expect(costsText(costs)).toMatch(/one put at a time, routed +4.00 ms +4.50 ms +\+0.50 ms .* 0.3 ms +NO/);
});
