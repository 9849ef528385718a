import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { callsOf, clusterSample, counters } from '../../../test/support/fixtures/samples.ts';
import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { Monitor } from './monitor.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A monitor of a cluster that serves a call per ms. `state` changes how the cluster answers. */
function setUp() {
  const state = {
    error: null as ErrorCode | null,
    isNodeUp: true,
    healthCalls: 0,
    healthDelay: Promise.resolve(),
  };
  const admin = {
    sample: async () => {
      if (state.error !== null) throw new RingkeepError(state.error, 'it went wrong');
      const now = performance.now();
      const router = counters(now, { get: callsOf(now, 1) });
      return {
        ...clusterSample(now, { r1: router }, { n1: state.isNodeUp ? counters(now) : null }),
        hotKeys: [],
      };
    },
    health: async () => {
      state.healthCalls += 1;
      await state.healthDelay;
      return { health: state.isNodeUp ? 'healthy' : 'degraded', problems: [] } as const;
    },
  };
  const monitor = new Monitor(admin, { timeoutMs: 1_000 });
  const next = () => {
    vi.advanceTimersByTime(1_000);
    return monitor.next();
  };
  return { state, next, monitor };
}

it('judges health every ten seconds, and at once when a node changes its state', async () => {
  const { state, next } = setUp();
  for (let second = 0; second < 15; second += 1) await next();
  expect(state.healthCalls).toBe(2);
  state.isNodeUp = false;
  expect((await next()).health?.health).toBe('degraded');
});

it('shows an outage without stale figures, and continues after it', async () => {
  const { state, next } = setUp();
  await next();
  state.error = 'UNAVAILABLE';
  expect(await next()).toMatchObject({ error: { code: 'UNAVAILABLE' }, figures: null, health: null });
  state.error = null;
  const { history, health } = await next();
  expect(history.map((total) => total?.perSecond)).toEqual([undefined, undefined, 1_000]);
  expect(health?.health).toBe('healthy');
});

it('gives up on a cluster that is too old or refuses the credentials, but not on a slow one', async () => {
  const { state, next } = setUp();
  state.error = 'DEADLINE_EXCEEDED';
  expect((await next()).error?.code).toBe('DEADLINE_EXCEEDED');
  state.error = 'VERSION_MISMATCH';
  await expect(next()).rejects.toThrow('VERSION_MISMATCH');
  state.error = null;
  await next();
  state.error = 'UNAUTHENTICATED';
  await expect(next()).rejects.toThrow('UNAUTHENTICATED');
});

it('shows new figures with the last report while a health check hangs', async () => {
  const { state, next, monitor } = setUp();
  await next();
  let answer = () => {};
  state.healthDelay = new Promise((resolve) => {
    answer = resolve;
  });
  state.isNodeUp = false;
  const frame = next();
  await vi.advanceTimersByTimeAsync(100);
  for (const { health, figures } of [await frame, await next()])
    expect([health?.health, figures?.rates?.total.perSecond]).toEqual(['healthy', 1_000]);
  expect(state.healthCalls).toBe(2);
  answer();
  await monitor.healthChecked();
  expect((await next()).health?.health).toBe('degraded');
});
