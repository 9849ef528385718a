/** Shows the cluster's backup targets, with the age of their last backup and the lag of their archive. */
import type { BackupTarget, StatusResponse } from '../../api/types.ts';
import { formatDateTime, formatDuration } from '../../text/format.ts';
import { Badge, Card } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';

type Row = BackupTarget & { readonly isLate: boolean };

function archiveText({ service }: Row): string {
  if (service === null) return 'no service';
  if (service.archivedUntil === null) return 'no base backup yet';
  return service.lagMs === null ? 'waiting for a report' : `${formatDuration(service.lagMs)} behind`;
}

function stateOf({ service, isLate }: Row) {
  if (service === null) return <Badge>manual</Badge>;
  return isLate ? <Badge tone="warning">late</Badge> : <Badge tone="good">on time</Badge>;
}

const COLUMNS: readonly Column<Row>[] = [
  {
    title: 'Target',
    kind: 'text',
    cell: ({ location, service }) => (
      <div>
        {location}
        {service?.problem && <div class="muted">{service.problem}</div>}
      </div>
    ),
  },
  { title: 'State', cell: stateOf },
  {
    title: 'Last backup',
    cell: ({ lastBackupAt, ageMs }) =>
      lastBackupAt === null ? (
        'none'
      ) : (
        <span title={formatDateTime(lastBackupAt)}>{formatDuration(ageMs)} ago</span>
      ),
  },
  {
    title: 'Schedule',
    cell: ({ service }) => (service ? `every ${formatDuration(service.everyMs)}` : 'none'),
  },
  { title: 'Archive', cell: archiveText },
];

/** The card of backup targets. */
export function BackupsCard({ status: { backups, problems } }: { status: StatusResponse }) {
  const rows = (backups ?? []).map((backup) => ({
    ...backup,
    isLate: problems.some(({ subject }) => subject === backup.target),
  }));
  return (
    <Card title="Backups" note="As the backup commands report them">
      {rows.length > 0 ? (
        <Table noun="backup targets" columns={COLUMNS} rows={rows} idOf={({ target }) => target} />
      ) : (
        <p class="muted card-body">
          {backups === null ? (
            'No controller has reported the backups.'
          ) : (
            <>
              No backups are known. <code>ringkeep backup create</code> takes one.
            </>
          )}
        </p>
      )}
    </Card>
  );
}
