import { expect, it } from 'vitest';
import { AdaptiveRate, NO_CLIENTS_MS } from './adaptive-rate.ts';

const MIB = 1024 * 1024;
const RATE = 64 * MIB;
const RATE_MIN = 512 * 1024;

/**
 * The simulated conditions: the latency of clients at a transfer rate (null without clients), the lateness of
 * timers, and the share of their limit that transfers use.
 */
interface Conditions {
  readonly tookMs?: (bytesPerSecond: number) => number;
  readonly lateMs?: number;
  readonly part?: number;
}

/** A node with ticks of 20 ms. */
function node(rate = RATE, sentBefore = 0) {
  const adaptive = new AdaptiveRate(RATE_MIN);
  let [now, moved] = [0, 0];
  return (seconds: number, { tookMs, lateMs = 0, part = 1 }: Conditions): number => {
    for (const end = now + seconds * 1_000; now < end; now += 20) {
      adaptive.tick(now, lateMs, rate, sentBefore, moved);
      moved += (part * adaptive.limit * 20) / 1_000;
      if (tookMs) adaptive.recordLatency(tookMs(part * adaptive.limit));
    }
    return adaptive.limit;
  };
}

it('allows the full rate without clients, however much the transfers delay timers', () => {
  const run = node();
  expect(run(NO_CLIENTS_MS / 1_000 + 0.3, { part: 0 })).toBe(RATE);
  expect(run(10, { lateMs: 200 })).toBe(RATE);
});

it('starts slowly if there are clients, and reaches the full rate after some seconds of normal latency', () => {
  const run = node();
  const slowAnyway = { tookMs: () => 30, lateMs: 10 };
  expect(run(3, { ...slowAnyway, part: 0 })).toBe(4 * RATE_MIN);
  expect(run(5, slowAnyway)).toBe(RATE);
  // Nothing to copy: the next one begins slowly.
  expect(run(1, { ...slowAnyway, part: 0 })).toBe(4 * RATE_MIN);
});

it('speeds up a transfer to a node that has sent more than it has received', () => {
  const run = node(RATE, 10_000 * MIB);
  run(3, { tookMs: () => 2, part: 0 });
  expect(run(8, { tookMs: () => 2 })).toBe(RATE);
});

it('settles at the rate at which clients start to wait, and returns to the full rate when they leave', () => {
  const run = node();
  const tookMs = (pace: number) => (pace > 8 * MIB ? 20 : 2);
  run(2, { tookMs, part: 0 });
  run(5, { tookMs });
  for (let second = 0; second < 5; second++) {
    const limit = run(1, { tookMs });
    expect(limit).toBeGreaterThan(5 * MIB);
    expect(limit).toBeLessThanOrEqual(10 * MIB);
  }
  expect(run(1.6, {})).toBe(RATE);
});

it('counts timer delays as client latency, because requests stay unread for that long', () => {
  const run = node();
  run(2, { tookMs: () => 1, part: 0 });
  expect(run(5, { tookMs: () => 1 })).toBe(RATE);
  // The receivers take only a third of the allowed rate.
  const limit = run(0.53, { tookMs: () => 1, lateMs: 20, part: 0.3 });
  expect(limit).toBeLessThan(0.3 * RATE);
});

it('slows to the minimum for clients that arrive during a move, and learns their usual latency there', () => {
  const run = node();
  run(3, {});
  const limits = Array.from({ length: 60 }, () => run(0.26, { tookMs: () => 15 }));
  expect(Math.min(...limits)).toBeLessThanOrEqual(1.5 * RATE_MIN);
  expect(Math.min(...limits)).toBeGreaterThanOrEqual(RATE_MIN);
  expect(limits.at(-1)).toBe(RATE);
});

it('does not mistake clients that get no reply for an absence of clients', () => {
  let now = 0;
  const adaptive = new AdaptiveRate(RATE_MIN, () => now);
  for (let moved = 0; now < 2_000; now += 20) {
    adaptive.tick(now, 0, RATE, moved, 0);
    moved += adaptive.limit / 50;
    expect(adaptive.limit).toBeLessThanOrEqual(4 * RATE_MIN);
  }
});

it('never drops to zero, and has no minimum above the configured rate', () => {
  let tookMs = 1;
  const worseAndWorse = { tookMs: () => (tookMs *= 1.1) };
  expect(node()(10, worseAndWorse)).toBe(RATE_MIN);
  expect(node(RATE_MIN / 2)(10, worseAndWorse)).toBe(RATE_MIN / 2);
});
