/** Makes gRPC channels resolve host names through host-lookup.ts, instead of the resolver of grpc-js. */
import { isIP } from 'node:net';
import { experimental, Metadata, status as Status } from '@grpc/grpc-js';
import { formatAddress, parseAddress } from './address.ts';
import { hostLookup } from './host-lookup.ts';
import { RECONNECT_MS_MAX } from './intervals.ts';

const SCHEME = 'ringkeep-dns';

/**
 * Resolves the HOST:PORT of one channel. While its addresses refuse connections, grpc-js answers each result with a
 * request for another resolution, and leaves the pause to the resolver.
 * INVARIANT: a lookup begins at least RECONNECT_MS_MAX after the result of the one before.
 */
class HostResolver implements experimental.Resolver {
  readonly #address: string;
  readonly #listener: experimental.ResolverListener;
  /** Identifies the lookup whose result the channel waits for. Null if there is none. */
  #pending: symbol | null = null;
  /** The pause that follows a result. Null if a lookup may begin at once. */
  #pause: NodeJS.Timeout | null = null;
  /** True if the channel has asked for a resolution during the pause. */
  #isRequested = false;

  static getDefaultAuthority(target: experimental.GrpcUri): string {
    return target.path;
  }

  constructor(target: experimental.GrpcUri, listener: experimental.ResolverListener) {
    this.#address = target.path;
    this.#listener = listener;
  }

  updateResolution(): void {
    if (this.#pause !== null) this.#isRequested = true;
    else if (this.#pending === null) this.#lookUp();
  }

  #endPause(): void {
    this.#pause = null;
    if (this.#isRequested) this.#lookUp();
  }

  #lookUp(): void {
    const lookup = Symbol();
    this.#pending = lookup;
    const report = (result: Parameters<experimental.ResolverListener>[0]): void => {
      if (this.#pending !== lookup) return;
      this.#pending = null;
      this.#isRequested = false;
      this.#pause = setTimeout(() => this.#endPause(), RECONNECT_MS_MAX).unref();
      this.#listener(result, {}, null, '');
    };
    const { host, port } = parseAddress(this.#address);
    hostLookup.resolve(host).then(
      (found) =>
        report({ ok: true, value: found.map(({ address }) => ({ addresses: [{ host: address, port }] })) }),
      ({ code }: NodeJS.ErrnoException) => {
        const details = `the lookup of ${host} failed with ${code}`;
        report({ ok: false, error: { code: Status.UNAVAILABLE, details, metadata: new Metadata() } });
      },
    );
  }

  destroy(): void {
    clearTimeout(this.#pause ?? undefined);
    this.#pause = null;
    this.#pending = null;
  }
}

/**
 * Returns the target with which a gRPC channel reaches a HOST:PORT address.
 * @throws RingkeepError INVALID_ARGUMENT for a malformed address
 */
export function grpcTarget(address: string): string {
  const parsed = parseAddress(address);
  if (isIP(parsed.host) !== 0) return `dns:${formatAddress(parsed)}`;
  experimental.registerResolver(SCHEME, HostResolver);
  return `${SCHEME}:${formatAddress(parsed)}`;
}
