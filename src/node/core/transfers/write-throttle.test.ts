import { describe, expect, it } from 'vitest';
import { WriteThrottle } from './write-throttle.ts';

/** A leader under `offered` writes per second and a learner that takes `taken`; returns lag and written, after `seconds`. */
function run(offered: number, taken: number, seconds: number, lag = 20_000) {
  const pace = new WriteThrottle();
  let last = lag;
  let match = 0;
  let written = 0;
  let open = 0;
  for (let now = 0; now < seconds * 1_000; now += 10) {
    open += offered / 100;
    for (; open >= 1 && pace.tryAcquire(now); open -= 1) {
      last += 1;
      written += 1;
    }
    match = Math.min(last, match + taken / 100);
    pace.updateLearners(now, last, [{ id: 'l', match: Math.floor(match) }]);
    open = Math.min(open, 1_000);
  }
  return { lag: last - match, perSecond: written / seconds, pace };
}

describe('writers', () => {
  it('are not throttled while the learner is catching up unaided', () => {
    const { pace, perSecond, lag } = run(1_000, 10_000, 10);
    expect(pace.limit).toBe(Number.POSITIVE_INFINITY);
    expect(perSecond).toBeGreaterThan(990);
    expect(lag).toBeLessThan(256);
  });

  it('are throttled if the learner would never catch up, until it has', () => {
    const slowed = run(5_000, 2_000, 30);
    // The learner gains a fifth of its rate, and lacks 20,000 entries plus those written before throttling
    // began.
    expect(slowed.perSecond).toBeLessThan(2_000);
    expect(slowed.lag).toBeLessThan(21_500);
    const near = run(5_000, 2_000, 120);
    expect(near.lag).toBeLessThan(4_000);
  });

  it('still make some progress if the learner takes nothing, and are released once it goes silent', () => {
    const { pace } = run(5_000, 0, 9);
    expect(pace.limit).toBe(20);
    pace.updateLearners(9_000, 100_000, []);
    expect(pace.limit).toBe(Number.POSITIVE_INFINITY);
    expect(pace.tryAcquire(9_000)).toBe(true);
  });

  it('are released once the learner has taken nothing for ten seconds, until it resumes', () => {
    const { pace } = run(5_000, 0, 11);
    expect(pace.limit).toBe(Number.POSITIVE_INFINITY);
    pace.updateLearners(60_000, 200_000, [{ id: 'l', match: 0 }]);
    pace.updateLearners(61_000, 205_000, [{ id: 'l', match: 0 }]);
    expect(pace.limit).toBe(Number.POSITIVE_INFINITY);
    pace.updateLearners(62_000, 210_000, [{ id: 'l', match: 500 }]);
    pace.updateLearners(63_000, 215_000, [{ id: 'l', match: 1_500 }]);
    expect(pace.limit).toBe(800);
  });
});

describe('while the WAL is retained for a snapshot, writers', () => {
  const MOST = 100_000_000;

  /** Entries of 1,000 bytes at `offered` a second, and `others` bytes of other partitions; the snapshot takes `seconds`. */
  function hold(offered: number, others: number, seconds: number) {
    const pace = new WriteThrottle();
    let last = 0;
    let grown = 0;
    let open = 0;
    let freely = 0;
    for (let now = 0; now < seconds * 1_000; now += 10) {
      open = Math.min(1_000, open + offered / 100);
      for (; open >= 1 && pace.tryAcquire(now); open -= 1) {
        last += 1;
        grown += 1_000;
      }
      grown += others / 100;
      pace.updateHold(now, last, { heldBytes: grown, bytesMax: MOST });
      if (!pace.isThrottled) freely = grown;
    }
    return { grown, freely, pace };
  }

  it('are not throttled up to half of the retention limit', () => {
    expect(hold(1_000, 0, 49).pace.isThrottled).toBe(false);
    expect(hold(1_000, 0, 600).freely).toBeGreaterThan(MOST / 2);
  });

  it('are throttled near the limit, so that it is never exceeded', () => {
    for (const seconds of [60, 120, 200]) {
      const { grown, pace } = hold(10_000, 0, seconds);
      expect(pace.isThrottled).toBe(true);
      expect(grown).toBeLessThan(MOST);
    }
    expect(hold(2_000, 300_000, 120).grown).toBeLessThan(MOST);
  });

  it('are released when the transfer ends', () => {
    const { pace } = hold(10_000, 0, 60);
    pace.updateHold(60_000, 0, null);
    expect(pace.isThrottled).toBe(false);
  });
});
