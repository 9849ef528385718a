/**
 * Holds a consumer's copy of the front of one shard: all its claims, and its first due rows. The copy only chooses
 * what to claim. If it is out of date, the claim's requirement fails, so no guarantee depends on it.
 * INVARIANT: `#dues` is sorted by key, has no key at or after `end`, and has at most `DUE_ROWS_MAX` rows.
 */

import { type Head, keysOf, type Located, type MessageRow, type ShardKeys } from '../messages/index.ts';

/** The number of due rows that are read at a time. The next are read when the window has fewer. */
export const PAGE_ROWS = 256;
/** At this size, the window drops the later half of its due rows. */
const DUE_ROWS_MAX = 4 * PAGE_ROWS;

/** A due row or a claim, which a consumer may claim once its time has come. */
export interface Candidate extends Located {
  readonly version: number;
  /** True once this process has tried to claim it. The row stays until the watch reports its end. */
  isTaken: boolean;
}

const acceptsAll = (_row: MessageRow): boolean => true;

/** The window of one shard. */
export class ShardWindow {
  /** The key from which the due rows are unknown. Null if the window has all of them. */
  end: string | null;
  /** True if the shard has a pause row, so that no row is available. */
  isPaused = false;
  readonly #shard: number;
  readonly #keys: ShardKeys;
  readonly #dues: Candidate[] = [];
  readonly #claims = new Map<string, Candidate>();
  /** No claim that can be taken over expires before this time. */
  #firstExpiry = Number.POSITIVE_INFINITY;

  /** Creates a window that knows no due row from `end` on. */
  constructor(shard: number, end: string) {
    this.#shard = shard;
    this.#keys = keysOf(shard);
    this.end = end;
  }

  get needsPage(): boolean {
    return this.end !== null && this.#dues.length < PAGE_ROWS;
  }

  /** Returns the head that the rows of this window allow. Its times are at most `latest`. */
  head(latest: number): Head {
    const timeOf = (time: number, key: string | null): number =>
      key === null ? time : Math.min(time, this.#keys.timeOf(key));
    return [timeOf(latest, this.#dues[0]?.key ?? this.end), [...this.#claims.keys()].reduce(timeOf, latest)];
  }

  /** Adds a row, unless the window has the same or a later version of it. */
  put(key: string, version: number, row: MessageRow): void {
    const candidate = { shard: this.#shard, key, row, version, isTaken: false };
    if (key.startsWith(this.#keys.claims)) {
      if (version <= (this.#claims.get(key)?.version ?? 0)) return;
      this.#claims.set(key, candidate);
      this.#firstExpiry = Math.min(this.#firstExpiry, row.time);
      return;
    }
    if (this.end !== null && key >= this.end) return;
    const at = this.#indexOf(key);
    const known = this.#dues[at];
    if (known?.key !== key) this.#dues.splice(at, 0, candidate);
    else if (version > known.version) this.#dues[at] = candidate;
    if (this.#dues.length >= DUE_ROWS_MAX) this.end = this.#dues.splice(DUE_ROWS_MAX / 2)[0]!.key;
  }

  delete(key: string): void {
    if (this.#claims.delete(key)) return;
    const at = this.#indexOf(key);
    if (this.#dues[at]?.key === key) this.#dues.splice(at, 1);
  }

  /** Returns the position of the first due row whose key is not less than `key`. */
  #indexOf(key: string): number {
    let low = 0;
    for (let high = this.#dues.length; low < high;) {
      const middle = (low + high) >> 1;
      if (this.#dues[middle]!.key < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * Returns up to `count` rows that can be claimed at the time `now`, beginning with the expired claims for which `allows`
   * holds. It leaves out the rows for which `accepts` does not hold.
   */
  available(
    count: number,
    now: number,
    allows: (claim: Candidate) => boolean,
    accepts = acceptsAll,
  ): Candidate[] {
    if (this.isPaused) return [];
    const found =
      now < this.#firstExpiry
        ? []
        : this.#expiredClaims(now, allows)
            .filter(({ row }) => accepts(row))
            .slice(0, count);
    for (const candidate of this.#dues) {
      if (found.length === count) break;
      if (!candidate.isTaken && candidate.row.time <= now && accepts(candidate.row)) found.push(candidate);
    }
    return found;
  }

  #expiredClaims(now: number, allows: (claim: Candidate) => boolean): Candidate[] {
    const open = [...this.#claims.values()].filter((claim) => !claim.isTaken && allows(claim));
    this.#firstExpiry = open.reduce((first, { row }) => Math.min(first, row.time), Number.POSITIVE_INFINITY);
    return open.filter(({ row }) => row.time <= now);
  }

  /** Makes the next call of `available` look at all claims, because it may accept more of them. */
  recheckClaims(): void {
    if (this.#claims.size > 0) this.#firstExpiry = 0;
  }

  /** Makes a row available again: after a claim that has failed, or when this process has given up its own. */
  release(key: string): void {
    const claim = this.#claims.get(key);
    const candidate = claim ?? this.#dues[this.#indexOf(key)];
    if (candidate?.key !== key) return;
    candidate.isTaken = false;
    if (claim !== undefined) this.#firstExpiry = Math.min(this.#firstExpiry, claim.row.time);
  }

  /** Returns a time before which `available` returns no row. */
  nextTime(): number {
    if (this.isPaused) return Number.POSITIVE_INFINITY;
    return this.#dues.reduce(
      (first, { isTaken, row }) => (isTaken ? first : Math.min(first, row.time)),
      this.#firstExpiry,
    );
  }
}
