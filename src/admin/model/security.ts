/** Summarizes the TLS state of a node or a router. */
import { CERTIFICATE_WARNING_MS } from '../../common/limits.ts';
import type { Security } from '../../wire/protocol/index.ts';

/** The `security` field of a node or a router in the output of `status --json`. */
export interface SecuritySummary extends Pick<Security, 'tls' | 'exposed' | 'plainConnections'> {
  /**
   * When the process's certificate or its CA expires, in milliseconds since the Unix epoch. Null if the
   * process has no certificate.
   */
  readonly expiresAt: number | null;
  /** True if the certificate expires within 30 days or has already expired. */
  readonly expiresSoon: boolean;
}

/** The id and security state of a node or a router. */
export interface ProcessSecurity {
  readonly id: string;
  /**
   * The process's TLS state. Absent if the process accepts only plain text and only on loopback, or if its
   * TLS state is unknown.
   */
  readonly security?: SecuritySummary;
}

/** Converts the security state that a process reported into the `security` field of its summary. */
export function summarizeSecurity(
  reported: Security | null | undefined,
  now: number,
): Pick<ProcessSecurity, 'security'> {
  if (!reported) return {};
  const { tls, exposed, plainConnections } = reported;
  const expiresAt = reported.expiresAt || null;
  const expiresSoon = expiresAt !== null && expiresAt - now <= CERTIFICATE_WARNING_MS;
  return { security: { tls, exposed, plainConnections, expiresAt, expiresSoon } };
}
