/**
 * Keeps other sites' pages from using the gateway through a visitor's browser.
 * INVARIANT: a request is served only under a host name that the operator controls, which defeats DNS rebinding.
 * INVARIANT: a page from another origin can do no more than link to the console, unless that origin is allowed.
 */
import type { IncomingMessage } from 'node:http';
import { createHostCheck } from '../../wire/dial/index.ts';
import { Problem } from './problems.ts';

/** The hosts and origins that a gateway accepts, besides loopback names and its own address. */
export interface OriginOptions {
  /** Host names in lowercase, without ports or brackets. */
  readonly hosts: readonly string[];
  /** Origins in their canonical form, such as `https://app.example.com`. */
  readonly origins: readonly string[];
  /** Returns whether the gateway's certificate names a host. Null if the gateway does not use TLS. */
  readonly isCertified: ((host: string) => boolean) | null;
}

function forbidden(text: string): Problem {
  return new Problem(403, 'PERMISSION_DENIED', text);
}

/** Returns a function that gives the refusal of a request from a foreign host or origin, or else null. */
export function createOriginCheck(options: OriginOptions): (request: IncomingMessage) => Problem | null {
  const { hosts, origins, isCertified } = options;
  const isOwnHost = createHostCheck((host) => hosts.includes(host) || isCertified?.(host) === true);

  // A proxy may terminate TLS in front of a plain gateway, so that gateway's own pages can have either scheme.
  const isOwnOrigin = (origin: string, host: string): boolean =>
    origin === `https://${host}` || (isCertified === null && origin === `http://${host}`);

  return (request) => {
    const { host = '', origin, 'sec-fetch-site': site } = request.headers;
    if (!isOwnHost(request))
      return forbidden(
        'the header Host names an unknown host: start the gateway with --allow-host NAME, and have any proxy pass Host on',
      );
    if (origin !== undefined) {
      if (isOwnOrigin(origin, host.toLowerCase()) || origins.includes(origin)) return null;
      return forbidden(
        'the request comes from a foreign origin: start the gateway with --allow-origin ORIGIN, or have your proxy pass Host on with its port',
      );
    }
    // Browsers send no Origin for images, scripts and links. Of those, only a link to the console is harmless.
    if (site === undefined || site === 'same-origin' || site === 'none') return null;
    const isLinkToConsole = request.url === '/' && request.headers['sec-fetch-dest'] === 'document';
    return isLinkToConsole ? null : forbidden('the request comes from a page of another site');
  };
}
