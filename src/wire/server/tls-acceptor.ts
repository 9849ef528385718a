/**
 * The server side of TLS handshakes. A client certificate is requested but not required. An invalid
 * certificate does not fail the handshake: the guard later refuses the call with a readable explanation.
 * INVARIANT: an unverified certificate never yields an identity.
 */
import { constants, X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from 'node:tls';
import { issueTime, keyFingerprint } from '../../access/credentials/index.ts';
import { describeCertificateError, parseIdentity } from '../dial/index.ts';
import type { ConnectionInfo, Guard } from './guard.ts';

function readConnectionInfo(socket: TLSSocket): ConnectionInfo {
  const base = { host: socket.remoteAddress ?? '', isSecure: true, certificate: null };
  const peerCertificate = socket.getPeerCertificate();
  if (peerCertificate?.raw === undefined) return { ...base, certificateError: '' };
  if (!socket.authorized) {
    const code = String(socket.authorizationError);
    return { ...base, certificateError: describeCertificateError(code) ?? `is refused (${code})` };
  }
  const identity = parseIdentity(peerCertificate);
  if (identity === null)
    return { ...base, certificateError: 'has no identity: it needs OU=ringkeep-ROLE and CN=NAME' };
  const x509 = new X509Certificate(peerCertificate.raw);
  const [fingerprint, issuedAt] = [keyFingerprint(x509), issueTime(x509)];
  return {
    ...base,
    certificate: { ...identity, issuedAt, expiresAt: Date.parse(peerCertificate.valid_to), fingerprint },
    certificateError: '',
  };
}

/** Performs TLS handshakes on accepted sockets, using the guard's current certificate. */
export class TlsAcceptor {
  readonly #guard: Guard;
  readonly #server: Server;
  #appliedOptions: SecureContextOptions | undefined;

  constructor(guard: Guard, alpn: string, onSecure: (socket: TLSSocket, info: ConnectionInfo) => void) {
    this.#guard = guard;
    this.#server = createServer({ requestCert: true, rejectUnauthorized: false, ALPNProtocols: [alpn] });
    this.#server.on('secureConnection', (socket) => {
      socket.disableRenegotiation();
      onSecure(
        socket.on('error', () => socket.destroy()),
        guard.checkClient(socket, readConnectionInfo(socket)),
      );
    });
    this.#server.on('tlsClientError', ({ code = '' }: NodeJS.ErrnoException, socket) => {
      if (code.startsWith('ERR_SSL_')) guard.handshakeFailed(socket.remoteAddress ?? '', code);
      socket.destroy();
    });
  }

  accept(socket: Socket): void {
    const options = this.#guard.tls();
    // TLS session tickets are disabled, because a client that resumes a session does not present its
    // certificate again, so the session could outlive the certificate.
    if (options !== this.#appliedOptions)
      this.#server.setSecureContext({ ...options, secureOptions: constants.SSL_OP_NO_TICKET });
    this.#appliedOptions = options;
    this.#server.emit('connection', socket);
  }
}
