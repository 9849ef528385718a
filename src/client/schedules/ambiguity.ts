/** Says how those parts of a schedule's declaration are read that its author may have meant differently. */

import { fieldsFromEnd, needsBothDays, toDeclared } from './stored-cron.ts';

function describeDays(stored: string): string | null {
  const declared = toDeclared(stored);
  const subject = `the cron expression ${JSON.stringify(declared)}`;
  const [weekday = '', _month, day] = fieldsFromEnd(declared);
  if (day === '?' && /(^|[,-])[1-7]/.test(weekday))
    return `in ${subject}, the weekday 1 is Monday, and not Sunday as in Quartz; write names such as MON instead`;
  if (!needsBothDays(declared)) return null;
  return stored === declared
    ? `${subject} was stored by version 0.3.0, and keeps running when either matches, the day or the weekday, unlike in Vixie cron. ` +
        'To confirm that, write a range such as 1-31/2; to require both, write + before the weekday'
    : `${subject} has a step in its day or weekday, so it runs only when both match, as in Vixie cron. ` +
        'To confirm that, write + before the weekday; for either of them, write a range such as 1-31/2';
}

function describeZone(timeZone: string): string | null {
  if (!/^(?!utc|uct|gmt)[a-z]{3}$|^etc\/gmt[+-][1-9]/i.test(timeZone)) return null;
  const format = new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' });
  const offset = format.formatToParts().find(({ type }) => type === 'timeZoneName')!.value;
  return (
    `the time zone ${timeZone} of a schedule is read as ${format.resolvedOptions().timeZone}, at present ${offset}; ` +
    'name a city instead, such as Europe/London'
  );
}

/** Returns the warnings for a stored expression and its time zone. */
export function describeAmbiguities(stored: string, timeZone: string): string[] {
  return [describeDays(stored), describeZone(timeZone)].filter((text) => text !== null);
}
