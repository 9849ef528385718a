/** Reports a cluster's health, members, partitions, events and slow requests. The cluster decides who may see them. */
import { describeCauses } from '../../common/latency/index.ts';
import {
  EVENTS_KEPT,
  EVENTS_REPORTED_DEFAULT,
  SLOW_REQUESTS_KEPT,
  SLOW_REQUESTS_REPORTED_DEFAULT,
} from '../../common/limits.ts';
import { defineOperation, type Operation, schema } from '../http/index.ts';
import {
  EVENTS,
  type EventsResponse,
  PARTITIONS,
  type PartitionsResponse,
  SLOW_REQUESTS,
  type SlowResponse,
  STATUS,
  type StatusResponse,
} from '../schemas/index.ts';
import { ADMIN_TIMEOUT, limitParameter, okJson } from './admin-options.ts';

interface TimeoutQuery {
  readonly timeoutMs: number;
}

const GET_STATUS = defineOperation<TimeoutQuery>({
  id: 'getStatus',
  method: 'GET',
  path: '/status',
  tag: 'Cluster',
  summary: 'Describe the health, nodes, routers, replica moves and splits',
  description:
    'If no router answers, the status is still 200, the health is `unavailable`, and the lists are empty. ' +
    'In a secure cluster, that takes a credential which the gateway has already verified. ' +
    'The other operations on the cluster then respond with 503 or 504.',
  query: ADMIN_TIMEOUT,
  responses: okJson('The state of the cluster.', STATUS),
  handle: ({ caller, query }): Promise<StatusResponse> => caller.db.admin.status({ ...query }),
});

const LIST_PARTITIONS = defineOperation<TimeoutQuery>({
  id: 'listPartitions',
  method: 'GET',
  path: '/partitions',
  tag: 'Cluster',
  summary: 'List the partitions with their leaders, replicas and lag',
  query: ADMIN_TIMEOUT,
  responses: okJson('The partitions.', PARTITIONS),
  handle: async ({ caller, query }): Promise<PartitionsResponse> => ({
    partitions: await caller.db.admin.partitions({ ...query }),
  }),
});

const LIST_EVENTS = defineOperation<TimeoutQuery & { after?: number; limit: number }>({
  id: 'listEvents',
  method: 'GET',
  path: '/events',
  tag: 'Cluster',
  summary: 'List recent cluster events',
  description: 'To get the next events, pass the last `id` as `after`.',
  query: {
    after: schema.integer('Selects the first events with a higher id. By default, the latest are selected.'),
    ...limitParameter('events', EVENTS_KEPT, EVENTS_REPORTED_DEFAULT),
    ...ADMIN_TIMEOUT,
  },
  responses: okJson('The events.', EVENTS),
  handle: async ({ caller, query }): Promise<EventsResponse> => ({
    events: await caller.db.admin.events({ ...query }),
  }),
});

const LIST_SLOW_REQUESTS = defineOperation<TimeoutQuery & { limit: number }>({
  id: 'listSlowRequests',
  method: 'GET',
  path: '/slow',
  tag: 'Cluster',
  summary: 'List the latest slow requests with their causes',
  query: {
    ...limitParameter('requests', SLOW_REQUESTS_KEPT, SLOW_REQUESTS_REPORTED_DEFAULT),
    ...ADMIN_TIMEOUT,
  },
  responses: okJson('The slow requests of all routers and nodes.', SLOW_REQUESTS),
  async handle({ caller, query }): Promise<SlowResponse> {
    const { requests, missing } = await caller.db.admin.slow({ ...query });
    return {
      requests: requests.map((request) => ({ ...request, explanation: describeCauses(request) })),
      missing,
    };
  },
});

export const CLUSTER_OPERATIONS: readonly Operation[] = [
  GET_STATUS,
  LIST_PARTITIONS,
  LIST_EVENTS,
  LIST_SLOW_REQUESTS,
];
