/** Describes the responses about a cluster's load: live frames, slow requests, hot keys and transactions. */
import { CAUSES, type Cause, STAGES } from '../../common/latency/index.ts';
import { SALT_COPIES_DEFAULT, SALT_COPIES_MAX } from '../../common/limits.ts';
import {
  AVOIDANCE_FIELDS,
  CONTROLLER,
  EVENT,
  HEALTH,
  NODE_FIELDS,
  PARTITION,
  PROBLEMS,
  PROCESS_FIELDS,
} from './cluster.ts';
import { DELTA, KEY_FIELDS } from './fields.ts';
import {
  choice,
  closedObject,
  flag,
  INTEGER,
  type Infer,
  integer,
  list,
  map,
  NUMBER,
  number,
  object,
  orNull,
  text,
} from './schema.ts';

const latency = (name: string) => orNull(number(`The ${name} latency. Null if no call succeeded.`));
const CALL_FIELDS = {
  perSecond: number('The successful calls per second.'),
  errorsPerSecond: number('The calls per second that got an error, even if the client then retried them.'),
  meanMs: latency('mean'),
  p50Ms: latency('median'),
  p99Ms: latency('99th percentile of the'),
  p999Ms: latency('99.9th percentile of the'),
};
const CALL_RATES = object('CallRates', CALL_FIELDS);

const LIVE_PROCESS_FIELDS = {
  ...PROCESS_FIELDS,
  state: choice(
    'A `disconnected` node answers, but the controller considers it dead. The reverse is `unreachable`.',
    ['up', 'draining', 'disconnected', 'unreachable', 'down'],
  ),
  problem: text('Why the process reported no figures.'),
  memoryBytes: orNull(number('The resident memory.')),
  rates: orNull(
    object('ProcessRates', { ...CALL_FIELDS, cpuPercent: number('The CPU use, in percent of one core.') }),
  ),
};

export const LIVE_FRAME = object('LiveFrame', {
  time: integer('When the frame was made, in ms since 1970.'),
  error: orNull(text('Why the cluster did not answer. The frame then has no rates and no processes.')),
  health: orNull(HEALTH),
  problems: PROBLEMS,
  partitionCount: integer('The number of partitions. 0 if unknown.'),
  total: orNull(CALL_RATES),
  operations: map(
    'The same calls by operation, such as `get`. Operations without calls are omitted.',
    CALL_RATES,
  ),
  routers: list(
    'The routers, sorted by id.',
    object('LiveRouter', { ...LIVE_PROCESS_FIELDS, controller: CONTROLLER }),
  ),
  nodes: list(
    'The nodes, sorted by id.',
    object('LiveNode', {
      ...LIVE_PROCESS_FIELDS,
      ...NODE_FIELDS,
      avoided: orNull(object('Avoidance', AVOIDANCE_FIELDS)),
    }),
  ),
  events: list(
    'The events since the previous frame, the oldest first. The first frame has the latest 100.',
    EVENT,
  ),
  partitionRates: orNull(
    object('PartitionRates', {
      reads: list('The reads per second, indexed by partition.', NUMBER),
      writes: list('The writes per second, indexed by partition.', NUMBER),
    }),
  ),
});

const MISSING = list(
  'The processes that did not answer.',
  object('MissingProcess', {
    process: text('The router or node.'),
    problem: text('Why it did not answer.'),
  }),
);

export const SLOW_REQUESTS = object('SlowRequests', {
  requests: list(
    'The slow requests, the newest first.',
    object('SlowRequest', {
      time: number('When the request ended, in ms since 1970.'),
      process: text('The router or node that measured the request.'),
      role: choice('What that process is.', ['router', 'node']),
      operation: text('The operation, such as `get`.'),
      partition: PARTITION,
      node: text('The node that handled the request. Empty if a router found none.'),
      code: text('`OK`, or an error code.'),
      durationMs: number("The request's duration."),
      stage: choice('The stage that took the most time.', STAGES),
      stages: object(
        'Stages',
        Object.fromEntries(STAGES.map((stage) => [stage, number('The time in this stage, in ms.')])),
      ),
      causes: list<Cause>('What coincided with the request, the most important first.', {
        type: 'string',
        enum: CAUSES,
      }),
      explanation: text('The causes in words, such as `slow fsync on n2`, or `unknown`.'),
      stalledProcess: text('The process that stalled, if any.'),
      follower: text('The follower that the request waited for last, if any.'),
      traceId: text("The id of the request's trace, if it was traced."),
      calls: integer('The number of calls that were slow for the same reason at about the same time.'),
    }),
  ),
  missing: MISSING,
});

const RATE_FIELDS = { reads: number('Reads per second.'), writes: number('Writes per second.') };
const SHARE_FIELDS = { ...RATE_FIELDS, share: number('The fraction of all operations, from 0 to 1.') };
const PLACE_FIELDS = { keyspace: text('The keyspace. Empty for the default one.'), partition: PARTITION };

const HOT_KEY = object(
  'HotKey',
  {
    ...PLACE_FIELDS,
    ...SHARE_FIELDS,
    error: number('Up to this many more operations per second may have gone uncounted.'),
    counter: flag('True if the last counted write of the key was an increment.'),
    salted: flag('True if the key is listed in `salts`.'),
  },
  KEY_FIELDS,
);

const SALTED_KEY = object(
  'SaltedKey',
  {
    ...PLACE_FIELDS,
    node: text("The node that leads the key's own partition."),
    copies: list(
      'The copies of the key, or the sub-counters of a counter.',
      object('KeyCopy', {
        partition: PARTITION,
        node: text('The node that leads that partition. Empty if unknown.'),
        held: flag('True if the copy is in use.'),
      }),
    ),
    waitingWrites: integer('The writes that wait until the copies are dropped.'),
    automatic: flag('True if a node salted the key, for as long as it is hot.'),
  },
  KEY_FIELDS,
);

export const HOT_SPOTS = object('HotSpots', {
  seconds: number('The period that the rates cover. Older operations weigh less.'),
  ...RATE_FIELDS,
  keys: list('The most requested keys, hottest first.', HOT_KEY),
  partitions: list(
    'The most requested partitions, hottest first.',
    object('HotPartition', { partition: PARTITION, ...SHARE_FIELDS }),
  ),
  nodes: list(
    'The load of each node.',
    object('HotNode', {
      node: text('The node.'),
      ...SHARE_FIELDS,
      problem: text('Why the node is missing from the totals.'),
    }),
  ),
  salts: list('The salted keys.', SALTED_KEY),
});

const LOCKED_KEY = object('LockedKey', PLACE_FIELDS, KEY_FIELDS);

const WAITING_TRANSACTION = object('WaitingTransaction', {
  id: text("The transaction's id."),
  home: integer('The partition that decides the transaction.'),
  ageMs: integer('How long the transaction has waited.'),
  isCommitted: flag(
    'True if a replica of the home has recorded the commit. False if the outcome is not known.',
  ),
  written: list('The partitions that the transaction is known to write.', PARTITION),
  participants: list(
    'The other partitions that it writes, or that hold a lock.',
    object('TransactionParticipant', {
      partition: PARTITION,
      state: choice('A `released` participant has applied, dropped or never prepared its part.', [
        'locked',
        'released',
        'unknown',
      ]),
    }),
  ),
  keys: list('Up to three of its locked keys.', LOCKED_KEY),
  waitsFor: list(
    'The partitions for which it waits.',
    object('TransactionObstacle', {
      partition: PARTITION,
      reason: choice('What is wrong with the partition.', [
        'no_quorum',
        'no_leader',
        'no_answer',
        'decisions_lost',
        'slow',
      ]),
    }),
  ),
});

export const TRANSACTION_REPORT = object('TransactionReport', {
  commits: integer('The committed transactions since each node started, without those that only read.'),
  conflicts: map('The conflicts since each node started, by reason, such as `written` or `locked`.', INTEGER),
  commitsPerSecond: number('The commits per second over about the last 30 seconds.'),
  conflictsPerSecond: number('The conflicts per second over the same time.'),
  keys: list(
    'The keys with the most recent conflicts, in descending order.',
    object(
      'ConflictKey',
      { ...PLACE_FIELDS, conflictsPerSecond: number('Conflicts per second.') },
      KEY_FIELDS,
    ),
  ),
  waiting: list('The transactions that hold locks and do not finish, the oldest first.', WAITING_TRANSACTION),
  isTruncated: flag('True if more transactions may wait than are listed.'),
  missing: MISSING,
});

export const SALT_PLACEMENT = object('SaltPlacement', {
  partition: integer("The key's own partition."),
  copies: list(
    'The copies or sub-counters. There are fewer than requested if the cluster has too few nodes.',
    object('CopyPlacement', {
      partition: PARTITION,
      node: orNull(text('The node that leads that partition.')),
    }),
  ),
});

export const SALT_REQUEST = closedObject(
  'Salt',
  {},
  {
    copies: {
      ...integer('The number of copies or sub-counters.', 1, SALT_COPIES_MAX),
      default: SALT_COPIES_DEFAULT,
    },
    counter: flag('Whether to spread increments instead of reads. Increments then need `returnValue=false`.'),
    delta: {
      ...DELTA.delta,
      description:
        'The amount of every increment. Defaults to 1. 0 allows any amount, but then the counter has no linearizable reads.',
    },
  },
);

export type LiveFrame = Infer<typeof LIVE_FRAME>;
export type CallRates = Infer<typeof CALL_RATES>;
export type LiveProcess = Omit<LiveFrame['routers'][number], 'controller'>;
export type SlowResponse = Infer<typeof SLOW_REQUESTS>;
export type SlowRequest = SlowResponse['requests'][number];
export type HotResponse = Infer<typeof HOT_SPOTS>;
export type HotKey = Infer<typeof HOT_KEY>;
export type SaltedKey = Infer<typeof SALTED_KEY>;
export type NamedKey = Infer<typeof LOCKED_KEY>;
export type TransactionsResponse = Infer<typeof TRANSACTION_REPORT>;
export type WaitingTransaction = Infer<typeof WAITING_TRANSACTION>;
export type SaltRequest = Infer<typeof SALT_REQUEST>;
export type SaltResponse = Infer<typeof SALT_PLACEMENT>;
