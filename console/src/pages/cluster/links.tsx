/** Shows the cluster's role, and the state and lag of its links to other clusters. */
import type { ClusterLink, StatusResponse } from '../../api/types.ts';
import { formatDuration } from '../../text/format.ts';
import { Badge, Card } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';

type Row = ClusterLink & { readonly problem: StatusResponse['problems'][number] | undefined };

/** The words for the problems that the state, as the service has last reported it, does not show. */
const PROBLEM_WORDS: Readonly<Record<string, string>> = {
  link_not_running: 'no service',
  link_blocked: 'blocked',
  link_lagging: 'behind',
};

/** Returns the `subject` of a link's problems. */
const subjectOf = ({ direction, peerId }: ClusterLink): string => `${direction}:${peerId}`;

function stateOf({ state, problem }: Row) {
  if (problem === undefined) return <Badge tone={state === 'following' ? 'good' : 'neutral'}>{state}</Badge>;
  const tone = problem.severity === 'notice' ? 'neutral' : 'warning';
  return <Badge tone={tone}>{PROBLEM_WORDS[problem.kind] ?? state}</Badge>;
}

const COLUMNS: readonly Column<Row>[] = [
  {
    title: 'Link',
    kind: 'text',
    cell: ({ direction, peer, waitingFor }) => (
      <div>
        {direction === 'in' ? 'from' : 'to'} {peer}
        {waitingFor && <div class="muted">{waitingFor}</div>}
      </div>
    ),
  },
  { title: 'Copies', cell: ({ kind }) => (kind === 'standby' ? 'all data' : 'shared keyspaces') },
  { title: 'State', cell: stateOf },
  { title: 'Lag', cell: ({ lagMs }) => formatDuration(lagMs) },
  { title: 'Silent for', cell: ({ silentMs }) => formatDuration(silentMs) },
];

/** The card of links. A cluster that is not linked has none. */
export function LinksCard({ status: { links, problems } }: { status: StatusResponse }) {
  if (links === null) return null;
  const rows = links.links.map((link) => ({
    ...link,
    problem: problems.find(({ subject }) => subject === subjectOf(link)),
  }));
  const note =
    links.role === 'none' ? 'To and from other regions' : `Role: ${links.role}, in term ${links.term}`;
  return (
    <Card title="Links" note={note}>
      {rows.length > 0 ? (
        <Table noun="links" columns={COLUMNS} rows={rows} idOf={subjectOf} />
      ) : (
        <p class="muted card-body">No link runs in this role.</p>
      )}
    </Card>
  );
}
