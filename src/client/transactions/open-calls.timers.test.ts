import { expect, it, onTestFinished, vi } from 'vitest';
import { OpenCalls } from './open-calls.ts';

it('sets no negative timer for a pending call once the transaction has run out of time', async () => {
  const timers = vi.spyOn(globalThis, 'setTimeout');
  onTestFinished(() => timers.mockRestore());
  const calls = new OpenCalls();
  void calls.trackClientCall(new Promise(() => {}));
  await calls.finish(-40);
  expect(timers.mock.calls.map(([, delayMs]) => delayMs)).toEqual([0]);
});
