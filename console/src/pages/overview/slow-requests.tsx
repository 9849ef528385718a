/** Lists the latest slow requests of all routers and nodes, with their causes. */
import type { SlowRequest } from '../../api/types.ts';
import { slowPoll } from '../../state/polls.ts';
import { formatClock, formatCount, formatDuration, formatList } from '../../text/format.ts';
import { Badge, Card, Empty, Pending } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';

const COLUMNS: readonly Column<SlowRequest>[] = [
  { title: 'Time', cell: ({ time }) => formatClock(time) },
  {
    title: 'Request',
    cell: ({ operation, partition, calls, process }) => (
      <>
        {operation}
        {partition >= 0 && `, partition ${partition}`}
        <small>
          {formatCount(calls, 'call')}, seen by {process}
        </small>
      </>
    ),
  },
  { title: 'Took', kind: 'number', cell: ({ durationMs }) => <strong>{formatDuration(durationMs)}</strong> },
  {
    title: 'Cause',
    kind: 'text',
    cell: ({ explanation, stage, stages, code }) => (
      <>
        {explanation} {code !== 'OK' && code !== '' && <Badge tone="bad">{code}</Badge>}
        <small>
          longest stage: {stage}, {formatDuration(stages[stage])}
        </small>
      </>
    ),
  },
];

/** The card of slow requests. */
export function SlowRequests() {
  const { data, error } = slowPoll.use();
  const silent = data?.missing.map(({ process }) => process) ?? [];
  const note =
    error === null && silent.length > 0
      ? `Without those of ${formatList(silent)}, which did not answer`
      : 'The latest, with their causes';
  return (
    <Card title="Slow requests" note={note}>
      {data === null || error !== null ? (
        <Pending error={error} />
      ) : data.requests.length === 0 ? (
        <Empty icon="good" title="No slow requests">
          By default, a request that takes 100 ms or more is listed here.
        </Empty>
      ) : (
        <Table
          noun="slow requests"
          columns={COLUMNS}
          rows={data.requests}
          idOf={(row) => data.requests.indexOf(row)}
          pageSize={6}
        />
      )}
    </Card>
  );
}
