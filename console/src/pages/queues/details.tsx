/** The figures of one queue or consumer group, above its dead letters. */
import { readFigures } from '../../api/queues.ts';
import type { GroupFigures, GroupPartitionFigures, QueueFigures } from '../../api/types.ts';
import { formatCount, formatNumber } from '../../text/format.ts';
import { Stat } from '../../ui/figures.tsx';
import { Badge, Card, Notice, Pending, type Tone } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { DeadLetters, type DeadLettersProps } from './dead-letters.tsx';
import { lagOf, rangeOf, spell } from './labels.ts';
import { noteOf, useGentlePoll } from './loading.tsx';
import { Schedules } from './schedules.tsx';

const STATE_TONES: Readonly<Record<GroupPartitionFigures['state'], Tone>> = {
  following: 'good',
  snapshot: 'neutral',
  retrying: 'warning',
  gap: 'bad',
};

const PARTITION_COLUMNS: readonly Column<GroupPartitionFigures>[] = [
  { title: 'Partition', cell: ({ partition }) => partition },
  {
    title: 'State',
    cell: ({ state, owner }) =>
      owner === null && state === 'following' ? (
        <Badge tone="warning">stopped</Badge>
      ) : (
        <Badge tone={STATE_TONES[state]}>{state}</Badge>
      ),
  },
  {
    title: 'Member',
    kind: 'text',
    cell: ({ owner, error }) => (
      <>
        {owner === null ? <span class="muted">None</span> : <code>{spell(owner)}</code>}
        {error !== null && <small class="bad-text error-text">{error}</small>}
      </>
    ),
  },
  { title: 'Lag', kind: 'number', cell: ({ lag }) => formatNumber(lag) },
  { title: 'Past gaps', kind: 'number', cell: ({ gaps }) => formatNumber(gaps) },
];

function QueueStats({ stats: { ready, delayed, active, dead, paused } }: { stats: QueueFigures }) {
  return (
    <>
      {paused && (
        <Notice tone="warning">
          The queue is paused. It accepts messages, but its workers and schedules wait for{' '}
          <code>ringkeep queue resume</code>.
        </Notice>
      )}
      <dl class="stats">
        <Stat label="Ready" value={formatNumber(ready)} note="waiting for a worker" />
        <Stat label="Delayed" value={formatNumber(delayed)} note="waiting for a delay or a retry" />
        <Stat label="Active" value={formatNumber(active)} note="claimed by a worker" />
        <Stat label="Dead letters" value={formatNumber(dead)} note="failed in every attempt" />
      </dl>
    </>
  );
}

function GroupStats({ stats }: { stats: GroupFigures }) {
  const gaps = stats.partitions.filter(({ state }) => state === 'gap').length;
  return (
    <>
      {gaps > 0 && (
        <Notice tone="bad">
          The group has a gap in {formatCount(gaps, 'partition')}: it has fallen behind the log, or was
          restored from a backup. Reset the group, or give its consumers the option <code>onGap</code>.
        </Notice>
      )}
      <dl class="stats">
        <Stat label="Lag" value={lagOf(stats)} note="changes not acknowledged" />
        <Stat label="Members" value={formatNumber(stats.members.length)} note="running consumers" />
        <Stat label="Retried" value={formatNumber(stats.retried)} note="dead letters not handled yet" />
        <Stat label="Dead letters" value={formatNumber(stats.dead)} note="failed in every attempt" />
      </dl>
    </>
  );
}

/** Shows a queue or a consumer group. It loads again whenever `round` changes. */
export function Details(props: Omit<DeadLettersProps, 'count'>) {
  const { source, round } = props;
  const loaded = useGentlePoll((signal) => readFigures(source, signal), [round]);
  const { data, error } = loaded;
  const group = data !== null && 'partitions' in data ? data : null;
  return (
    <>
      <Card
        title={`${source.kind === 'queue' ? 'Queue' : 'Consumer group'} ${spell(source.name)}`}
        note={noteOf(loaded, group ? rangeOf(group) : '')}
      >
        {data === null ? (
          <Pending error={error} />
        ) : 'partitions' in data ? (
          <GroupStats stats={data} />
        ) : (
          <QueueStats stats={data} />
        )}
      </Card>
      {source.kind === 'queue' && <Schedules source={source} round={round} />}
      <DeadLetters {...props} count={data?.dead ?? null} />
      {group && (
        <Card title="Partitions" note="One member handles the changes of each partition, in order">
          <Table
            noun="partitions"
            columns={PARTITION_COLUMNS}
            rows={group.partitions}
            idOf={({ partition }) => partition}
          />
        </Card>
      )}
    </>
  );
}
