/**
 * The page Hot spots: a heat map of the partitions, which leads to the busiest keys and to salting them, and the
 * conflicts and waits of transactions.
 */
import { useState } from 'preact/hooks';
import type { HotKey, HotResponse } from '../../api/types.ts';
import { span } from '../../charts/canvas.ts';
import { SpanPicker } from '../../charts/span-picker.tsx';
import { live } from '../../state/live.ts';
import { hotPoll, selectedPartition } from '../../state/polls.ts';
import { linkTo, route } from '../../state/route.ts';
import { useStore } from '../../state/store.ts';
import { asSentence, formatNumber, formatPercent } from '../../text/format.ts';
import { Button, Segmented } from '../../ui/controls.tsx';
import { Meter } from '../../ui/figures.tsx';
import { Card, Empty, PageHeader, Pending } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { type Measure, ROWS_MAX } from './heat-grid.ts';
import { HeatMap } from './heat-map.tsx';
import { idOf, KEY_COLUMN, labelOf, SaltDialog, SaltedKeys } from './salting.tsx';
import { Transactions } from './transactions.tsx';

const select = (partition: number | null) => location.assign(linkTo('hot', { partition }));

const SHARE_COLUMN: Column<{ share: number }> = {
  title: 'Share of all',
  cell: ({ share }) => <Meter fraction={share}>{formatPercent(100 * share)}</Meter>,
};

const PARTITION_COLUMNS: readonly Column<HotResponse['partitions'][number]>[] = [
  {
    title: 'Partition',
    cell: ({ partition }) => <a href={linkTo('hot', { partition })}>Partition {partition}</a>,
  },
  { title: 'Ops/s', kind: 'number', cell: ({ reads, writes }) => formatNumber(reads + writes) },
  SHARE_COLUMN,
];

function HeatCard({ selected }: { selected: number | null }) {
  const { heat, frame, error } = useStore(live);
  const [measure, setMeasure] = useState<Measure>('all');
  const spanMs = Number(useStore(span));
  const perRow = Math.ceil((frame?.partitionCount ?? 1) / ROWS_MAX);
  return (
    <Card
      title="Load by partition"
      note={perRow > 1 ? `Each row shows the busiest of ${perRow} partitions` : 'Each row is a partition'}
      actions={
        <Segmented<Measure>
          label="Operations shown"
          options={{ all: 'All', reads: 'Reads', writes: 'Writes' }}
          value={measure}
          onChange={setMeasure}
        />
      }
    >
      {heat.length === 0 ? (
        <Pending error={error ?? (frame?.error ? new Error(frame.error) : null)} />
      ) : (
        <HeatMap history={heat} spanMs={spanMs} measure={measure} selected={selected} onSelect={select} />
      )}
    </Card>
  );
}

function HotKeys({ keys }: { keys: readonly HotKey[] }) {
  const [salting, setSalting] = useState<HotKey | null>(null);
  const columns: Column<HotKey>[] = [
    KEY_COLUMN,
    { title: 'Reads/s', kind: 'number', cell: ({ reads }) => formatNumber(reads) },
    { title: 'Writes/s', kind: 'number', cell: ({ writes }) => formatNumber(writes) },
    SHARE_COLUMN,
    {
      title: 'Action',
      kind: 'number',
      cell: (row) => (
        <Button
          label={`${row.salted ? 'Salted' : 'Salt'} ${labelOf(row)}`}
          isDisabled={row.salted}
          onClick={() => setSalting(row)}
        >
          {row.salted ? 'Salted' : 'Salt'}
        </Button>
      ),
    },
  ];
  return (
    <>
      {keys.length > 0 ? (
        <Table noun="hot keys" columns={columns} rows={keys} idOf={idOf} pageSize={6} />
      ) : (
        <Empty icon="flame" title="No hot keys">
          Keys appear here while clients read or write them.
        </Empty>
      )}
      {salting && <SaltDialog hot={salting} onClose={() => setSalting(null)} />}
    </>
  );
}

/** Shows which partitions and keys get the most requests. */
export function HotPage() {
  useStore(route);
  const selected = selectedPartition();
  const { data, error } = hotPoll.use(selected);

  const note =
    data && error ? `Out of date. ${asSentence(error.message)}` : 'Over about the last half minute';
  return (
    <>
      <PageHeader title="Hot spots" summary="Find the partition and the key that get more than their share.">
        <SpanPicker />
      </PageHeader>
      <HeatCard selected={selected} />
      <div class="columns wide-first">
        <Card
          title={selected === null ? 'Busiest keys' : `Busiest keys of partition ${selected}`}
          note={note}
          actions={selected !== null && <a href={linkTo('hot')}>Show all partitions</a>}
        >
          {data?.partition === selected ? <HotKeys keys={data.keys} /> : <Pending error={error} />}
        </Card>
        <Card title="Busiest partitions" note={note}>
          {data === null ? (
            <Pending error={error} />
          ) : data.partitions.length === 0 ? (
            <Empty icon="cluster" title="No requests" />
          ) : (
            <Table
              noun="partitions"
              columns={PARTITION_COLUMNS}
              rows={data.partitions}
              idOf={({ partition }) => partition}
              pageSize={6}
            />
          )}
        </Card>
      </div>
      {data !== null && data.salts.length > 0 && <SaltedKeys salts={data.salts} />}
      <Transactions />
    </>
  );
}
