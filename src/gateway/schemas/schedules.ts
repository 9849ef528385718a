/** Describes the schedules of a queue, and their occurrences. */
import { VALUE_FIELDS } from './fields.ts';
import { choice, type Infer, integer, list, object, orNull, text } from './schema.ts';

/** The fields that say when a schedule sends. */
export const TIMING_FIELDS = {
  cron: text('The minute, hour, day, month and weekday, as in `30 6 * * MON-FRI`. Seconds may precede them.'),
  timeZone: text('The IANA time zone of `cron`. `UTC` unless it is set.'),
  catchUp: choice('Which missed occurrences are sent after downtime. `all` unless it is set.', [
    'all',
    'latest',
    'none',
  ]),
};

export const SCHEDULE = object(
  'Schedule',
  {
    name: text('The name of the schedule.'),
    ...TIMING_FIELDS,
    group: orNull(text('The group of the messages.')),
    nextAt: integer('The first occurrence that has not been sent, in ms since 1970.'),
    lastAt: orNull(integer('The last occurrence that has been sent, in ms since 1970.')),
  },
  {
    ...VALUE_FIELDS,
    warnings: list(
      'Only in the response to a declaration that is easy to misread.',
      text('How a part of it is read.'),
    ),
  },
);

/** The field that a message or a dead letter has only if a schedule has sent it. */
export const OCCURRENCE_FIELD = {
  occurrence: object('Occurrence', {
    schedule: text('The name of the schedule that has sent the message.'),
    at: integer('The time for which the message was scheduled, in ms since 1970.'),
  }),
};

/** A schedule, without the fields of its value. */
export type ScheduleFields = Omit<Infer<typeof SCHEDULE>, keyof typeof VALUE_FIELDS>;
