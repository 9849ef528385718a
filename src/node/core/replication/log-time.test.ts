import { expect, it } from 'vitest';
import { LOG_AHEAD_MS_MIN } from '../../../common/limits.ts';
import { LOG_TIME_SLEW, LogTime } from './log-time.ts';

const START = 1_700_000_000_000;
const HOUR_MS = 3_600_000;

function createReplica() {
  const host = { now: 0, wallMs: START };
  const log = { lastTimestamp: START };
  const time = new LogTime(host, log);
  const pass = (ms: number, wallMs = ms): number => {
    host.now += ms;
    host.wallMs += wallMs;
    return time.read() - START;
  };
  pass(0);
  return { log, time, pass };
}

it("log time is the cluster's time while the log is not ahead", () => {
  const { time, pass } = createReplica();
  expect([pass(100), pass(0, HOUR_MS), time.aheadMs()]).toEqual([100, HOUR_MS + 100, 0]);
});

it('log time is not put ahead by a clock that was wrong while nothing was appended', () => {
  const { time, pass } = createReplica();
  pass(100, HOUR_MS);
  expect([pass(100, 200 - HOUR_MS), time.aheadMs()]).toEqual([200, 0]);
});

it('log time stands still for a lead that is as small as the differences between clocks', () => {
  const { log, time, pass } = createReplica();
  log.lastTimestamp += LOG_AHEAD_MS_MIN - 100;
  expect([pass(0), pass(500), time.aheadMs(), pass(500)]).toEqual([900, 900, 0, 1_000]);
});

it('log time advances with the monotonic clock after the clock is set back, until that has caught up', () => {
  const { time, pass } = createReplica();
  expect(pass(0, -HOUR_MS)).toBe(0);
  expect(pass(10_000)).toBe(9_990);
  expect(time.aheadMs()).toBe(HOUR_MS - 10);
  pass(HOUR_MS / LOG_TIME_SLEW);
  expect(time.aheadMs()).toBe(0);
});

it('log time does not jump when a clock that was behind is corrected', () => {
  const { time, pass } = createReplica();
  pass(0, -HOUR_MS);
  expect([pass(2_000, 2_000 + HOUR_MS), time.aheadMs()]).toEqual([2_000, 0]);
});

it('log time forgets the lead of entries that are truncated', () => {
  const { log, time, pass } = createReplica();
  log.lastTimestamp += HOUR_MS;
  expect([pass(0), time.aheadMs()]).toEqual([HOUR_MS, HOUR_MS]);
  log.lastTimestamp = START;
  expect([pass(100), time.aheadMs()]).toEqual([100, 0]);
});

it('log time does not get ahead in an idle log because the monotonic clock runs fast', () => {
  const { time, pass } = createReplica();
  for (let second = 0; second < 10_000; second++) pass(1_000, 950);
  expect(time.aheadMs()).toBe(0);
});
