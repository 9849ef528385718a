/**
 * Checks the header `Host` for all HTTP ports. A web page can point its own name at a private address (DNS rebinding), and
 * the browser then lets it read the responses.
 * INVARIANT: a name passes only if the operator controls it.
 */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { RingkeepError } from '../../common/errors.ts';
import { isLoopback } from './address.ts';

/** Returns whether a request names this process in its header `Host`. */
export type HostCheck = (request: IncomingMessage) => boolean;

const HOST = /^(?:\[([\da-f:.]+)\]|([\w.-]+?)\.?)(?::\d{1,5})?$/;

/** Parses a URL that has only the scheme http or https, a host without wildcards, and a port. Returns null for any other text. */
export function parseOrigin(text: string): URL | null {
  const url = URL.parse(text);
  const isBare = url !== null && url.href === `${url.origin}/` && !text.includes('*');
  return isBare && /^https?:$/.test(url.protocol) ? url : null;
}

function hostOf(text: string): string | undefined {
  const url = parseOrigin(`http://${text}`) ?? parseOrigin(`http://[${text}]`);
  return url?.hostname.replace(/^\[|\]$|\.$/g, '');
}

/**
 * Returns a host name in lowercase, without its port.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function normalizeHost(text: string): string {
  const host = hostOf(text);
  if (host !== undefined) return host;
  throw new RingkeepError(
    'INVALID_ARGUMENT',
    `--allow-host takes a name such as db.example.com, not ${JSON.stringify(text)}`,
  );
}

/** Returns a check that passes loopback names, the address that was connected to, and the normalized hosts that `isOwn` accepts. */
export function createHostCheck(isOwn: (host: string) => boolean): HostCheck {
  /** The last header that was accepted. Almost all requests repeat it. */
  let accepted: string | null = null;
  return ({ headers: { host: header = '' }, socket }) => {
    if (header === accepted) return true;
    const [, ipv6, host = ipv6] = HOST.exec(header.toLowerCase()) ?? [];
    if (host === undefined) return false;
    if (!isLoopback(host) && host !== socket.localAddress?.replace(/^::ffff:/, '') && !isOwn(host))
      return false;
    accepted = header;
    return true;
  };
}

/** The options of a process that say under which names it is reached. */
export interface OwnNames {
  readonly id: string;
  readonly listen?: string;
  readonly httpListen?: string;
  readonly advertise?: string;
  readonly advertiseClient?: string;
  /** Further host names of the process. */
  readonly allowHost?: readonly string[];
}

/** The reason with which the port of `--http-listen` refuses a request. */
export const UNKNOWN_HOST =
  'the header Host names an unknown host: use an IP address, or start this process with --allow-host NAME';

/**
 * Returns the check for plain-text requests to the port of `--http-listen`. Scrapers often reach it through forwarded ports
 * or by the name of a container, so every IP address and the process's id pass. No page can rebind an address.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function createMonitoringHostCheck(own: OwnNames): HostCheck {
  const { id, listen, httpListen, advertise, advertiseClient, allowHost = [] } = own;
  const names = new Set([
    ...[id, listen, httpListen, advertise, advertiseClient].map((text) => text && hostOf(text)),
    ...allowHost.map(normalizeHost),
  ]);
  const check = createHostCheck((host) => isIP(host) !== 0 || names.has(host));
  // Every browser sends the header.
  return (request) => request.headers.host === undefined || check(request);
}
