/** The way to one process: its address, and with TLS what is shown there and who is expected. */
import type { CertificateRole } from '../../common/disk/certificate-files.ts';
import type { Hello } from '../protocol/index.ts';
import type { Credentials } from './credentials.ts';
import type { ExpectedPeer } from './tls.ts';

export interface Route {
  readonly address: string;
  /** Null: plain text. */
  readonly credentials: Credentials | null;
  readonly expected: ExpectedPeer;
}

/** Only routers give orders, and only nodes replicate. */
const SERVER_ROLES: Readonly<Record<string, readonly CertificateRole[]>> = {
  attach: ['router'],
  subscribe: ['node'],
  storeAccess: ['router'],
};

/** Returns the route of a call, by the name of its method. */
export function routeOf(
  method: string,
  address: string,
  hello: Hello,
  credentials: Credentials | null,
): Route {
  const roles = SERVER_ROLES[method] ?? ['router', 'node'];
  return { address, credentials, expected: { roles, name: hello.expectedNode } };
}

/** Resolves with the hello as it is sent: with the caller's password or token, if it has one. */
export async function addAuthorization(hello: Hello, { credentials }: Route): Promise<Hello> {
  const authorization = await credentials?.authorization?.();
  return authorization === undefined ? hello : { ...hello, auth: Buffer.from(authorization) };
}
