/** What a server asks of whoever protects it; src/wire/auth has the answers. A server without a guard speaks plain text, and lets everybody in. */
import type { SecureContextOptions } from 'node:tls';
import type { CertificateIdentity } from '../dial/index.ts';
import type { Caller, Hello, Services } from '../protocol/index.ts';

/** What is known of a connection before anything is said on it. */
export interface ConnectionInfo {
  /** The address of the other side, without its port. */
  readonly host: string;
  readonly isSecure: boolean;
  /** Only of a certificate that was verified; the time is ms since 1970. */
  readonly certificate: (CertificateIdentity & { readonly expiresAt: number }) | null;
  /** What is wrong with one that was shown and does not count; else empty. */
  readonly certificateError: string;
}

/** Somebody wants to make a call. */
export interface AuthRequest {
  /** `Service/Method`, or `GET /path`. */
  readonly call: string;
  /** Undefined: its connection is gone. */
  readonly connection: ConnectionInfo | undefined;
  readonly hello: Hello | null;
  /** The header of that name; empty: none. */
  readonly authorization: string;
}

export interface Guard {
  /** What handshakes are made with: another object once the files have changed. */
  tls(): SecureContextOptions;
  /** Told the open connections without TLS whenever there are more or fewer. */
  countPlain(change: 1 | -1): void;
  handshakeFailed(host: string, reason: string): void;
  /** Finds out who calls, and whether that one may. Throws or rejects with RingkeepError. */
  admit(request: AuthRequest): Caller | Promise<Caller>;
  /** Returns the services as they are for those who were admitted: each request is checked. */
  protect(services: Services): Services;
}

/** Returns a role if it is that of a member of the cluster, else null. */
export function memberKind(role: string | undefined): 'node' | 'router' | null {
  return role === 'node' || role === 'router' ? role : null;
}

/** Whether a caller may be told the policy, and is believed about it. */
export function isMember(caller: Caller | undefined): boolean {
  return memberKind(caller?.kind) !== null;
}

/** Whether a connection has shown the certificate of a node or a router. */
export function isMemberConnection(connection: ConnectionInfo | undefined): boolean {
  return memberKind(connection?.certificate?.role) !== null;
}
