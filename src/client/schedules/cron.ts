/**
 * Turns a cron expression and a time zone into a series of times, with the library croner.
 * INVARIANT: the series depends neither on this process's clock and time zone, nor on the time from which it is read.
 */

// A dynamic import would keep some bundlers from writing a program into one file.
import { Cron, CronDate, CronPattern } from 'croner';
import { invalid } from '../calls/index.ts';
import { fieldsFromEnd, hasFixedTimes, toDeclared } from './stored-cron.ts';

/** Returns the first occurrence after a time. Both are in ms since 1970. */
export type NextOccurrence = (after: number) => number;

/**
 * The library moves a skipped time to the end of its gap, but drops it if the gap ends at midnight, as in America/Nuuk.
 * Returns a function that gives that midnight if the next matching time is skipped in this way, and otherwise Infinity.
 */
function skippedBeforeMidnight(expression: string, timezone: string): NextOccurrence {
  const withoutZone = new Cron(expression, { utcOffset: 0 });
  const midnights = new Cron('@daily', { timezone });
  const localTime = (time: number): Date => {
    const { year, month, day, hour, minute, second } = new CronDate(new Date(time), timezone);
    return new Date(Date.UTC(year, month, day, hour, minute, second));
  };
  return (after) => {
    const wanted = withoutZone.nextRun(localTime(after))!;
    const endOfDay = midnights.nextRun(`${wanted.toISOString().slice(0, 10)}T12:00:00`)!.getTime();
    return localTime(endOfDay - 1) < wanted ? endOfDay : Number.POSITIVE_INFINITY;
  };
}

/** Replaces the steps in the time of day with lists, which the library takes for fixed times. */
function withListedTimes(expression: string): string {
  const { second, minute, hour } = new CronPattern(expression);
  const times = [second, minute, hour].map((flags) =>
    flags.flatMap((isSet, at) => (isSet ? [at] : [])).join(),
  );
  return [...times, ...fieldsFromEnd(expression).slice(0, 3).reverse()].join(' ');
}

/**
 * Parses a stored expression. If no date matches it, the returned function throws.
 * @throws RingkeepError INVALID_ARGUMENT for an unknown time zone, or a malformed expression
 */
export function parseCron(expression: string, timeZone: string): NextOccurrence {
  const refusal = (reason: string): Error =>
    invalid(`the cron expression ${JSON.stringify(toDeclared(expression))} is not valid: ${reason}`);
  // The library would take a text with a colon for a single date, and a seventh field for years, which run out.
  if (!/^\s*(@\w+|[^\s:]+(\s+[^\s:]+){4,5})\s*$/.test(expression))
    throw refusal('write the minute, hour, day, month and weekday, as in "30 6 * * MON-FRI"');
  // The library reads "?" as "*" in any field, so "0 12 * * ? *", which is daily at AWS, would be hourly.
  const [_weekday, month, _day, ...time] = fieldsFromEnd(expression);
  if ([month, ...time].includes('?'))
    throw refusal(
      'only the day or the weekday may be "?"; six fields begin with the second, and have no year',
    );
  const syntax = Cron.validate(expression);
  if (!syntax.valid) throw refusal(syntax.message.replace(/^CronPattern: /, ''));
  // Only some versions of Node.js accept an offset, so a worker might not understand what a sender has stored.
  if (!/^[a-z]/i.test(timeZone) || !Cron.validate(expression, { timezone: timeZone }).valid)
    throw invalid(`the time zone ${JSON.stringify(timeZone)} is unknown; use a name such as "Europe/Berlin"`);
  // With this rule, "0 2,14 * * *" survives a change of the clocks like "0 2 * * *".
  const rule = { fixedTimeRule: 'no-wildcard' } as const;
  const pattern = hasFixedTimes(expression) ? withListedTimes(expression) : expression;
  const cron = new Cron(pattern, { timezone: timeZone, ...rule });
  const { isFixedTime, hour } = new CronPattern(pattern, timeZone, rule);
  const nextSkipped = isFixedTime && hour[23] ? skippedBeforeMidnight(expression, timeZone) : null;
  return (after) => {
    const next = cron.nextRun(new Date(after));
    if (next === null) throw refusal('no date matches it');
    return Math.min(next.getTime(), nextSkipped?.(after) ?? Number.POSITIVE_INFINITY);
  };
}
