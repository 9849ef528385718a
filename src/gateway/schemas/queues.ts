/** Describes the responses about queues, consumer groups and dead letters. */
import { GROUP_LAG_COUNTED_MAX } from '../../common/limits.ts';
import { PARTITION } from './cluster.ts';
import { KEY_FIELDS, VALUE_FIELDS } from './fields.ts';
import { PROBLEM_SCHEMA } from './problem.ts';
import { OCCURRENCE_FIELD } from './schedules.ts';
import {
  choice,
  flag,
  type Infer,
  integer,
  list,
  object,
  orNull,
  type Schema,
  STRING,
  text,
} from './schema.ts';

const DEAD = integer('The number of dead letters.');

export const QUEUE_STATS = object(
  'QueueStats',
  {
    ready: integer('Messages that wait only for a worker, or for earlier messages of their group.'),
    delayed: integer('Messages that wait for the end of their delay, or for their next attempt.'),
    active: integer('Messages that a worker has claimed.'),
    dead: DEAD,
  },
  { paused: flag('True while the queue is paused, and otherwise absent.') },
);

export const GROUP_STATS = object('GroupStats', {
  keyspace: text('The keyspace that the group consumes. Empty for the default keyspace.'),
  prefix: text('The prefix that the group consumes.'),
  members: list('The ids of the running consumers.', STRING),
  lag: integer('The number of changes that are not acknowledged yet.'),
  isLagExact: flag('False if `lag` is only a lower bound.'),
  dead: DEAD,
  retried: integer('The number of dead letters that have been retried and are not handled yet.'),
  partitions: list(
    'The partitions that have keys with the prefix.',
    object('GroupPartition', {
      partition: PARTITION,
      owner: orNull(text('The member that reads the partition. Null if none does.')),
      state: choice('At a `gap`, the group has fallen behind the log, or was restored from a backup.', [
        'following',
        'snapshot',
        'retrying',
        'gap',
      ]),
      lag: orNull(integer(`The partition's lag, counted up to ${GROUP_LAG_COUNTED_MAX}. Null at a gap.`)),
      error: orNull(text('While retrying, the error of the last attempt.')),
      gaps: integer(
        'The number of gaps after which the partition has started again from its current entries.',
      ),
    }),
  ),
});

const FAILED_CHANGE = object(
  'FailedChange',
  {
    type: choice('The kind of change.', ['put', 'delete', 'touch']),
    version: integer('The version of the write.'),
  },
  KEY_FIELDS,
);

export const DEAD_LETTER = object(
  'DeadLetter',
  {
    id: text('The id of the message. A change gets an id when it becomes a dead letter.'),
    group: orNull(text("The message's group.")),
    change: orNull(FAILED_CHANGE),
    attempts: integer('The number of attempts.'),
    error: text('The error of the last attempt.'),
    failedAt: integer('When it became a dead letter, in ms since 1970.'),
  },
  {
    details: text('The error with its stack, fields and causes, if a worker of the SDK has recorded them.'),
    ...OCCURRENCE_FIELD,
    ...VALUE_FIELDS,
  },
);

/** Describes a queue or a consumer group in a list. It has either `stats` or a `problem`. */
export function listed<Figures>(title: string, stats: Schema<Figures>) {
  return object(`Listed${title}`, { name: text('The name.') }, { stats, problem: PROBLEM_SCHEMA });
}

export type QueueFigures = Infer<typeof QUEUE_STATS>;
export type GroupFigures = Infer<typeof GROUP_STATS>;
export type GroupPartitionFigures = GroupFigures['partitions'][number];
export type Listed<Figures> = Infer<ReturnType<typeof listed<Figures>>>;
/** A dead letter, without the fields of its value. */
export type DeadLetterFields = Omit<Infer<typeof DEAD_LETTER>, keyof typeof VALUE_FIELDS>;
