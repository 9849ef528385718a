/** Compares the cron library with an oracle that walks through the minutes around real changes of the clocks. */
import { describe, expect, it } from 'vitest';
import { parseCron } from './cron.ts';

const MINUTE_MS = 60_000;
const DAY_MINUTES = 1_440;

/** A zone, the moment of a change, and the offsets before and after it in minutes. */
const CHANGES: [string, string, number, number][] = [
  ['Europe/Berlin', '2024-03-31T01:00Z', 60, 120],
  ['Europe/Berlin', '2024-10-27T01:00Z', 120, 60],
  ['America/New_York', '2024-03-10T07:00Z', -300, -240],
  ['America/New_York', '2024-11-03T06:00Z', -240, -300],
  ['Australia/Lord_Howe', '2024-04-06T15:00Z', 660, 630],
  ['Australia/Lord_Howe', '2024-10-05T15:30Z', 630, 660],
  ['America/Santiago', '2024-04-07T03:00Z', -180, -240],
  ['America/Santiago', '2024-09-08T04:00Z', -240, -180],
  ['America/Havana', '2024-11-03T05:00Z', -240, -300],
  ['America/Nuuk', '2024-03-31T01:00Z', -120, -60],
  ['Pacific/Chatham', '2024-09-28T14:00Z', 765, 825],
  ['Antarctica/Troll', '2024-03-31T01:00Z', 0, 120],
  ['Antarctica/Troll', '2024-10-27T01:00Z', 120, 0],
];

/** Each expression, with the local times that it means. A time begins with its weekday, which is 0 on Sunday. */
const FIXED = {
  '@daily': /00:00/,
  '15 2 * * *': /02:15/,
  '45 1 * * *': /01:45/,
  '30 23 * * *': /23:30/,
  '0,40 1-3 * * *': /0[1-3]:[04]0/,
  '0 0,8 * * SUN': /0 0[08]:00/,
};
const INTERVALS = { '0 * * * *': /:00/, '*/20 0-3 * * *': /0[0-3]:[024]0/, '15 */2 * * *': /[02468]:15/ };

function matches(pattern: RegExp, localMinute: number): boolean {
  const date = new Date(localMinute * MINUTE_MS);
  return pattern.test(`${date.getUTCDay()} ${date.toISOString().slice(11, 16)}`);
}

/** An interval fires whenever the clock shows a match. A fixed time fires when the clock first reaches or passes it. */
function oracle(pattern: RegExp, isFixed: boolean, change: number, before: number, after: number): number[] {
  const times: number[] = [];
  let reached = change - DAY_MINUTES + before;
  for (let minute = change - DAY_MINUTES + 1; minute < change + DAY_MINUTES; minute++) {
    const local = minute + (minute < change ? before : after);
    let isPassed = false;
    while (reached < local) isPassed = matches(pattern, ++reached) || isPassed;
    if (isFixed ? isPassed : matches(pattern, local)) times.push(minute * MINUTE_MS);
  }
  return times;
}

describe('parseCron', () => {
  it.each(CHANGES)('finds the same occurrences from any start in %s at %s', (zone, at, before, after) => {
    const change = Date.parse(at);
    for (const [expression, pattern] of Object.entries({ ...FIXED, ...INTERVALS })) {
      const times = oracle(pattern, expression in FIXED, change / MINUTE_MS, before, after);
      const next = parseCron(expression, zone);
      const near = Array.from({ length: 21 }, (_, step) => change + (step - 10) * 13 * MINUTE_MS - 1);
      const starts = [change - DAY_MINUTES * MINUTE_MS, change, ...times, ...near].filter(
        (start) => start < times.at(-1)!,
      );
      expect(starts.map(next), expression).toEqual(starts.map((start) => times.find((time) => time > start)));
    }
  });

  it.each(['0 12 * * ? *', '0 12 ? * 2 *'])('refuses "%s", which ends with a year', (expression) => {
    expect(() => parseCron(expression, 'UTC')).toThrow('have no year');
  });

  it.each([
    ['0 0 29 2 *', '2028-02-29T00:00:00Z'],
    ['0 0 L * *', '2025-02-28T00:00:00Z'],
    ['0 0 31 * *', '2025-03-31T00:00:00Z'],
    ['0 9 * * FRI#2', '2025-02-14T09:00:00Z'],
    ['0 0 20 * MON', '2025-02-03T00:00:00Z'],
    ['0 0 12 * * ?', '2025-02-01T12:00:00Z'],
    ['0 12 ? * MON', '2025-02-03T12:00:00Z'],
    ['0 0 * * 7', '2025-02-02T00:00:00Z'],
    [' */10  * * * * * ', '2025-02-01T00:00:10Z'],
  ])('reads "%s"', (expression, first) => {
    expect(parseCron(expression, 'UTC')(Date.parse('2025-02-01T00:00Z'))).toBe(Date.parse(first));
  });
});
