/** Shows each partition's leader, replicas and lag: all of them as colored cells, and a page of them as a table. */
import { useMemo, useState } from 'preact/hooks';
import type { Partition, StatusNode } from '../../api/types.ts';
import { live } from '../../state/live.ts';
import { partitionsPoll } from '../../state/polls.ts';
import { useStore } from '../../state/store.ts';
import { Select } from '../../ui/controls.tsx';
import { NodeName, nodeColor } from '../../ui/figures.tsx';
import { Badge, Card, Empty, Pending } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { formatLag } from './processes.tsx';

/** Up to this many cells have room for their numbers. */
const NUMBERED_CELLS_MAX = 64;

function Replicas({ partition, down }: { partition: Partition; down: ReadonlySet<string> }) {
  const { voters, learners } = partition;
  const noteOf = (id: string) => (down.has(id) ? ' (down)' : learners.includes(id) ? ' (learner)' : '');
  return (
    <div class="row tight nowrap">
      {[...voters, ...learners].map((id) => (
        <Badge key={id} tone={down.has(id) ? 'bad' : 'neutral'}>
          {id}
          {noteOf(id)}
        </Badge>
      ))}
    </div>
  );
}

function columnsOf(
  nodes: readonly StatusNode[],
  down: ReadonlySet<string>,
  isReadOnly: boolean,
): Column<Partition>[] {
  return [
    { title: 'Partition', cell: ({ partition }) => partition },
    {
      title: 'Leader',
      cell: ({ leader }) => (leader === null ? 'none' : <NodeName id={leader} nodes={nodes} />),
    },
    { title: 'Replicas', cell: (partition) => <Replicas partition={partition} down={down} /> },
    {
      title: 'State',
      cell: ({ problem }) =>
        problem === '' ? (
          <span class="muted">{isReadOnly ? 'read-only' : 'takes writes'}</span>
        ) : (
          <p class="reason bad-text">{problem}</p>
        ),
    },
    {
      title: 'Lag',
      kind: 'number',
      cell: ({ lag }) => `${lag?.node ? `${lag.node}: ` : ''}${formatLag(lag)}`,
    },
    { title: 'Epoch', kind: 'number', cell: ({ epoch }) => epoch },
  ];
}

/** The table has the same facts, so screen readers skip the cells. */
function Cells({ partitions, nodes }: { partitions: readonly Partition[]; nodes: readonly StatusNode[] }) {
  const isNumbered = partitions.length <= NUMBERED_CELLS_MAX;
  return (
    <div class={`partition-cells${isNumbered ? ' numbered' : ''}`} aria-hidden="true">
      {partitions.map(({ partition, leader, problem }) => (
        <span
          key={partition}
          class={leader === null || problem !== '' ? 'failing' : nodeColor(leader, nodes)}
          title={`Partition ${partition}: ${problem || `led by ${leader}`}`}
        >
          {isNumbered && partition}
        </span>
      ))}
    </div>
  );
}

/** The card of partitions. */
export function PartitionsCard({ nodes, isReadOnly }: { nodes: readonly StatusNode[]; isReadOnly: boolean }) {
  const { data, error } = partitionsPoll.use(useStore(live).events.at(-1));
  const [filter, setFilter] = useState('all');
  const down = new Set(nodes.filter(({ state }) => state === 'down').map(({ id }) => id));
  const needsAttention = ({ problem, voters }: Partition) =>
    problem !== '' || voters.some((id) => down.has(id));
  const rows = (data?.partitions ?? []).filter(
    (partition) =>
      filter === 'all' ||
      (filter === 'problems' ? needsAttention(partition) : filter === `led by ${partition.leader}`),
  );
  // The page is rendered for each frame of the live stream, but a thousand cells only after a poll.
  const cells = useMemo(() => data && <Cells partitions={data.partitions} nodes={nodes} />, [data, nodes]);
  const options = {
    all: 'All partitions',
    problems: 'With a problem',
    ...Object.fromEntries(nodes.map(({ id }) => [`led by ${id}`, `Led by ${id}`])),
  };
  return (
    <Card
      title="Partitions"
      note="Each in the color of the node that leads it"
      class="partitions"
      actions={<Select<string> label="Show" options={options} value={filter} onChange={setFilter} />}
    >
      {cells}
      {data === null ? (
        <Pending error={error} />
      ) : rows.length === 0 ? (
        <Empty icon="search" title="No such partitions" />
      ) : (
        <Table
          key={filter}
          noun="partitions"
          columns={columnsOf(nodes, down, isReadOnly)}
          rows={rows}
          idOf={({ partition }) => partition}
          pageSize={16}
        />
      )}
    </Card>
  );
}
