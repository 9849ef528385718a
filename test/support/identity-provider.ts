/** A stand-in for an identity provider: it signs tokens, and publishes its public key on loopback. */
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { SignJWT } from 'jose';
import { onTestFinished } from 'vitest';

/** All stand-ins share one key pair, because generating an RSA key is slow. */
const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });

/** The public key that verifies the tokens of `signToken`. */
export const SIGNING_KEY = { ...publicKey.export({ format: 'jwk' }), kid: 'one', use: 'sig' };

/** Signs a token that is valid for ten minutes. */
export function signToken(claims: object, header: object = {}): Promise<string> {
  return new SignJWT({ ...claims })
    .setProtectedHeader({ alg: 'RS256', kid: SIGNING_KEY.kid, ...header })
    .setIssuedAt((claims as { iat?: number }).iat)
    .setExpirationTime('10m')
    .sign(privateKey);
}

/** The response to a request for one path. */
export interface Page {
  readonly status?: number;
  readonly headers?: Record<string, string>;
  readonly body?: string;
}

/** The response of a provider that publishes SIGNING_KEY. */
export const KEY_SET: Page = { body: JSON.stringify({ keys: [SIGNING_KEY] }) };

/** Serves pages by path until the test ends, and 404 for other paths. `requests` logs the paths. */
export async function servePages(pages: Record<string, Page>) {
  const requests: string[] = [];
  const server = createServer(({ url = '' }, response) => {
    requests.push(url);
    const { status = 200, headers, body } = pages[url] ?? { status: 404 };
    response.writeHead(status, headers).end(body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const stop = (): void => server.close().closeAllConnections();
  onTestFinished(stop);
  return { origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests, stop };
}
