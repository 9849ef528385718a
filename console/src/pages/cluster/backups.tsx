/** Shows the cluster's backup targets, with the age of their last and last verified backups, and the lag of their archive. */
import type { BackupTarget, StatusResponse } from '../../api/types.ts';
import { formatDateTime, formatDuration } from '../../text/format.ts';
import { Badge, Card } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';

type Row = BackupTarget & { readonly warnings: readonly string[] };

const LATE_KINDS = ['archive_lagging', 'backup_late'];

function archiveText({ service }: Row): string {
  if (service === null) return 'no service';
  if (service.archivedUntil === null) return 'no base backup yet';
  return service.lagMs === null ? 'waiting for a report' : `${formatDuration(service.lagMs)} behind`;
}

function stateOf({ service, warnings }: Row) {
  if (warnings.length === 0)
    return service === null ? <Badge>manual</Badge> : <Badge tone="good">on time</Badge>;
  const isOnlyLate = warnings.every((kind) => LATE_KINDS.includes(kind));
  return <Badge tone="warning">{isOnlyLate ? 'late' : 'needs attention'}</Badge>;
}

function verifiedText({ service }: Row) {
  const verification = service?.verification;
  if (verification === undefined) return 'unknown';
  const { backupAt, ageMs, everyMs } = verification;
  if (backupAt === null) return everyMs === null ? 'off' : 'none';
  return <span title={formatDateTime(backupAt)}>{formatDuration(ageMs)} old</span>;
}

const COLUMNS: readonly Column<Row>[] = [
  {
    title: 'Target',
    kind: 'text',
    cell: ({ location, service, startProblem: problem = service?.problem }) => (
      <div>
        {location}
        {problem && <div class="muted">{problem}</div>}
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
  { title: 'Last verified', cell: verifiedText },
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
    warnings: problems
      .filter(({ subject, severity }) => subject === backup.target && severity !== 'notice')
      .map(({ kind }) => kind),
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
