/** Resolves the parts of a schedule's declaration that its author may have meant differently, and warns of them. */

import { type WarningSource, warnOnce } from '../engine/index.ts';

/**
 * Returns an expression that workers of every version read as Vixie cron reads `cron`. There, a day must match both the day of
 * the month and the weekday if one of them begins with `*`. The library needs a `+` before the weekday for that.
 */
export function toVixieMeaning(cron: string): string {
  const [weekday = '*', _month, day = '*'] = cron.trim().split(/\s+/).reverse();
  const fields = [day, weekday];
  const needsBoth =
    fields.some((field) => field.startsWith('*')) && !fields.some((field) => /^([*?]$|\+)/.test(field));
  return needsBoth ? cron.replace(/\S+\s*$/, '+$&') : cron;
}

/** Says how an ambiguous declaration is read. `cron` is the declared expression, and `stored` what it has become. */
export function warnOfAmbiguity(
  client: WarningSource,
  cron: string,
  stored: { readonly cron: string; readonly timeZone: string },
): void {
  if (stored.cron !== cron)
    warnOnce(
      client,
      'a schedule with a step such as */2 in its day or weekday runs only when both match, as in Vixie cron. ' +
        'To confirm that, write + before the weekday; for either of them, write a range such as 1-31/2',
    );
  else if (toVixieMeaning(cron) !== cron)
    warnOnce(
      client,
      'a stored schedule with a step such as */2 in its day or weekday keeps running when either matches, unlike in Vixie cron. ' +
        'To confirm that, write a range such as 1-31/2; to require both, write + before the weekday',
    );
  const { timeZone } = stored;
  if (!/^(?!utc|gmt)[a-z]{3}$|^etc\/gmt[+-][1-9]/i.test(timeZone)) return;
  const format = new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' });
  const offset = format.formatToParts().find(({ type }) => type === 'timeZoneName')!.value;
  warnOnce(
    client,
    `the time zone ${timeZone} of a schedule is read as ${format.resolvedOptions().timeZone}, at present ${offset}; ` +
      'name a city instead, such as Europe/London',
  );
}
