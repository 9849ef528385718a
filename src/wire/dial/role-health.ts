/** Asks a router's gRPC health service about the cluster's role. That needs no login, so a gateway can ask. */
import type { Method } from '../codecs/index.ts';
import { callOnce } from './channel.ts';
import type { Credentials } from './credentials.ts';

/** The name under which the routers of a linked cluster report whether it is a primary or a standby. */
export const ROLE_SERVICE = 'ringkeep.role';

/** The first field of a request is the name. That of a response is the status, in which 1 means SERVING. */
const REQUEST = Buffer.from([0x0a, ROLE_SERVICE.length, ...Buffer.from(ROLE_SERVICE)]);
const SERVING = Buffer.from([0x08, 1]);

/** The library's definition is not used, because loading it would parse a schema in every client. */
const CHECK = {
  path: '/grpc.health.v1.Health/Check',
  requestSerialize: (request: Buffer) => request,
  responseDeserialize: (response: Buffer) => response,
} as Method<Buffer, Buffer>;

/**
 * Resolves with false if the router says that its cluster is changing its role, or has been replaced as the primary. Rejects
 * with RingkeepError if it does not answer, or does not know the name: its cluster was never linked, or it is too old.
 */
export async function isRoleSettledAt(
  address: string,
  credentials: Credentials | null,
  timeoutMs: number,
): Promise<boolean> {
  const route = { address, credentials, expected: { roles: ['router' as const], name: '' } };
  return (await callOnce(route, CHECK, REQUEST, timeoutMs)).subarray(0, SERVING.length).equals(SERVING);
}
