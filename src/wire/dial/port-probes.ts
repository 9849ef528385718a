/**
 * Finds out whether a port accepts connections, and whose certificate it presents.
 * INVARIANT: a probe sends no application data and no credentials.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Address } from './address.ts';
import { type CertificateIdentity, parseIdentity } from './tls.ts';

/** Opens and closes a TCP connection. Resolves with the reason why that failed, or with null. Never rejects. */
export async function connectFailure(address: Address, timeoutMs: number): Promise<string | null> {
  const socket = connect(address).on('error', () => {});
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(timeoutMs) });
    return null;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    return code === 'ABORT_ERR' ? `no answer within ${timeoutMs} ms` : (code ?? message);
  } finally {
    socket.destroy();
  }
}

/**
 * Resolves with the role and name in the certificate that a port presents, or with null if it presents no
 * Ringkeep certificate. The certificate is not verified, so the result must not grant anything. Never rejects.
 */
export async function presentedIdentity(
  address: Address,
  timeoutMs: number,
): Promise<CertificateIdentity | null> {
  const socket = connectTls({ ...address, rejectUnauthorized: false }).on('error', () => {});
  try {
    await once(socket, 'secureConnect', { signal: AbortSignal.timeout(timeoutMs) });
    return parseIdentity(socket.getPeerCertificate());
  } catch {
    return null;
  } finally {
    socket.destroy();
  }
}
