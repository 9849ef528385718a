import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { RingkeepError } from '../../common/errors.ts';
import { errorLogger } from './error-report.ts';

let printed: string[];
beforeEach(() => {
  printed = [];
  vi.useFakeTimers();
  vi.spyOn(console, 'error').mockImplementation((text) => void printed.push(text));
});
afterEach(() => {
  vi.runAllTimers();
  vi.useRealTimers();
  vi.restoreAllMocks();
});

it('prints five errors of a queue in each period, and then the number of the others', () => {
  const report = errorLogger({ name: '@queue:mail' });
  for (let attempt = 1; attempt <= 100; attempt++) report('no \x1b[2Jpaper', { id: 'm1', attempt });
  errorLogger({ name: '@group:totals' })('no ink', { partition: 3, version: 7, attempt: 1 });
  vi.advanceTimersByTime(10_000);
  report('again');
  expect(printed.slice(4)).toEqual([
    'ringkeep: queue "mail": attempt 5 of message m1 failed: no \\u{1b}[2Jpaper',
    'ringkeep: group "totals": attempt 1 of the change with version 7 in partition 3 failed: no ink',
    expect.stringContaining('queue "mail": 95 more errors were not printed'),
    'ringkeep: queue "mail": again',
  ]);
});

it('prints an outage once for all shards', () => {
  const report = errorLogger({ name: '@queue:mail' });
  for (let shard = 0; shard < 12; shard++) report(new RingkeepError('UNAVAILABLE', `partition ${shard}`));
  expect(printed).toHaveLength(1);
});

it('reports a change without its key', () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn() };
  const change = { key: 'session:secret', partition: 3, version: 7, attempt: 1 };
  errorLogger({ name: '@group:audit' })('no ink', change);
  errorLogger({ name: '@group:audit', logger })('no ink', change);
  expect(logger.warn.mock.calls).toMatchObject([[{ partition: 3, version: 7 }, 'consumer error']]);
  expect(JSON.stringify([printed, logger.warn.mock.calls])).not.toContain('secret');
});

it('prefers the logger', () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn() };
  errorLogger({ name: '@queue:mail', logger })(new Error('no paper'), { id: 'm1', attempt: 2 });
  const details = expect.stringContaining('error-report.timers.test.ts');
  expect(logger.warn.mock.calls).toEqual([
    [{ keyspace: '@queue:mail', id: 'm1', attempt: 2, reason: 'Error: no paper', details }, 'consumer error'],
  ]);
  expect(printed).toEqual([]);
});
