import { expect, it } from 'vitest';
import { type DiskForecast, DiskTrend } from './disk-trend.ts';

const [MIB, GIB, MINUTE, HOUR] = [1024 ** 2, 1024 ** 3, 60, 3_600];

/** Samples `freeAt(second)` every 5 s, and returns the forecast after each sample. */
function forecasts(seconds: number, freeAt: (second: number) => number): (DiskForecast | null)[] {
  const trend = new DiskTrend();
  return Array.from({ length: seconds / 5 + 1 }, (_, step) => {
    trend.record(step * 5_000, freeAt(step * 5));
    return trend.forecast(freeAt(step * 5));
  });
}

it('predicts a disk that fills within minutes after one minute', () => {
  const all = forecasts(MINUTE, (second) => 6 * GIB - second * 10 * MIB);
  expect(all.at(-2)).toBeNull();
  expect(all.at(-1)).toEqual({ bytesPerSecond: 10 * MIB, fullInMs: 554_400 });
});

it('predicts tomorrow only after two hours, and sees the trend under a sawtooth', () => {
  const all = forecasts(2 * HOUR, (second) => 80 * GIB - second * MIB - (second % 200) * 2 * MIB);
  expect(all.slice(0, -1).filter(Boolean)).toEqual([]);
  expect(all.at(-1)!.fullInMs / 1_000 / HOUR).toBeCloseTo(20.8, 0);
});

it.each([
  ['a constant', () => 20 * GIB],
  ['a sawtooth', (second: number) => 20 * GIB - (second % 90) * 10 * MIB],
  [
    'a burst of 20 s that takes half the space',
    (second: number) => 20 * GIB - second - Math.min(20, Math.max(0, second - 2_000)) * 512 * MIB,
  ],
  [
    'an import of 10 minutes',
    (second: number) => 200 * GIB - second - Math.min(600, Math.max(0, second - 2_000)) * 20 * MIB,
  ],
])('never raises an alarm for %s', (_, freeAt) => {
  expect(forecasts(3 * HOUR, freeAt).filter(Boolean)).toEqual([]);
});

it('withdraws the prediction when space is freed, or the growth stops', () => {
  const filling = (second: number) => 6 * GIB - second * 10 * MIB;
  expect(forecasts(130, (second) => (second < 120 ? filling(second) : 6 * GIB)).at(-1)).toBeNull();
  expect(forecasts(160, (second) => filling(Math.min(second, 120))).at(-1)).toBeNull();
});

it('does not count a long pause of the process as growth', () => {
  const trend = new DiskTrend();
  trend.record(0, 10 * GIB);
  for (const second of [1e7, 1e7 + 5]) trend.record(second * 1_000, GIB);
  expect(trend.forecast(GIB)).toBeNull();
});
