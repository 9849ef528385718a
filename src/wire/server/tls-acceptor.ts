/**
 * The server's end of TLS handshakes. Every caller is asked for a certificate and none needs one: what is wrong with one is told in words, after
 * the handshake, by who refuses the call.
 * INVARIANT: a certificate that was not verified gives nobody a name.
 */
import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from 'node:tls';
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
  return {
    ...base,
    certificate: { ...identity, expiresAt: Date.parse(peerCertificate.valid_to) },
    certificateError: '',
  };
}

/** Makes handshakes on connections that it is given, with the guard's newest certificate. */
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
        readConnectionInfo(socket),
      );
    });
    this.#server.on('tlsClientError', ({ code = '' }: NodeJS.ErrnoException, socket) => {
      if (code.startsWith('ERR_SSL_')) guard.handshakeFailed(socket.remoteAddress ?? '', code);
      socket.destroy();
    });
  }

  accept(socket: Socket): void {
    const options = this.#guard.tls();
    // A session that is resumed shows no certificate anew, and would outlive it.
    if (options !== this.#appliedOptions)
      this.#server.setSecureContext({ ...options, secureOptions: constants.SSL_OP_NO_TICKET });
    this.#appliedOptions = options;
    this.#server.emit('connection', socket);
  }
}
