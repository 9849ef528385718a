import { expect, it } from 'vitest';
import type { LoadState } from '../../api/types.ts';
import { formatClock } from '../../text/format.ts';
import { verdictOf, type WatchedLoad, watchLoad } from './verdict.ts';

const RUNNING = {
  phase: 'running',
  startedAt: 0,
  rate: 50,
  acknowledged: 10,
  verified: 10,
  missing: 0,
  recheckRemaining: 0,
} as LoadState;
const STOPPED = { phase: 'stopped' } as const;

/** Returns the verdict after polls, which are given by their times. */
function verdictAfter(polls: Record<number, Partial<LoadState>>, faultAt = 0) {
  let load: WatchedLoad | null = null;
  for (const [time, fields] of Object.entries(polls))
    load = watchLoad(load, { ...RUNNING, ...fields }, Number(time));
  return verdictOf(load, faultAt);
}

it('is good during a load only while writes are read back', () => {
  expect(verdictAfter({ 1000: {}, 9000: { acknowledged: 20, verified: 19 } }).tone).toBe('good');
  expect(verdictAfter({ 1000: {}, 9000: { acknowledged: 20 } }).tone).toBe('warning');
  expect(verdictAfter({ 9000: { acknowledged: 500 } }).tone).toBe('warning');
  expect(verdictAfter({ 1000: { verified: 0 } }).tone).toBe('neutral');
});

it('is neutral without an acknowledged write', () => {
  for (const phase of ['running', 'checking', 'stopped'] as const)
    expect(verdictAfter({ 1000: { phase, acknowledged: 0, verified: 0 } }).tone).toBe('neutral');
});

it('says until when it has checked, and does not vouch for a later fault', () => {
  const polls = { 8000: {}, 9000: STOPPED, 60000: STOPPED };
  const word = expect.stringContaining(`until ${formatClock(9000)}`);
  expect(verdictAfter(polls, 5000)).toEqual({ tone: 'good', word });
  expect(verdictAfter(polls, 20_000)).toEqual({ tone: 'neutral', word });
  expect(verdictAfter({ 60000: STOPPED }, 5000).tone).toBe('neutral');
});
