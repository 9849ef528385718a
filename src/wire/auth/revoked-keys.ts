/**
 * Enforces the revocation of certificates on the TLS connections of one node or router, in both directions.
 * INVARIANT: once `apply` has returned, no connection is open on which a revoked key has an identity. That includes
 * connections which were opened before the process had a policy.
 */
import { X509Certificate } from 'node:crypto';
import type { PeerCertificate, TLSSocket } from 'node:tls';
import { keyFingerprint } from '../../access/credentials/index.ts';
import type { Policy } from '../../access/policy/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { type CertificateIdentity, parseIdentity } from '../dial/index.ts';
import type { ConnectionInfo } from '../server/index.ts';
import type { AuditLog } from './audit.ts';

/** The other end of a connection. */
interface KeyHolder extends CertificateIdentity {
  readonly fingerprint: string;
}

/** Returns the reason for refusing a revoked certificate. */
export function revokedText({ role, name }: CertificateIdentity): string {
  return `the certificate of ${role} ${name} has been revoked: it needs one with a new key`;
}

/** Returns the name under which the audit log records the holder of a certificate. */
export function holderName({ role, name }: CertificateIdentity): string {
  return role === 'user' ? name : `${role} ${name}`;
}

/** Knows the revoked keys, and the key at the other end of each open connection. */
export class RevokedKeys {
  readonly #audit: AuditLog;
  #revoked: ReadonlySet<string> = new Set();
  readonly #connections = new Map<TLSSocket, KeyHolder>();
  /** The key that each node and router presented when it was last dialed, and when (`performance.now()`). */
  readonly #dialed = new Map<string, KeyHolder & { readonly at: number }>();

  constructor(audit: AuditLog) {
    this.#audit = audit;
  }

  has(fingerprint: string): boolean {
    return this.#revoked.has(fingerprint);
  }

  /** Adopts the revocations of a policy, and ends the connections of their holders. */
  apply({ revocations = [] }: Policy): void {
    this.#revoked = new Set(revocations.map(({ fingerprint }) => fingerprint));
    for (const [socket, holder] of this.#connections) {
      if (!this.has(holder.fingerprint)) continue;
      this.#connections.delete(socket);
      socket.destroy(this.#refuse(socket, holder, 'connection'));
    }
  }

  /**
   * Implements `Guard.checkClient`. A revoked client keeps its connection, without an identity, so that its call can
   * be refused with a readable error. The limits on unauthenticated connections then close it.
   */
  checkClient(socket: TLSSocket, connection: ConnectionInfo): ConnectionInfo {
    const { certificate } = connection;
    if (certificate === null) return connection;
    if (this.has(certificate.fingerprint)) return { ...connection, certificate: null, revoked: certificate };
    this.#track(socket, certificate);
    return connection;
  }

  /** Implements `Credentials.checkServer` for a node or router, which accepts only servers with an identity. */
  checkServer(socket: TLSSocket, certificate: PeerCertificate): RingkeepError | undefined {
    const fingerprint = keyFingerprint(new X509Certificate(certificate.raw));
    const holder = { ...parseIdentity(certificate)!, fingerprint };
    if (this.has(fingerprint)) return this.#refuse(socket, holder, 'handshake');
    this.#dialed.set(holderName(holder), { ...holder, at: performance.now() });
    this.#track(socket, holder);
    return undefined;
  }

  /** Returns whether the connection from `remote`, a HOST:PORT, was opened with this key. */
  isUsedBy(remote: string, fingerprint: string): boolean {
    return [...this.#connections].some(
      ([{ remoteAddress, remotePort }, holder]) =>
        holder.fingerprint === fingerprint && `${remoteAddress}:${remotePort}` === remote,
    );
  }

  /** Returns the node or router that has answered with this key since a time of `performance.now()`. */
  serverWith(fingerprint: string, since: number): CertificateIdentity | undefined {
    return [...this.#dialed.values()].find((one) => one.fingerprint === fingerprint && one.at >= since);
  }

  #track(socket: TLSSocket, holder: KeyHolder): void {
    if (socket.destroyed) return;
    this.#connections.set(socket, holder);
    socket.once('close', () => this.#connections.delete(socket));
  }

  #refuse({ remoteAddress: host = '' }: TLSSocket, holder: KeyHolder, call: string): RingkeepError {
    const reason = revokedText(holder);
    this.#audit.recordRefusal({ user: holderName(holder), host, call, code: 'TLS_FAILED', reason });
    return new RingkeepError('TLS_FAILED', reason);
  }
}
