import { describe, expect, it } from 'vitest';
import { Hedging, isSlow } from './hedging.ts';
import type { Attempt } from './operation.ts';

describe('hedges', () => {
  it('wait for a multiple of the usual latency, within bounds', () => {
    const hedging = new Hedging();
    expect(hedging.delayMs).toBe(10);
    const answered = (ms: number): number => {
      for (let at = 0; at < 1_000; at++) hedging.recordLatency(ms);
      return hedging.delayMs;
    };
    expect(answered(10)).toBeGreaterThan(36);
    expect(answered(10)).toBeLessThan(44);
    expect(answered(25)).toBe(60);
    // Far away: most answers are still to come after 60 ms.
    expect(answered(200)).toBeGreaterThan(270);
    expect(answered(200)).toBeLessThan(330);
    expect(answered(0.1)).toBe(10);
  });

  it('use the median latency, so that a few slow reads do not delay them', () => {
    const hedging = new Hedging();
    for (let at = 0; at < 3_000; at++) hedging.recordLatency(at % 10 < 3 ? 900 : 4);
    expect(hedging.delayMs).toBeLessThan(30);
  });

  it('are limited to a burst plus a tenth of the reads', () => {
    const hedging = new Hedging();
    let burst = 0;
    while (hedging.tryWithdraw()) burst += 1;
    expect(burst).toBe(512);
    let later = 0;
    for (let at = 0; at < 1_000; at++) {
      hedging.deposit();
      if (hedging.tryWithdraw()) later += 1;
    }
    expect(later).toBeGreaterThan(90);
    expect(later).toBeLessThanOrEqual(100);
  });
});

it('are not sent before the reply can have crossed a distant link', () => {
  const pipeline = { roundTripMs: 100, transfers: { isCongested: () => false } };
  const read = {
    state: 'sent',
    isHedged: false,
    sentAt: 0,
    pipeline,
  } as unknown as Attempt;
  expect([100, 149, 150].map((now) => isSlow(read, now, 10))).toEqual([false, false, true]);
});
