/**
 * The addresses that a process has of its own: those it listens on, and those that it tells others, inside the cluster and outside.
 * They are checked before anything is made for them, for form and sense only: whether an advertised address leads anywhere is found out by who is
 * told it (src/router/shell/address-checks.ts).
 * INVARIANT: nobody is ever told a wildcard.
 */
import { isIPv4, isIPv6 } from 'node:net';
import { RingkeepError } from '../../common/errors.ts';
import { isLoopback, parseAddress } from './address.ts';
import { checkListen } from './credentials.ts';

/** As in the options of a node or a router. */
export interface OwnAddresses {
  readonly listen: string;
  readonly httpListen?: string;
  readonly insecure?: boolean;
  readonly security?: { readonly allowPlain?: boolean | undefined } | undefined;
  /** What nodes and routers are told, and clients; absent: where it listens. */
  readonly advertise?: string;
  readonly advertiseClient?: string;
}

/** Tells whether the host stands for all addresses of a machine (0.0.0.0, ::): one can listen there, and connect to nothing. */
export function isWildcard(host: string): boolean {
  if (isIPv4(host)) return host === '0.0.0.0';
  return isIPv6(host) && /^\[::(ffff:0:0)?\]$/.test(new URL(`http://[${host}]`).hostname);
}

function acceptsPlaintext({ security }: OwnAddresses): boolean {
  return security === undefined || security.allowPlain === true;
}

/** Whether a process may listen beyond loopback. */
export function mayListenAnywhere(own: OwnAddresses): boolean {
  return own.insecure === true || !acceptsPlaintext(own);
}

/** Whether other machines can speak to a process in plain text. */
export function isExposed(own: OwnAddresses): boolean {
  const isNonLoopback = (listen?: string) =>
    listen !== undefined && !isLoopback(parseAddress(listen, { listen: true }).host);
  return acceptsPlaintext(own) && (isNonLoopback(own.listen) || isNonLoopback(own.httpListen));
}

function checkAdvertised(option: string, address: string): void {
  if (!isWildcard(parseAddress(address).host)) return;
  const text = `${option} ${address}: cannot connect to a wildcard; specify an address that others can reach`;
  throw new RingkeepError('INVALID_ARGUMENT', text);
}

/**
 * Checks the form and the sense of all of them. `told`: others are told the listen address if there is no `advertise`.
 * @throws RingkeepError INVALID_ARGUMENT, INSECURE_LISTEN
 */
export function checkOwnAddresses(own: OwnAddresses, advertisesListen: boolean): void {
  for (const listen of [own.listen, own.httpListen])
    if (listen !== undefined) checkListen(listen, mayListenAnywhere(own));
  if (own.advertise !== undefined) checkAdvertised('--advertise', own.advertise);
  if (own.advertiseClient !== undefined) checkAdvertised('--advertise-client', own.advertiseClient);
  if (
    advertisesListen &&
    own.advertise === undefined &&
    isWildcard(parseAddress(own.listen, { listen: true }).host)
  ) {
    const text = `--listen ${own.listen} is a wildcard that others cannot reach; set --advertise HOST:PORT`;
    throw new RingkeepError('INVALID_ARGUMENT', `${text}, by which nodes and routers reach this process`);
  }
}

/**
 * Returns the advertised addresses that only this machine can reach although the process listens for others too: right where ports
 * are published on loopback, a mistake elsewhere.
 */
export function advertisedLoopback({ listen, advertise, advertiseClient }: OwnAddresses): string[] {
  if (isLoopback(parseAddress(listen, { listen: true }).host)) return [];
  return [advertise, advertiseClient].filter(
    (address): address is string => address !== undefined && isLoopback(parseAddress(address).host),
  );
}
