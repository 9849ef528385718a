/** Shows the conflicts of transactions with their keys, and the transactions that wait for a partition. */
import type { TransactionsResponse, WaitingTransaction } from '../../api/types.ts';
import { transactionsPoll } from '../../state/polls.ts';
import {
  asSentence,
  formatCount,
  formatDuration,
  formatList,
  formatNumber,
  formatPercent,
} from '../../text/format.ts';
import { Meter } from '../../ui/figures.tsx';
import { Badge, Card, Empty } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { idOf, KEY_COLUMN, labelOf, placeOf } from './salting.tsx';

const WAIT_REASONS: Readonly<Record<WaitingTransaction['waitsFor'][number]['reason'], string>> = {
  no_quorum: 'no quorum',
  no_leader: 'no leader',
  no_answer: 'no answer',
  decisions_lost: 'decisions lost',
  slow: 'slow',
};

/** Formats a rate so that rare conflicts do not show as 0. */
function formatRate(perSecond: number): string {
  return perSecond > 0 && perSecond < 0.1 ? '< 0.1' : formatNumber(perSecond);
}

const WAITING_COLUMNS: readonly Column<WaitingTransaction>[] = [
  {
    title: 'Transaction',
    cell: ({ id, isCommitted }) => (
      <>
        <code>{id}</code>
        <small>{isCommitted ? 'committed' : 'outcome unknown'}</small>
      </>
    ),
  },
  { title: 'Age', kind: 'number', cell: ({ ageMs }) => <strong>{formatDuration(ageMs)}</strong> },
  {
    title: 'Waits for',
    cell: ({ waitsFor, home }) =>
      waitsFor.map(({ partition, reason }) => (
        <div key={partition}>
          Partition {partition}
          {partition === home && ', its home'}{' '}
          <Badge tone={reason === 'slow' ? 'warning' : 'bad'}>{WAIT_REASONS[reason] ?? reason}</Badge>
        </div>
      )),
  },
  {
    title: 'Locked keys',
    kind: 'text',
    cell: ({ keys }) =>
      keys.map((key) => (
        <div key={idOf(key)} class="clipped">
          <code>{labelOf(key)}</code>
          <small>{placeOf(key)}</small>
        </div>
      )),
  },
];

function Conflicts({ data, problem }: { data: TransactionsResponse; problem: string }) {
  const { keys, commitsPerSecond, conflictsPerSecond } = data;
  const columns: Column<TransactionsResponse['keys'][number]>[] = [
    KEY_COLUMN,
    { title: 'Conflicts/s', kind: 'number', cell: (row) => formatRate(row.conflictsPerSecond) },
    {
      title: 'Share of conflicts',
      cell: (row) => {
        const share = row.conflictsPerSecond / conflictsPerSecond;
        return <Meter fraction={share}>{formatPercent(100 * share)}</Meter>;
      },
    },
  ];
  const rates = `${formatRate(conflictsPerSecond)} conflicts and ${formatRate(commitsPerSecond)} commits per second`;
  return (
    <Card
      title="Conflicts of transactions"
      note={`${rates}, over about the last half minute. ${problem}`.trim()}
    >
      {keys.length > 0 ? (
        <Table noun="conflict keys" columns={columns} rows={keys} idOf={idOf} pageSize={6} />
      ) : (
        <Empty icon="good" title="No conflict keys">
          Keys appear here while transactions conflict on them.
        </Empty>
      )}
    </Card>
  );
}

/** The cards about transactions. They appear once the cluster has run any. */
export function Transactions() {
  const { data, error } = transactionsPoll.use();
  if (data === null) return null;
  const { commits, conflicts, waiting, isTruncated, missing } = data;
  if (commits + waiting.length === 0 && Object.values(conflicts).every((count) => count === 0)) return null;
  const silent = missing.map(({ process }) => process);
  const gaps = silent.length > 0 ? `Without ${formatList(silent)}, which did not answer.` : '';
  const count = `${isTruncated ? 'At least ' : ''}${formatCount(waiting.length, 'transaction')}`;
  return (
    <>
      {waiting.length > 0 && (
        <Card
          title="Waiting transactions"
          note={`${count}. Each keeps its keys locked until its partitions work again. If its home is lost for good, settle it with the command “ringkeep transactions”.`}
        >
          <Table
            noun="waiting transactions"
            columns={WAITING_COLUMNS}
            rows={waiting}
            idOf={({ id }) => id}
            pageSize={6}
          />
        </Card>
      )}
      <Conflicts data={data} problem={error ? `Out of date. ${asSentence(error.message)}` : gaps} />
    </>
  );
}
