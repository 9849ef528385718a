/**
 * Tracks the claims whose handlers run in this process, and decides which expired claims it may take over.
 * A message that crashes its process takes the others of that process with it. Their claims then expire together, and
 * they would all be tried together until all were dead letters.
 * INVARIANT: the last attempt of a message whose claim has expired runs beside no other message whose claim has.
 */

import { keysOf, type Located } from '../messages/index.ts';

interface AttemptLimit {
  readonly attemptsMax: number;
  readonly claimMs: number;
}

/** Returns whether a row is a claim, and not a due row. */
export function isClaim({ shard, key }: Located): boolean {
  return key.startsWith(keysOf(shard).claims);
}

/** The claims of one receiver's workers. */
export class HeldClaims {
  readonly #keys = new Set<string>();
  /** The keys of the claims that have replaced an expired one. */
  readonly #takenOver = new Set<string>();
  /** The key of the claim that must run alone, or null. */
  #alone: string | null = null;
  readonly #attemptsOf: (claim: Located, claimMs: number) => number;

  /** `attemptsOf` returns the attempts that the message of an expired claim has used. */
  constructor(attemptsOf: (claim: Located, claimMs: number) => number) {
    this.#attemptsOf = attemptsOf;
  }

  #mustRunAlone(from: Located, { attemptsMax, claimMs }: AttemptLimit): boolean {
    return isClaim(from) && this.#attemptsOf(from, claimMs) === attemptsMax - 1;
  }

  /** Records the claim `key`, which replaces the row `from`. */
  add(key: string, from: Located, limit: AttemptLimit): void {
    this.#keys.add(key);
    if (isClaim(from)) this.#takenOver.add(key);
    if (this.#mustRunAlone(from, limit)) this.#alone = key;
  }

  /** Forgets a claim. Returns true if it may have kept this process from taking over others. */
  delete(key: string): boolean {
    this.#keys.delete(key);
    if (this.#alone === key) this.#alone = null;
    return this.#takenOver.delete(key);
  }

  /** Returns whether this process may take over a claim once it has expired. */
  allows(claim: Located, limit: AttemptLimit): boolean {
    if (this.#keys.has(claim.key) || this.#alone !== null) return false;
    return this.#takenOver.size === 0 || !this.#mustRunAlone(claim, limit);
  }

  /** Returns those of the allowed `rows` that may also be claimed together. */
  separate<R extends Located>(rows: R[], limit: AttemptLimit): R[] {
    const alone = rows.find((row) => this.#mustRunAlone(row, limit));
    return alone === undefined ? rows : [alone];
  }
}
