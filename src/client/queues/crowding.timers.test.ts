import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Crowding } from './crowding.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }));
afterEach(() => void vi.useRealTimers());

function claim(crowding: Crowding, count: number, ms: number, hasWon: boolean): void {
  for (let at = 0; at < count; at++) {
    const startedAt = performance.now();
    vi.advanceTimersByTime(ms);
    crowding.recordClaim(startedAt, hasWon);
  }
}

it('does not pause after losses of the usual time, or while it wins every other slow claim', () => {
  const [few, slow] = [new Crowding(), new Crowding()];
  claim(few, 100, 60, false);
  claim(slow, 1, 3, true);
  for (let round = 0; round < 50; round++) {
    claim(slow, 1, 100, false);
    expect(slow.pauseMs).toBe(0);
    claim(slow, 1, 100, true);
  }
  expect([few.pauseMs, few.restMs(0), few.spread]).toEqual([0, 0, 1]);
});

it('pauses after slow losses, rests only outdated windows, and ends the pause when it wins', async () => {
  const crowding = new Crowding();
  claim(crowding, 1, 3, true);
  claim(crowding, 3, 100, false);
  expect(crowding.pauseMs).toBe(1_000);
  expect([crowding.restMs(0), crowding.restMs(performance.now() + 1)]).toEqual([2_000, 0]);
  const pausing = crowding.pause().then(() => 'ended');
  claim(crowding, 1, 100, true);
  expect(await Promise.race([pausing, new Promise((resolve) => setTimeout(resolve, 100))])).toBe('ended');
  expect(crowding.restMs(0)).toBe(0);
});

it('forgets a crowd over time', () => {
  const crowding = new Crowding();
  claim(crowding, 10, 300, false);
  expect(crowding.pauseMs).toBe(2_000);
  vi.advanceTimersByTime(70_000);
  expect(crowding.pauseMs).toBe(0);
});
