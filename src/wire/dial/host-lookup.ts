/**
 * Resolves host names for all outgoing connections of a process. Node.js runs only a few lookups at a time,
 * and cannot cancel one. Looking up the name of a dead container or machine can take many seconds, so
 * repeated attempts to reach it would otherwise block the lookups of the hosts that are still alive.
 * INVARIANT: at most one lookup per name is in progress.
 * INVARIANT: a caller waits at most LOOKUP_WAIT_MS for a name that has been resolved before.
 */
import dns, { type LookupAddress } from 'node:dns';
import type { LookupFunction } from 'node:net';

/** If a lookup takes longer than this, the caller gets the name's previous addresses. */
export const LOOKUP_WAIT_MS = 200;
/** The maximum number of names whose previous addresses are kept. */
const NAMES_MAX = 4_096;

type Addresses = readonly LookupAddress[];

/** Shares concurrent lookups of a name, and falls back to its previous addresses while DNS does not answer. */
export class HostLookup {
  readonly #query: (host: string) => Promise<Addresses>;
  readonly #pending = new Map<string, Promise<Addresses>>();
  /** The result of each name's last successful lookup, least recently resolved first. */
  readonly #previous = new Map<string, Addresses>();

  constructor(query: (host: string) => Promise<Addresses>) {
    this.#query = query;
  }

  /** Resolves with at least one address of `host`. Rejects with the error of `dns.lookup`. */
  resolve(host: string): Promise<Addresses> {
    const lookup = this.#pending.get(host) ?? this.#start(host);
    const previous = this.#previous.get(host);
    if (previous === undefined) return lookup;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(resolve, LOOKUP_WAIT_MS, previous);
      lookup.then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }

  #start(host: string): Promise<Addresses> {
    const lookup = this.#refresh(host).finally(() => this.#pending.delete(host));
    this.#pending.set(host, lookup);
    return lookup;
  }

  async #refresh(host: string): Promise<Addresses> {
    try {
      const addresses = await this.#query(host);
      this.#previous.delete(host);
      this.#previous.set(host, addresses);
      if (this.#previous.size > NAMES_MAX) this.#previous.delete(this.#previous.keys().next().value!);
      return addresses;
    } catch (error) {
      // EAI_AGAIN means that no name server answered. Any other error means that the name is gone.
      const previous = this.#previous.get(host);
      if (previous !== undefined && (error as NodeJS.ErrnoException).code === 'EAI_AGAIN') return previous;
      this.#previous.delete(host);
      throw error;
    }
  }
}

/** The lookups of this process. */
export const hostLookup = new HostLookup(
  (host) =>
    new Promise((resolve, reject) =>
      dns.lookup(host, { all: true }, (error, addresses) => (error ? reject(error) : resolve(addresses))),
    ),
);

/** The `lookup` option for `net.connect` and `tls.connect`. */
export const socketLookup: LookupFunction = (host, { all }, done) => {
  hostLookup.resolve(host).then(
    (addresses) =>
      all ? done(null, [...addresses]) : done(null, addresses[0]!.address, addresses[0]!.family),
    (error: NodeJS.ErrnoException) => done(error, []),
  );
};
