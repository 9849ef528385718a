/** The recurring jobs of a queue, with their last and next occurrences. */
import { useState } from 'preact/hooks';
import { listSchedules, type Source } from '../../api/queues.ts';
import type { ScheduleFields } from '../../api/types.ts';
import { formatDateTime } from '../../text/format.ts';
import { Badge, Card, Empty, Pending } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { spell } from './labels.ts';
import { noteOf, type Trail, TrailPager, useGentlePoll } from './loading.tsx';

/** An occurrence is shown as overdue after this time, which allows for a slightly wrong clock in the browser. */
const OVERDUE_MS = 60_000;

const CATCH_UP_LABELS: Readonly<Record<ScheduleFields['catchUp'], string>> = {
  all: 'Send all',
  latest: 'Send the latest',
  none: 'Skip',
};

const COLUMNS: readonly Column<ScheduleFields>[] = [
  {
    title: 'Name',
    kind: 'text',
    cell: ({ name, group }) => (
      <>
        <code>{spell(name)}</code>
        {group !== null && <small class="clipped">group {spell(group)}</small>}
      </>
    ),
  },
  {
    title: 'When',
    cell: ({ cron, timeZone }) => (
      <>
        <code class="clipped">{cron}</code>
        <small class="clipped">{timeZone}</small>
      </>
    ),
  },
  { title: 'If missed', cell: ({ catchUp }) => CATCH_UP_LABELS[catchUp] },
  {
    title: 'Last',
    cell: ({ lastAt }) => (lastAt === null ? <span class="muted">Never</span> : formatDateTime(lastAt)),
  },
  {
    title: 'Next',
    cell: ({ nextAt }) => (
      <>
        {formatDateTime(nextAt)} {Date.now() - nextAt > OVERDUE_MS && <Badge tone="warning">overdue</Badge>}
      </>
    ),
  },
];

/** The card of a queue's schedules. It loads again whenever `round` changes. */
export function Schedules({ source, round }: { source: Source; round: number }) {
  const [trail, setTrail] = useState<Trail>([]);
  const loaded = useGentlePoll((signal) => listSchedules(source, trail.at(-1) ?? '', signal), [trail, round]);
  const { data, error } = loaded;
  return (
    <Card
      title="Schedules"
      note={noteOf(loaded, 'They send while the queue has a worker. Last and Next are in your time zone')}
    >
      {data === null ? (
        <Pending error={error} />
      ) : data.rows.length > 0 ? (
        <Table noun="schedules" columns={COLUMNS} rows={data.rows} idOf={({ name }) => name} />
      ) : (
        <Empty icon="inbox" title={`No ${trail.length > 0 ? 'more ' : ''}schedules`}>
          A recurring job appears here when a program calls <code>queue.schedules.set</code>.
        </Empty>
      )}
      <TrailPager noun="schedules" trail={trail} next={data?.cursor ?? null} onChange={setTrail} />
    </Card>
  );
}
