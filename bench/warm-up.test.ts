import { describe, expect, it } from 'vitest';
import { type Load, WINDOW_SECONDS, warmUp } from './warm-up.ts';

const CLOSED: Load = { rate: null, inFlightMax: 64 };

/** A cluster whose rate rises in steps, after numbers of operations. */
function stepwise(operations: number): number {
  if (operations < 60_000) return 3_000;
  return operations < 150_000 ? 6_000 : 8_000;
}

async function simulate(
  own: Load,
  isSpawned: boolean,
  capacityAfter: (operations: number, seconds: number) => number | null = stepwise,
) {
  const rates: (number | null)[] = [];
  const seconds = () => rates.length * WINDOW_SECONDS;
  let operations = 0;
  const result = await warmUp(own, isSpawned, {
    seconds,
    window: async ({ rate }) => {
      const capacity = capacityAfter(operations, seconds());
      if (capacity === null) return null;
      const throughput = Math.min(capacity, rate ?? capacity);
      rates.push(rate);
      operations += throughput * WINDOW_SECONDS;
      return { throughput, p50: 30_000 / capacity, p99: 300_000 / capacity };
    },
  });
  return {
    ...result,
    loads: rates.filter((rate, at) => rate !== rates[at - 1]),
    capacity: stepwise(operations),
  };
}

describe('warmUp', () => {
  it('goes on through early plateaus, and keeps the cold figures', async () => {
    expect(await simulate(CLOSED, true)).toMatchObject({
      settled: true,
      seconds: 46,
      capacity: 8_000,
      cold: { throughput: 3_000, p99: 100 },
    });
  });

  it('ends soon on a fast machine', async () => {
    expect(await simulate(CLOSED, true, () => 50_000)).toMatchObject({ settled: true, seconds: 14 });
  });

  it('gives a temporary cluster full load between windows of a low target rate', async () => {
    expect(await simulate({ ...CLOSED, rate: 100 }, true)).toMatchObject({
      settled: true,
      capacity: 8_000,
      loads: [100, null, 100],
    });
  });

  it("keeps to the target rate on a user's cluster, and does not wait in vain", async () => {
    expect(await simulate({ ...CLOSED, rate: 100 }, false)).toMatchObject({
      settled: false,
      seconds: 14,
      loads: [100],
    });
  });

  it.each([1.02, 0.98])(
    'gives up at its limit if the rate keeps changing by a factor of %d',
    async (factor) => {
      expect(await simulate(CLOSED, true, (_, seconds) => 20_000 * factor ** seconds)).toMatchObject({
        settled: false,
        seconds: 60,
      });
    },
  );

  it('ends with the benchmark', async () => {
    expect(await simulate(CLOSED, true, (_, seconds) => (seconds < 20 ? 5_000 : null))).toMatchObject({
      settled: false,
      seconds: 20,
    });
  });
});
