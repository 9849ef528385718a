/**
 * What a process shows and trusts when it dials, and where it may listen without TLS.
 * INVARIANT: no server takes plain text beyond loopback without `insecure`.
 */
import type { SecureContext } from 'node:tls';
import { RingkeepError } from '../../common/errors.ts';
import { type Address, formatAddress, isLoopback, parseAddress } from './address.ts';

/** Connections that have them speak TLS. The functions are asked anew for each. */
export interface Credentials {
  context(): SecureContext;
  /** `Bearer …` or `Basic …`, as in HTTP. Rejects with RingkeepError. */
  readonly authorization?: (() => Promise<string>) | undefined;
  /** The host that certificates must name; default: the one that is dialed. */
  readonly servername?: string | undefined;
  /** Of a node or a router. */
  readonly isMember?: boolean;
  /** While a cluster is switched: who speaks no TLS is spoken to in plain text. Never with an `authorization`. */
  readonly allowPlainFallback?: boolean;
}

/**
 * Refuses plain text at an address that other machines can reach, unless the operator said `--insecure`.
 * @throws RingkeepError INSECURE_LISTEN
 */
export function assertListenAllowed(address: Address, insecure: boolean): void {
  if (insecure || isLoopback(address.host)) return;
  throw new RingkeepError(
    'INSECURE_LISTEN',
    `${formatAddress(address)} can be reached from other machines and the connection is not encrypted; ` +
      'enable TLS with --certs, listen on 127.0.0.1, or use --insecure if the network is trusted',
  );
}

/**
 * Checks a listen address before anything is made for it, so that a refused one leaves no trace. Returns it parsed.
 * @throws RingkeepError INVALID_ARGUMENT, INSECURE_LISTEN
 */
export function checkListen(listen: string, insecure: boolean): Address {
  const address = parseAddress(listen, { listen: true });
  assertListenAllowed(address, insecure);
  return address;
}
