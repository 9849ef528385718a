/**
 * Describes how to connect to one process: its address and, with TLS, the credentials to present and the
 * identity to expect.
 */
import type { CertificateRole } from '../../disk/certificate-files.ts';
import type { Hello } from '../protocol/index.ts';
import type { Credentials } from './credentials.ts';
import type { ExpectedPeer } from './tls.ts';

export interface Route {
  readonly address: string;
  /** The TLS credentials, or null for a plain-text connection. */
  readonly credentials: Credentials | null;
  readonly expected: ExpectedPeer;
}

/**
 * For certain RPC methods, the role that the server's certificate must have. Only a router may act as a
 * controller or store the access policy, and only a node may send replication messages.
 */
const SERVER_ROLES: Readonly<Record<string, readonly CertificateRole[]>> = {
  attach: ['router'],
  subscribe: ['node'],
  storeAccess: ['router'],
  reportReach: ['router'],
};

/** Returns the route for calling `method` at `address`, including the server identity to expect. */
export function routeOf(
  method: string,
  address: string,
  hello: Hello,
  credentials: Credentials | null,
): Route {
  const roles = SERVER_ROLES[method] ?? ['router', 'node'];
  return { address, credentials, expected: { roles, name: hello.expectedNode } };
}

/** Resolves with the hello to send, with the caller's password or token added if there is one. */
export async function addAuthorization(hello: Hello, { credentials }: Route): Promise<Hello> {
  const authorization = await credentials?.authorization?.();
  if (authorization === undefined) return hello;
  const { forwardedFor } = credentials!;
  return { ...hello, auth: Buffer.from(authorization), ...(forwardedFor && { forwardedFor }) };
}
