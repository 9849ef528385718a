/**
 * Keeps one client for each credential that callers present, within a limit.
 * INVARIANT: a credential enters the pool only after the cluster has accepted it, so wrong credentials evict nobody.
 * INVARIANT: a client is closed only while no request is using it.
 * INVARIANT: the pool grants no rights. The cluster checks every call, so a revocation applies at once.
 */

import { RingkeepError } from '../../common/errors.ts';
import { GATEWAY_CLIENT_IDLE_MS } from '../../common/limits.ts';
import { Caller, type ClusterAccess } from './caller.ts';
import { type Credential, parseCredential } from './credential.ts';
import { LoginThrottle } from './login-throttle.ts';

/** A request's use of a pooled client. */
export interface ClientLease {
  readonly caller: Caller;
  /** Ends the use. Call it exactly once. */
  release(): void;
}

interface Entry extends Pick<Credential, 'id' | 'passwordUser'> {
  readonly caller: Caller;
  /** The number of requests that are using the client. */
  leases: number;
  /** When the last request ended, in ms on the monotonic clock. */
  releasedAt: number;
}

const SWEEP_MS = 30_000;
const FULL_RETRY_AFTER_MS = 1_000;

/** The clients of one gateway. */
export class ClientPool {
  /** The caller that serves all requests in an open cluster. Null in a secure one. */
  readonly everybody: Caller | null;
  readonly #access: ClusterAccess;
  readonly #clientsMax: number;
  readonly #throttle = new LoginThrottle();
  /** The pooled clients, by the hash of their credential. */
  readonly #entries = new Map<string, Entry>();
  /** The verifications in progress, by address and hash. Concurrent requests of a caller share one. */
  readonly #verifying = new Map<string, Promise<Caller>>();
  readonly #sweep = setInterval(() => this.#closeIdle(), SWEEP_MS).unref();

  constructor(access: ClusterAccess, clientsMax: number) {
    this.#access = access;
    this.#clientsMax = clientsMax;
    this.everybody = access.context === null ? new Caller(access, '', '') : null;
  }

  /**
   * Leases the client of a credential in a secure cluster, after having the cluster verify a new one. `address`
   * is the HTTP client's. Rejects with RingkeepError: UNAUTHENTICATED, RATE_LIMITED, OVERLOADED or UNAVAILABLE.
   */
  async acquire(authorization: string | undefined, address: string): Promise<ClientLease> {
    const credential = parseCredential(authorization);
    const { id, passwordUser } = credential;
    const verifying = this.#verifying.get(`${address} ${id}`);
    if (verifying === undefined && passwordUser !== null) this.#throttle.check(address, passwordUser);
    const entry =
      this.#entries.get(id) ??
      this.#admit(credential, await (verifying ?? this.#verify(credential, address)));
    entry.leases += 1;
    return { caller: entry.caller, release: () => this.#release(entry) };
  }

  /** The number of pooled credentials. */
  get size(): number {
    return this.#entries.size;
  }

  /** Removes a caller whose credential is no longer valid. Its next request is verified and throttled again. */
  evict(caller: Caller): void {
    for (const entry of this.#entries.values()) if (entry.caller === caller) this.#remove(entry);
  }

  /** Closes all clients. Their pending calls fail with CLOSED. */
  close(): void {
    clearInterval(this.#sweep);
    this.everybody?.db.destroy();
    for (const { caller } of this.#entries.values()) caller.db.destroy();
    this.#entries.clear();
  }

  #verify({ id, authorization, passwordUser: user }: Credential, address: string): Promise<Caller> {
    const verify = async (): Promise<Caller> => {
      const caller = new Caller(this.#access, authorization, address);
      await caller.identify();
      return caller;
    };
    const name = `${address} ${id}`;
    const isUserPooled = [...this.#entries.values()].some(({ passwordUser }) => passwordUser === user);
    const verified = this.#throttle
      .run(address, user === null ? null : { user, isUserPooled }, verify)
      .finally(() => this.#verifying.delete(name));
    this.#verifying.set(name, verified);
    return verified;
  }

  /** Returns the entry of a verified credential. A user may have half of all entries. */
  #admit({ id, passwordUser }: Credential, caller: Caller): Entry {
    const existing = this.#entries.get(id);
    if (existing !== undefined) return existing;
    const all = [...this.#entries.values()];
    const own = all.filter((entry) => entry.caller.user === caller.user);
    if (own.length >= this.#clientsMax / 2)
      this.#removeIdlest(own, `${own.length} other credentials of yours`);
    else if (all.length >= this.#clientsMax) this.#removeIdlest(all, `${all.length} other credentials`);
    const entry = { id, passwordUser, caller, leases: 0, releasedAt: 0 };
    this.#entries.set(id, entry);
    return entry;
  }

  /** Closes the client among `entries` that has been idle longest. @throws RingkeepError OVERLOADED if none is idle */
  #removeIdlest(entries: readonly Entry[], description: string): void {
    const idle = entries.filter(({ leases }) => leases === 0);
    if (idle.length > 0) return this.#remove(idle.reduce((a, b) => (a.releasedAt <= b.releasedAt ? a : b)));
    const text = `the gateway is serving ${description}; --clients-max sets this limit`;
    throw new RingkeepError('OVERLOADED', text, 'not_applied', { retryAfterMs: FULL_RETRY_AFTER_MS });
  }

  #release(entry: Entry): void {
    entry.leases -= 1;
    entry.releasedAt = performance.now();
    if (this.#entries.get(entry.id) !== entry) this.#closeIfUnused(entry);
  }

  #remove(entry: Entry): void {
    this.#entries.delete(entry.id);
    this.#closeIfUnused(entry);
  }

  #closeIfUnused({ leases, caller }: Entry): void {
    // A call can outlast its request if the HTTP client has disconnected, so let it finish.
    if (leases === 0) void caller.db.close();
  }

  #closeIdle(): void {
    const before = performance.now() - GATEWAY_CLIENT_IDLE_MS;
    for (const entry of this.#entries.values())
      if (entry.leases === 0 && entry.releasedAt < before) this.#remove(entry);
  }
}
