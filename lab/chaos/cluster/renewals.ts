/**
 * Renews all certificates of a secure cluster again and again, whatever fault is on, and sees by a handshake with every process that it
 * shows the new one. A process that has ended meanwhile proves nothing, since it reads its files at the start; one that is stopped is waited for.
 * INVARIANT: the next renewal begins only when every process that has lived through the last one has taken it up, or has missed it.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Authority } from './authority.ts';
import type { Member, RenewalFacts } from './target.ts';

/** How renewals are timed. */
export interface RenewalPace {
  /** Between two of them, ms: over a second, in which the ends of certificates are told. */
  readonly pauseMs: number;
  readonly lookMs: number;
  /** A process has missed one when it has shown an older certificate so often; at the end of the run, also when it has shown none. */
  readonly looksMax: number;
}

const PACE: RenewalPace = { pauseMs: 3_000, lookMs: 500, looksMax: 30 };

/** See the head of this file. */
export class Renewals {
  readonly #authority: Pick<Authority, 'renew' | 'shownAt'>;
  readonly #members: () => readonly Member[];
  readonly #pace: RenewalPace;
  readonly #ending = new AbortController();
  readonly #facts = { renewals: 0, takenUp: 0, missed: [] as string[] };
  readonly #lane: Promise<void>;

  /** Begins at once. `members`: the processes that are ready at present. */
  constructor(
    authority: Pick<Authority, 'renew' | 'shownAt'>,
    members: () => readonly Member[],
    pace = PACE,
  ) {
    this.#authority = authority;
    this.#members = members;
    this.#pace = pace;
    this.#lane = this.#repeat();
    // It is thrown by `stop`.
    this.#lane.catch(() => {});
  }

  /** Lets the present renewal come to its end, and resolves with what all have shown. Idempotent. */
  async stop(): Promise<RenewalFacts> {
    this.#ending.abort();
    await this.#lane;
    return this.#facts;
  }

  async #repeat(): Promise<void> {
    const { signal } = this.#ending;
    while (!signal.aborted) {
      const lives = this.#members().map((member) => ({ member, pid: member.pid }));
      const expiresAt = await this.#authority.renew();
      this.#facts.renewals += 1;
      await Promise.all(lives.map(({ member, pid }) => this.#follow(member, pid, expiresAt)));
      await delay(this.#pace.pauseMs, undefined, { signal }).catch(() => {});
    }
  }

  async #follow(member: Member, pid: number, expiresAt: number): Promise<void> {
    const { lookMs, looksMax } = this.#pace;
    let shown: number | null = null;
    for (let looks = 0; looks < looksMax; ) {
      await delay(lookMs);
      shown = await this.#authority.shownAt(member.address);
      if (pid === 0 || member.pid !== pid) return;
      if (shown !== null && shown >= expiresAt) {
        this.#facts.takenUp += 1;
        return;
      }
      if (shown !== null || this.#ending.signal.aborted) looks += 1;
    }
    const what = shown === null ? 'no certificate' : 'an older certificate';
    this.#facts.missed.push(`${member.name} shows ${what} after renewal ${this.#facts.renewals}`);
  }
}
