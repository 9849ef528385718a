/** Shows the progress of the replicas that are moving between nodes. */
import type { Moves, ReplicaMove } from '../../api/types.ts';
import { asSentence, formatBytes, formatCount, formatDuration, formatNumber } from '../../text/format.ts';
import { Meter } from '../../ui/figures.tsx';
import { Badge, Card } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';

const COLUMNS: readonly Column<ReplicaMove>[] = [
  { title: 'Partition', cell: ({ partition }) => partition },
  {
    title: 'Move',
    cell: ({ from, to }) =>
      from === '' ? `add on ${to}` : to === '' ? `remove from ${from}` : `${from} to ${to}`,
  },
  {
    title: 'Progress',
    kind: 'text',
    cell: ({ state, reason, bytes, copied }) =>
      state === 'waiting' ? (
        <span class="muted">{reason || 'waiting'}</span>
      ) : (
        <Meter fraction={copied / bytes}>
          {formatBytes(copied)} of {formatBytes(bytes)}
        </Meter>
      ),
  },
];

function whyIdle(moves: Moves | null): string {
  if (moves === null) return 'Nothing moves while the cluster has no controller.';
  if (moves.state === 'none') return 'No replica is moving. Replicas move when a node joins or is drained.';
  const end = moves.state === 'done' ? 'finished with' : 'was aborted after';
  return `No replica is moving. The last plan ${end} ${formatCount(moves.done, 'move')}.`;
}

/** The card of replica moves. */
export function MovesCard({ moves }: { moves: Moves | null }) {
  if (moves?.state !== 'running' && moves?.state !== 'aborting')
    return (
      <Card title="Moves" note="Of replicas between nodes">
        <p class="muted card-body">{whyIdle(moves)}</p>
      </Card>
    );
  const { state, reason, done, total, bytesPerSecond, secondsLeft, unfinished } = moves;
  return (
    <Card title="Moves" note={reason && asSentence(reason)} actions={<Badge tone="warning">{state}</Badge>}>
      <div class="card-body">
        <Meter fraction={done / total}>
          {formatNumber(done)} of {formatCount(total, 'move')} done, at {formatBytes(bytesPerSecond)}/s
          {secondsLeft !== null && `, about ${formatDuration(secondsLeft * 1_000)} left`}
        </Meter>
      </div>
      <Table
        noun="moves"
        columns={COLUMNS}
        rows={unfinished}
        idOf={(move) => unfinished.indexOf(move)}
        pageSize={4}
      />
    </Card>
  );
}
