/** Lists the nodes and the routers, with their state from the status and their load from the live stream. */
import type { Disk, Lag, LiveProcess, StatusNode, StatusRouter } from '../../api/types.ts';
import { asSentence, formatBytes, formatDuration, formatNumber, formatPercent } from '../../text/format.ts';
import { compareIds, Meter, NodeName } from '../../ui/figures.tsx';
import { Badge, Card } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';

const TONES = {
  up: 'good',
  draining: 'warning',
  unreachable: 'warning',
  down: 'bad',
  missing: 'bad',
} as const;

/** Formats how far a replica is behind. */
export function formatLag(lag: Lag | null): string {
  if (lag === null) return '–';
  return lag.entries === 0
    ? 'none'
    : `${formatDuration(lag.ms)} (${formatNumber(lag.entries)} ${lag.entries === 1 ? 'entry' : 'entries'})`;
}

function DiskUse({ disk }: { disk: Disk | null }) {
  if (disk === null) return '–';
  const { usedBytes, freeBytes, totalBytes } = disk;
  if (freeBytes === null || totalBytes === null) return formatBytes(usedBytes);
  return (
    <Meter fraction={1 - freeBytes / totalBytes}>
      {formatBytes(usedBytes)} <span class="muted">· {formatBytes(freeBytes)} free</span>
    </Meter>
  );
}

function NodeState({ node: { state, reason, avoided } }: { node: StatusNode }) {
  const isRecovered = typeof avoided?.trustedInMs === 'number';
  const note = isRecovered
    ? `Well again. Trusted in ${Math.ceil(avoided.trustedInMs! / 1_000)} s.`
    : avoided
      ? asSentence(avoided.evidence)
      : reason;
  return (
    <>
      {(state !== 'up' || !avoided) && <Badge tone={TONES[state]}>{state}</Badge>}{' '}
      {avoided && <Badge tone={isRecovered ? 'neutral' : 'warning'}>avoided</Badge>}
      {note && <small class="reason">{note}</small>}
    </>
  );
}

const ENCRYPTION_LOOKS = {
  encrypted: { tone: 'good', label: 'encrypted' },
  plain: { tone: 'warning', label: 'not encrypted' },
  key_missing: { tone: 'bad', label: 'key missing' },
} as const;

function AtRest({ encryption }: Pick<StatusNode, 'encryption'>) {
  if (encryption === undefined) return '–';
  const { tone, label } = ENCRYPTION_LOOKS[encryption];
  return (
    <>
      <Badge tone={tone}>{label}</Badge>
      {encryption === 'key_missing' && <small class="reason">It gets no replicas.</small>}
    </>
  );
}

const AT_REST: Column<StatusNode> = { title: 'At rest', cell: AtRest };

function loadColumns(figures: readonly LiveProcess[]): Column<{ id: string }>[] {
  const of = (id: string) => figures.find((process) => process.id === id);
  return [
    { title: 'Calls/s', kind: 'number', cell: ({ id }) => formatNumber(of(id)?.rates?.perSecond) },
    { title: 'CPU', kind: 'number', cell: ({ id }) => formatPercent(of(id)?.rates?.cpuPercent) },
    { title: 'Memory', kind: 'number', cell: ({ id }) => formatBytes(of(id)?.memoryBytes) },
  ];
}

/** The nodes, ordered by zone. */
export function NodesCard({
  nodes,
  figures,
  hasEncryption,
}: {
  nodes: readonly StatusNode[];
  hasEncryption: boolean;
  figures: readonly LiveProcess[];
}) {
  const columns: Column<StatusNode>[] = [
    {
      title: 'Node',
      cell: ({ id, address }) => (
        <>
          <NodeName id={id} nodes={nodes} />
          <small>{address}</small>
        </>
      ),
    },
    { title: 'State', cell: (node) => <NodeState node={node} /> },
    ...(nodes.some(({ zone }) => zone !== '')
      ? [{ title: 'Zone', cell: ({ zone }: StatusNode) => zone }]
      : []),
    ...(hasEncryption ? [AT_REST] : []),
    { title: 'Leads', kind: 'number', cell: ({ leads }) => formatNumber(leads) },
    { title: 'Replicas', kind: 'number', cell: ({ votes }) => formatNumber(votes) },
    ...loadColumns(figures),
    { title: 'Lag', kind: 'number', cell: ({ lag }) => formatLag(lag) },
    { title: 'Disk', cell: ({ disk }) => <DiskUse disk={disk} /> },
  ];
  const rows = nodes.toSorted((a, b) => compareIds(a.zone, b.zone) || compareIds(a.id, b.id));
  return (
    <Card title="Nodes" note="They store the data">
      <Table noun="nodes" columns={columns} rows={rows} idOf={({ id }) => id} />
    </Card>
  );
}

/** The routers, one of which is the controller. */
export function RoutersCard({
  routers,
  figures,
  hasEncryption,
}: {
  routers: readonly StatusRouter[];
  hasEncryption: boolean;
  figures: readonly LiveProcess[];
}) {
  const columns: Column<StatusRouter>[] = [
    {
      title: 'Router',
      cell: ({ id, address, zone }) => (
        <>
          <strong>{id}</strong>
          <small>{zone === '' ? address : `${address}, zone ${zone}`}</small>
        </>
      ),
    },
    {
      title: 'State',
      // This card is too narrow for another column.
      cell: ({ state, controller, encryption }) => (
        <>
          <Badge tone={TONES[state]}>{controller && state === 'up' ? 'controller' : state}</Badge>
          {hasEncryption && encryption && <small>{ENCRYPTION_LOOKS[encryption].label}</small>}
        </>
      ),
    },
    ...loadColumns(figures),
  ];
  return (
    <Card title="Routers" note="They forward requests, and the controller replaces failed leaders">
      <Table noun="routers" columns={columns} rows={routers} idOf={({ id }) => id} />
    </Card>
  );
}
