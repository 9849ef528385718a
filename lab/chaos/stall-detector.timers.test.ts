import { expect, it, onTestFinished, vi } from 'vitest';
import { StallDetector } from './stall-detector.ts';

it('records when this program was stalled, and for how long', () => {
  let nowMs = 0;
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const clock = vi.spyOn(process.hrtime, 'bigint').mockImplementation(() => BigInt(nowMs) * 1_000_000n);
  onTestFinished(() => {
    clock.mockRestore();
    vi.useRealTimers();
  });
  const standstills = new StallDetector();
  for (const tookMs of [10, 24, 210, 10]) {
    nowMs += tookMs;
    vi.advanceTimersToNextTimer();
  }
  standstills.stop();
  expect(standstills.windows).toEqual([{ from: 44_000, to: 244_000 }]);
});
