import { expect, it } from 'vitest';
import { RingkeepError } from '../../common/errors.ts';
import { ANNOUNCED_OUTAGE_WARNING_MS as LONG_MS, OUTAGE_WARNING_MS as MS, Outage } from './outage.ts';

const REFUSED = new RingkeepError('UNAVAILABLE', 'connect ECONNREFUSED');
const STOPPING = new RingkeepError('SHUTTING_DOWN', 'the process is stopping');

it('warns once per outage, after it has lasted', () => {
  const outage = new Outage();
  for (const start of [0, 10 * MS]) {
    const warnings = [0, MS - 1, MS, 3 * MS].map((ms) => outage.shouldWarn(start + ms, REFUSED));
    expect(warnings).toEqual([false, false, true, false]);
    outage.end();
  }
});

it('does not warn during an announced restart, but after a crash of the next process', () => {
  const outage = new Outage();
  outage.shouldWarn(0, STOPPING);
  expect(outage.shouldWarn(2 * MS, REFUSED)).toBe(false);
  outage.end();
  expect([3, 4].map((n) => outage.shouldWarn(n * MS, REFUSED))).toEqual([false, true]);
});

it('warns if a process that announced its stop does not return', () => {
  const outage = new Outage();
  outage.shouldWarn(0, STOPPING);
  const warnings = [LONG_MS - 1, LONG_MS, 2 * LONG_MS].map((now) => outage.shouldWarn(now, REFUSED));
  expect(warnings).toEqual([false, true, false]);
});

it('does not apply an announcement to the next process of a node', () => {
  const outage = new Outage();
  outage.setStart({ incarnation: 'a', boot: 1 });
  outage.shouldWarn(0, STOPPING);
  outage.setStart({ incarnation: 'a', boot: 1 });
  expect(outage.shouldWarn(2 * MS, REFUSED)).toBe(false);
  outage.setStart({ incarnation: 'a', boot: 2 });
  expect([3, 4].map((n) => outage.shouldWarn(n * MS, REFUSED))).toEqual([false, true]);
});

it('counts only the time during which the connection matters', () => {
  const outage = new Outage();
  const warnings = [true, false, true, true].map((matters, n) => outage.shouldWarn(n * MS, REFUSED, matters));
  expect(warnings).toEqual([false, false, false, true]);
});

it('does not warn about a process that answers that it is not ready', () => {
  const outage = new Outage();
  const error = new RingkeepError('NOT_READY', 'the cluster is not formed yet');
  expect([0, 2 * MS].map((now) => outage.shouldWarn(now, error))).toEqual([false, false]);
});
