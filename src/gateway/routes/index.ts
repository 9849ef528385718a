/** Lists the operations of the HTTP API, in the order of the OpenAPI document. */
import type { Operation } from '../http/index.ts';
import { BATCH_OPERATION } from './batch.ts';
import { CLUSTER_OPERATIONS } from './cluster.ts';
import { COUNTER_OPERATION } from './counters.ts';
import { DEAD_LETTER_OPERATIONS } from './dead-letters.ts';
import { HOT_OPERATIONS } from './hot.ts';
import { KEY_OPERATIONS } from './keys.ts';
import { LIVE_OPERATION } from './live.ts';
import { LOGIN_OPERATIONS } from './login.ts';
import { MESSAGE_OPERATIONS } from './messages.ts';
import { PLAYGROUND_OPERATIONS } from './playground.ts';
import { QUEUE_OPERATIONS } from './queues.ts';
import { RANGE_OPERATIONS } from './ranges.ts';
import { SCHEDULE_OPERATIONS } from './schedules.ts';
import { SHARED_KEY_OPERATIONS } from './shared-keys.ts';
import { SHARED_LIST_OPERATIONS } from './shared-lists.ts';
import { TRANSACTION_OPERATION } from './transaction.ts';
import { WATCH_OPERATION } from './watch.ts';

export const OPERATIONS: readonly Operation[] = [
  ...KEY_OPERATIONS,
  COUNTER_OPERATION,
  BATCH_OPERATION,
  TRANSACTION_OPERATION,
  ...RANGE_OPERATIONS,
  WATCH_OPERATION,
  ...SHARED_KEY_OPERATIONS,
  ...SHARED_LIST_OPERATIONS,
  ...MESSAGE_OPERATIONS,
  ...QUEUE_OPERATIONS,
  ...SCHEDULE_OPERATIONS,
  ...DEAD_LETTER_OPERATIONS,
  ...LOGIN_OPERATIONS,
  ...CLUSTER_OPERATIONS,
  LIVE_OPERATION,
  ...HOT_OPERATIONS,
  ...PLAYGROUND_OPERATIONS,
];
