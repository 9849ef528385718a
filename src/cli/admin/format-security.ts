/**
 * How nodes and routers are protected, as `status` shows it, and what of that needs somebody's attention.
 * The JSON is a contract for scripts: fields are added, never renamed or removed.
 */
import { CERTIFICATE_WARNING_MS } from '../../common/limits.ts';
import type { Security } from '../../wire/protocol/index.ts';
import { formatTime, plural, red } from '../shared/index.ts';

/** The field `security` of a node or a router. */
export interface SecuritySummary extends Pick<Security, 'tls' | 'exposed' | 'plainConnections'> {
  /** Of its certificate or that one's authority, in ms since 1970; null: it has none. */
  readonly expiresAt: number | null;
  /** Within 30 days, or it has run out. */
  readonly expiresSoon: boolean;
}

/** A node or a router. */
export interface ProcessSecurity {
  readonly id: string;
  /** Absent: plain text on loopback, or not known. */
  readonly security?: SecuritySummary;
}

const DAY_MS = 24 * 3_600_000;

/** Returns the field that shows what a process has said. */
export function summarizeSecurity(reported: Security | null | undefined): Pick<ProcessSecurity, 'security'> {
  if (!reported) return {};
  const { tls, exposed, plainConnections } = reported;
  const expiresAt = reported.expiresAt || null;
  const expiresSoon = expiresAt !== null && expiresAt - Date.now() <= CERTIFICATE_WARNING_MS;
  return { security: { tls, exposed, plainConnections, expiresAt, expiresSoon } };
}

/** Returns a table with the rows of exposed processes in red; they follow its head in this order. */
export function highlightExposed(table: string, processes: readonly ProcessSecurity[]): string {
  const lines = table.split('\n');
  return lines.map((line, at) => (processes[at - 1]?.security?.exposed ? red(line) : line)).join('\n');
}

function expiryLine({ id, security }: ProcessSecurity): string {
  const expiresAt = security?.expiresAt ?? 0;
  const leftMs = expiresAt - Date.now();
  const when = leftMs <= 0 ? 'has expired' : `expires within ${plural(Math.ceil(leftMs / DAY_MS), 'day')}`;
  const line = `The certificate of ${id} ${when} (${formatTime(expiresAt)}): run \`ringkeep certs renew\`.`;
  return leftMs <= 0 ? red(line) : line;
}

/** Returns what is to be said of the processes; nothing if all is well. */
export function securityLines(processes: readonly ProcessSecurity[]): string[] {
  const processesWhere = (predicate: (security: SecuritySummary) => boolean) =>
    processes.filter(({ security }) => security !== undefined && predicate(security));
  const exposed = processesWhere(({ exposed }) => exposed).map(({ id }) => id);
  const open = processesWhere(({ tls }) => tls === 'both').map(
    ({ id, security }) => `${id} ${security?.plainConnections}`,
  );
  const danger =
    `Not secure: plain text from other machines is accepted by ${exposed.join(', ')}. ` +
    `Any client that connects has full access.`;
  return [
    ...(exposed.length > 0 ? [red(danger)] : []),
    ...(open.length > 0
      ? [`Switching to TLS (--allow-plain). Open connections in plain text: ${open.join(', ')}.`]
      : []),
    ...processesWhere(({ expiresSoon }) => expiresSoon).map(expiryLine),
  ];
}
