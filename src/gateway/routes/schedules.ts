/** Sets, lists and deletes the schedules of a queue. */

import type { ScheduleOptions } from '../../client/index.ts';
import { GATEWAY_BATCH_BYTES_MAX, GATEWAY_PAGE_ENTRIES_MAX } from '../../common/limits.ts';
import { defineOperation, type Operation, Problem, schema } from '../http/index.ts';
import { SCHEDULE, type ScheduleFields, TIMING_FIELDS, VALUE_FIELDS } from '../schemas/index.ts';
import { type TimeoutQuery, untilTimeout } from './call-options.ts';
import { checkValueFields, type EntryFields, formatWithValue, parseValueFields } from './entries.ts';
import { SEND_FIELDS } from './messages.ts';
import { nameIn, queueIn, TIMED_NAME_QUERY } from './queue-names.ts';
import { type PageQuery, sendPage } from './value-pages.ts';

const { closedObject, integer, list, object, orNull, text } = schema;

const ON_A_SCHEDULE = {
  path: '/queues/{queue}/schedules/{schedule}',
  tag: 'Queues',
  isUnsafeToRepeat: true,
  query: TIMED_NAME_QUERY,
};

const LIST = defineOperation<PageQuery>({
  id: 'listSchedules',
  method: 'GET',
  path: '/queues/{queue}/schedules',
  tag: 'Queues',
  summary: "List a queue's recurring jobs, a page at a time",
  query: {
    limit: { ...integer('The most schedules in a page.', 1, GATEWAY_PAGE_ENTRIES_MAX), default: 100 },
    cursor: text('The `cursor` of the previous page.'),
    ...TIMED_NAME_QUERY,
  },
  responses: {
    200: {
      description:
        'A page. It has fewer entries than `limit` if it is the last one, or if its values are large.',
      content: {
        'application/json': object('SchedulePage', {
          schedules: list('The schedules, sorted by name.', SCHEDULE),
          cursor: orNull(text('Where the next page begins. Null after the last page.')),
        }),
      },
    },
  },
  handle: (call) =>
    sendPage(call, {
      identity: ['schedules', queueIn(call).name],
      field: 'schedules',
      read: (options) => queueIn(call).schedules.listStored(options),
      format: ({ value, ...fields }) => formatWithValue(call, fields satisfies ScheduleFields, value),
      positionOf: ({ name }) => name,
    }),
});

const { cron: CRON, ...OPTIONAL_TIMING } = TIMING_FIELDS;

const SET = defineOperation<TimeoutQuery, ScheduleOptions & EntryFields>({
  ...ON_A_SCHEDULE,
  id: 'setSchedule',
  method: 'PUT',
  summary: 'Create or change a recurring job',
  description:
    'While anyone receives from the queue, the value is sent once for each occurrence. It is safe to repeat this request.',
  body: {
    json: {
      ...closedObject(
        'ScheduleRequest',
        { cron: CRON },
        { ...OPTIONAL_TIMING, group: SEND_FIELDS.group, ...VALUE_FIELDS },
      ),
      examples: [{ cron: '0 6 * * *', timeZone: 'Europe/Berlin', value: { kind: 'sales' } }],
    },
    bytesMax: GATEWAY_BATCH_BYTES_MAX,
  },
  responses: {
    200: {
      description: 'The stored schedule, without its value.',
      content: { 'application/json': SCHEDULE },
    },
  },
  problems: [409, 507],
  async handle(call): Promise<ScheduleFields> {
    const { cron, timeZone, catchUp, group } = call.body;
    const name = nameIn(call, 'schedule');
    await checkValueFields(call, [[call.body, { queue: queueIn(call).name }]]);
    const value = await parseValueFields(call, call.body, call.source, 'the schedule');
    const warnings: string[] = [];
    const { value: _, ...fields } = await queueIn(call).schedules.setAndWarn(
      name,
      value,
      { cron, timeZone, catchUp, group, ...untilTimeout(call) },
      (warning) => warnings.push(warning),
    );
    return warnings.length === 0 ? fields : { ...fields, warnings };
  },
});

const DELETE = defineOperation<TimeoutQuery>({
  ...ON_A_SCHEDULE,
  id: 'deleteSchedule',
  method: 'DELETE',
  summary: 'Delete a recurring job',
  responses: { 204: { description: 'The schedule is deleted. The messages that it has sent stay.' } },
  problems: [404, 409, 507],
  async handle(call) {
    if (await queueIn(call).schedules.delete(nameIn(call, 'schedule'), untilTimeout(call)))
      return call.reply.code(204).send();
    throw new Problem(404, 'NOT_FOUND', 'the queue has no schedule with this name');
  },
});

export const SCHEDULE_OPERATIONS: readonly Operation[] = [LIST, SET, DELETE];
