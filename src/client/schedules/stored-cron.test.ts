import { expect, it } from 'vitest';
import { describeAmbiguities } from './ambiguity.ts';
import { parseCron } from './cron.ts';
import { hasFormerMeaning, toDeclared, toStored } from './stored-cron.ts';

function next(stored: string, after: string, zone = 'UTC'): string {
  return new Date(parseCron(stored, zone)(Date.parse(after))).toISOString().slice(0, 16);
}

it.each([
  ['0 0 */2 * MON', '2027-01-11T00:00'],
  ['0 0 */2 * +MON', '2027-01-11T00:00'],
  [' 0 2-8/2\t*/2 * mon ', '2027-01-11T02:00'],
  ['0 0 4 * */2', '2027-02-04T00:00'],
  ['0 0 *,5 * MON', '2027-01-04T00:00'],
  ['0 0 1-31 * MON', '2027-01-02T00:00'],
  ['0 0 * * 7', '2027-01-03T00:00'],
  ['0 0 * * SAT-SUN', '2027-01-02T00:00'],
  ['0 0 1 */5 *', '2027-06-01T00:00'],
  ['@weekly', '2027-01-03T00:00'],
])('reads %j by the rules of Vixie cron, and returns it as declared', (declared, time) => {
  const stored = toStored(declared);
  expect([next(stored, '2027-01-01T12:00Z'), toDeclared(stored), hasFormerMeaning(stored, declared)]).toEqual(
    [time, declared, false],
  );
});

it('takes a range with a step for fixed times, unless version 0.3.0 has stored it', () => {
  const both = (after: string) =>
    [toStored('30 2-8/2 * * *'), '30 2-8/2 * * *'].map((cron) => next(cron, after, 'Europe/Berlin'));
  expect(both('2027-03-28T00:00Z')).toEqual(['2027-03-28T01:00', '2027-03-28T02:30']);
  expect(both('2027-10-31T00:30Z')).toEqual(['2027-10-31T03:30', '2027-10-31T01:30']);
});

it('recognizes a declaration of version 0.3.0 in another spelling', () => {
  const declared = ['0  0 */2 * mon', '0 1 */2 * MON', '0 0 */2 * +MON'];
  expect(declared.map((cron) => hasFormerMeaning('0 0 */2 * MON', cron))).toEqual([true, false, false]);
});

it('warns of the weekday numbers of Quartz', () => {
  expect(describeAmbiguities('0 0 12 ? * 2-6', 'UTC')).toEqual([expect.stringContaining('1 is Monday')]);
  expect(describeAmbiguities('0 0 12 ? * FRI#2', 'UTC')).toEqual([]);
});
