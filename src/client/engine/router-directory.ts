/**
 * The routers that a client knows, given or told: which it likes best, and which address to dial when. Pure; it opens nothing.
 * It likes those of its own zone best, and among equals goes by rendezvous hashing of its id (Thaler and Ravishankar, 1998): clients spread
 * evenly, and a router that comes or goes moves only its own. Dials overlap as in RFC 8305, so a silent address delays the next by a moment only.
 * INVARIANT: the given addresses always stay, and one that was given or has worked never waits for one that was only told.
 */
import { xxh64 } from '../../common/hash.ts';
import type { RouterRecord } from '../../common/topology.ts';
import { Rotation } from './rotation.ts';

/** Times in ms. */
export const DIAL_TIMES = {
  /** A dial has this long to itself. */
  headStartMs: 250,
  /** First and longest pause before a client that is served dials a better router again, after a setback there. */
  pauseMs: 1_000,
  pauseMsMax: 30_000,
  /** The longest while its own router is not listed. */
  urgentPauseMsMax: 2_000,
};

/** A stream that is being opened. */
export interface Dial {
  readonly address: string;
  readonly since: number;
}

/** Where a client is served. */
export interface CurrentRouter {
  readonly address: string;
  readonly router: string;
}

/** What is known of one address. */
class AddressEntry {
  readonly address: string;
  readonly isSeed: boolean;
  /** Has the pauses of a client that nobody serves. */
  readonly retries: Rotation;
  /** It was given, or has welcomed this client. */
  isTrusted: boolean;
  /** Of the router that is told to be there; 0 is the best. */
  rank = Number.POSITIVE_INFINITY;
  /** Streams in a row that failed, or ended soon. */
  failures = 0;
  failedAt = 0;
  /** In [0.5, 1): not all clients at once. */
  jitter = 1;

  constructor(address: string, isSeed: boolean) {
    this.address = address;
    this.isSeed = isSeed;
    this.isTrusted = isSeed;
    this.retries = new Rotation([address]);
  }

  isBackoffOver(now: number, pauseMsMax: number): boolean {
    if (this.failures === 0) return true;
    const pauseMs = Math.min(pauseMsMax, DIAL_TIMES.pauseMs * 2 ** Math.min(30, this.failures - 1));
    return now >= this.failedAt + pauseMs * this.jitter;
  }

  /** Whether a client that nobody serves tries it before the other one. */
  precedes(other: AddressEntry): boolean {
    if (this.isTrusted !== other.isTrusted) return this.isTrusted;
    return this.failures === other.failures ? this.rank < other.rank : this.failures < other.failures;
  }
}

/** Returns the routers as a client likes them, the best first. */
export function sortByPreference<Router extends Pick<RouterRecord, 'id' | 'zone'>>(
  routers: readonly Router[],
  clientId: Uint8Array,
  zone: string,
): Router[] {
  const scored = routers.map((router) => {
    const isNear = zone !== '' && router.zone === zone;
    const score = xxh64(Buffer.concat([clientId, Buffer.from(router.id)]));
    return { router, score: isNear ? score + 2n ** 64n : score };
  });
  return scored.sort((a, b) => Number(b.score - a.score)).map(({ router }) => router);
}

/** See the head of this file. */
export class RouterDirectory {
  readonly #clientId: Uint8Array;
  readonly #zone: string;
  readonly #entries = new Map<string, AddressEntry>();
  /** Ids of the routers that were told last, the best first. */
  #ranked: readonly string[] = [];

  /** Of `endpoints`, the one numbered `start` is tried first. `zone` is empty for none. */
  constructor(endpoints: readonly string[], start: number, clientId: Uint8Array, zone: string) {
    this.#clientId = clientId;
    this.#zone = zone;
    for (const address of [...endpoints.slice(start), ...endpoints.slice(0, start)])
      this.#entries.set(address, new AddressEntry(address, true));
  }

  /** Takes all routers, as the one at `teller` tells them; that address stays even if it is not among them. */
  update(routers: readonly RouterRecord[], sourceAddress: string): void {
    const ranked = sortByPreference(routers, this.#clientId, this.#zone);
    this.#ranked = ranked.map(({ id }) => id);
    for (const { clientAddress: address } of ranked)
      if (address !== '' && !this.#entries.has(address))
        this.#entries.set(address, new AddressEntry(address, false));
    for (const [address, entry] of this.#entries) {
      const rank = ranked.findIndex(({ clientAddress }) => clientAddress === address);
      // A router that is listed anew has been started anew, or is reached again.
      if (rank >= 0 && entry.rank === Number.POSITIVE_INFINITY) entry.failures = 0;
      entry.rank = rank < 0 ? Number.POSITIVE_INFINITY : rank;
      if (rank < 0 && !entry.isSeed && address !== sourceAddress) this.#entries.delete(address);
    }
  }

  /** Returns the place of a router among those that were told: 0 for the best, infinity if it is not listed. */
  rankOf(router: string): number {
    const rank = this.#ranked.indexOf(router);
    return rank < 0 ? Number.POSITIVE_INFINITY : rank;
  }

  /** Whether routers were told, and this one is not among them. */
  isUnlisted(router: string): boolean {
    return this.#ranked.length > 0 && !this.#ranked.includes(router);
  }

  isSeed(address: string): boolean {
    return this.#entries.get(address)?.isSeed === true;
  }

  /** Whether an address was given, or has worked. */
  isTrusted(address: string): boolean {
    return this.#entries.get(address)?.isTrusted === true;
  }

  /** Returns the address that a client which nobody serves dials now, beside `dials`; null: none. */
  nextAddress(now: number, dials: readonly Dial[]): string | null {
    let best: AddressEntry | null = null;
    for (const entry of this.#entries.values()) {
      if (entry.retries.candidate(now) === null || isDialing(dials, entry)) continue;
      if (best === null || entry.precedes(best)) best = entry;
    }
    if (best === null) return null;
    const ahead = best.isTrusted ? dials.filter(({ address }) => this.isTrusted(address)) : dials;
    return hasHeadStart(ahead, now) ? null : best.address;
  }

  /** Returns the address of a better router than the one that serves, to be dialed now beside `dials`; null: none. */
  betterAddress(now: number, dials: readonly Dial[], current: CurrentRouter): string | null {
    if (hasHeadStart(dials, now)) return null;
    const pauseMsMax = this.isUnlisted(current.router) ? DIAL_TIMES.urgentPauseMsMax : DIAL_TIMES.pauseMsMax;
    let best = { address: null as string | null, rank: this.rankOf(current.router) };
    for (const entry of this.#entries.values()) {
      if (entry.rank >= best.rank || entry.address === current.address) continue;
      if (entry.isBackoffOver(now, pauseMsMax) && !isDialing(dials, entry)) best = entry;
    }
    return best.address;
  }

  /** Notes that a router of this cluster has answered at an address. */
  recordWelcome(address: string): void {
    const entry = this.#entries.get(address);
    if (entry !== undefined) entry.isTrusted = true;
    // Pauses are for a client that finds nobody.
    for (const { retries } of this.#entries.values()) retries.succeeded();
  }

  /** Notes that a stream has failed or ended. One that was welcomed counts too: else a router that dies of every stream is hammered. */
  recordFailure(dial: Dial, now: number, random: number): void {
    this.#entries.get(dial.address)?.retries.failed(now, random);
    this.recordDisconnect(dial, now, random);
  }

  /** Notes that a router has sent the client away: it is not moved to for a while, but may be dialed for want of another. */
  recordDisconnect({ address, since }: Dial, now: number, random: number): void {
    const entry = this.#entries.get(address);
    if (entry === undefined) return;
    entry.failures = now - since > DIAL_TIMES.pauseMsMax ? 1 : entry.failures + 1;
    entry.failedAt = now;
    entry.jitter = (1 + random) / 2;
  }
}

function isDialing(dials: readonly Dial[], entry: AddressEntry): boolean {
  return dials.some(({ address }) => address === entry.address);
}

function hasHeadStart(dials: readonly Dial[], now: number): boolean {
  return dials.some(({ since }) => now - since < DIAL_TIMES.headStartMs);
}
