/**
 * Chooses how long the lease of a load lasts. A loader that blocks the event loop cannot renew its lease, and stores
 * nothing without one. The next load of its key therefore gets a lease that needs no renewal for that long.
 */

import { LEASE_TTL_MS, LEASE_TTL_MS_MAX } from '../../common/limits.ts';

/** The number of keys that are remembered. One pause of the process makes all its loaders lose their leases. */
const KEYS_MAX = 1_024;

/** The time to live of the leases of one key. */
export interface LeaseTerm {
  /** Returns the time to live of a new lease, in ms. */
  take(): number;
  /** Records that a load which took this long has lost its lease. */
  recordLoss(loadMs: number): void;
}

/** The keys of one client whose last load has lost its lease. */
export class LeaseTerms {
  readonly #ttlMsByName = new Map<string, number>();

  /** Returns the term of the key with this `name`, which includes its keyspace. */
  of(name: string): LeaseTerm {
    const terms = this.#ttlMsByName;
    return {
      take: () => {
        const ttlMs = terms.get(name) ?? LEASE_TTL_MS;
        terms.delete(name);
        return ttlMs;
      },
      recordLoss: (loadMs) => {
        if (terms.size === KEYS_MAX) terms.delete(terms.keys().next().value!);
        terms.set(name, Math.min(LEASE_TTL_MS_MAX, Math.max(LEASE_TTL_MS, Math.ceil(2 * loadMs))));
      },
    };
  }
}
