/**
 * The server's end of TLS handshakes. Every caller is asked for a certificate and none needs one: what is wrong with one is told in words, after
 * the handshake, by who refuses the call.
 * INVARIANT: a certificate that was not verified gives nobody a name.
 */
import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from 'node:tls';
import { certificateTrouble, holderOf } from '../dial/index.ts';
import type { Arrival, Guard } from './guard.ts';

function arrivalOf(socket: TLSSocket): Arrival {
  const none = { host: socket.remoteAddress ?? '', isSecure: true, certificate: null };
  const shown = socket.getPeerCertificate();
  if (shown?.raw === undefined) return { ...none, trouble: '' };
  if (!socket.authorized) {
    const code = String(socket.authorizationError);
    return { ...none, trouble: certificateTrouble(code) ?? `is refused (${code})` };
  }
  const holder = holderOf(shown);
  if (holder === null) return { ...none, trouble: 'names nobody: it needs OU=ringkeep-ROLE and CN=NAME' };
  return { ...none, certificate: { ...holder, expiresAt: Date.parse(shown.valid_to) }, trouble: '' };
}

/** Makes handshakes on connections that it is given, with the guard's newest certificate. */
export class TlsDoor {
  readonly #guard: Guard;
  readonly #server: Server;
  #taken: SecureContextOptions | undefined;

  constructor(guard: Guard, alpn: string, onSecure: (socket: TLSSocket, arrival: Arrival) => void) {
    this.#guard = guard;
    this.#server = createServer({ requestCert: true, rejectUnauthorized: false, ALPNProtocols: [alpn] });
    this.#server.on('secureConnection', (socket) => {
      socket.disableRenegotiation();
      onSecure(
        socket.on('error', () => socket.destroy()),
        arrivalOf(socket),
      );
    });
    this.#server.on('tlsClientError', ({ code = '' }: NodeJS.ErrnoException, socket) => {
      if (code.startsWith('ERR_SSL_')) guard.handshakeFailed(socket.remoteAddress ?? '', code);
      socket.destroy();
    });
  }

  take(socket: Socket): void {
    const options = this.#guard.tls();
    // A session that is resumed shows no certificate anew, and would outlive it.
    if (options !== this.#taken)
      this.#server.setSecureContext({ ...options, secureOptions: constants.SSL_OP_NO_TICKET });
    this.#taken = options;
    this.#server.emit('connection', socket);
  }
}
