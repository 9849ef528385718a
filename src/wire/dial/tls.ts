/**
 * TLS at the end that dials: who a certificate says that its holder is, whether that is who was meant, and the words for a handshake that
 * has failed.
 * INVARIANT: nothing is written to a connection before the other side's certificate has been verified.
 */
import { isIP } from 'node:net';
import {
  type ConnectionOptions,
  checkServerIdentity,
  type PeerCertificate,
  type SecureContextOptions,
  type SecureVersion,
} from 'node:tls';
import type { CertificateRole } from '../../common/disk/certificate-files.ts';
import { RingkeepError } from '../../common/errors.ts';
import { parseAddress } from './address.ts';
import type { Credentials } from './credentials.ts';

/** Whom a certificate was made for. */
export interface CertificateIdentity {
  readonly role: CertificateRole;
  readonly name: string;
}

/** Who is meant to answer: one of these roles, and unless it is empty that name. */
export interface ExpectedPeer {
  readonly roles: readonly CertificateRole[];
  readonly name: string;
}

/** AES-128 first: it is the cheapest. Of TLS 1.2, only suites with forward secrecy and without CBC. */
const CIPHERS =
  'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:ECDHE+AESGCM:ECDHE+CHACHA20';

/**
 * Left to itself, OpenSSL 3.0 may agree on P-384, which makes a handshake take three times as long. From 3.5 on its own choice is better than
 * a list: it begins with a post-quantum exchange.
 */
const KEY_EXCHANGES = /^3\.[0-4]\./.test(process.versions.openssl) ? 'X25519:P-256:P-384:P-521' : 'auto';

/** Returns the versions, ciphers and key exchanges that both ends allow. */
export function protocolOptions(minVersion: SecureVersion = 'TLSv1.3'): SecureContextOptions {
  return { minVersion, ciphers: CIPHERS, ecdhCurve: KEY_EXCHANGES };
}

/** Returns who a subject names; null: nobody of Ringkeep's, or more than one. */
export function parseIdentity({ subject }: Pick<PeerCertificate, 'subject'>): CertificateIdentity | null {
  const roles = [subject?.OU ?? []]
    .flat()
    .flatMap((unit) => /^ringkeep-(node|router|user|etcd)$/.exec(unit)?.[1] ?? []);
  const name = subject?.CN;
  return roles.length === 1 && typeof name === 'string' ? { role: roles[0] as CertificateRole, name } : null;
}

const UNTRUSTED_CA = /UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|SELF_SIGNED|CERT_SIGNATURE_FAILURE|CERT_UNTRUSTED/;

/** Says what is wrong with a certificate that OpenSSL has refused with `code`; undefined: the code is not about a certificate. */
export function describeCertificateError(code: string): string | undefined {
  if (code === 'CERT_HAS_EXPIRED') return 'has expired';
  if (code === 'CERT_NOT_YET_VALID') return 'is not valid yet: check the system clocks';
  if (code === 'INVALID_PURPOSE') return 'was issued for another purpose';
  return UNTRUSTED_CA.test(code) ? 'is signed by an untrusted CA' : undefined;
}

/** Nodes and routers know each other by role and name, wherever they meet; clients go by the host as well. */
function checkPeerIdentity(
  address: string,
  certificate: PeerCertificate,
  { isMember, servername }: Credentials,
  { roles, name }: ExpectedPeer,
): RingkeepError | undefined {
  const identity = parseIdentity(certificate);
  const host = servername ?? parseAddress(address).host;
  if (!isMember && checkServerIdentity(host, certificate) !== undefined) {
    const text = `the certificate at ${address} is not for ${host}, but for ${certificate.subjectaltname ?? 'no host'}`;
    return new RingkeepError('TLS_FAILED', text);
  }
  // A load balancer may show clients one of its own.
  if (identity === null && !isMember) return undefined;
  const description = `the certificate at ${address} is that of ${identity === null ? 'no member' : `${identity.role} ${identity.name}`}`;
  if (identity === null || !roles.includes(identity.role))
    return new RingkeepError('TLS_FAILED', `${description}, not of a ${roles.join(' or ')}`);
  if (name !== '' && identity.name !== name)
    return new RingkeepError('WRONG_NODE', `${description}, not of ${name}`);
  return undefined;
}

/** Returns what `tls.connect` is given, beside the way there. */
export function tlsConnectOptions(
  address: string,
  credentials: Credentials,
  expected: ExpectedPeer,
): ConnectionOptions {
  const servername = credentials.servername ?? parseAddress(address).host;
  return {
    secureContext: credentials.context(),
    // Said, so that no variable of the environment switches it off.
    rejectUnauthorized: true,
    checkServerIdentity: (_, certificate) => checkPeerIdentity(address, certificate, credentials, expected),
    ...(isIP(servername) === 0 && { servername }),
  };
}

const NOT_TLS = /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|RECORD_LAYER_FAILURE/;

/** Whether a connection has failed since the other side speaks no TLS. */
export function isPlaintextPeerError({ code, cause }: RingkeepError): boolean {
  return code === 'TLS_FAILED' && NOT_TLS.test((cause as NodeJS.ErrnoException | undefined)?.code ?? '');
}

/** Returns what has ended a handshake; null: it was the network. */
export function handshakeFailure(address: string, cause: NodeJS.ErrnoException): RingkeepError | null {
  if (cause instanceof RingkeepError) return cause;
  const { code = '' } = cause;
  const tlsError = (text: string) => new RingkeepError('TLS_FAILED', text, 'not_applied', { cause });
  const problem = describeCertificateError(code);
  if (problem !== undefined) {
    const hint = UNTRUSTED_CA.test(code) ? ": specify the cluster's ca.crt" : '';
    return tlsError(`the certificate at ${address} ${problem}${hint}`);
  }
  if (NOT_TLS.test(code))
    return tlsError(`${address} speaks plain text, not TLS: an open cluster's URL begins with ringkeep://`);
  if (/PROTOCOL_VERSION|UNSUPPORTED_PROTOCOL/.test(code))
    return tlsError(`${address} and this process have no version of TLS in common`);
  return /^ERR_(SSL|TLS)_|CERT/.test(code)
    ? tlsError(`the TLS handshake with ${address} failed: ${code}`)
    : null;
}
