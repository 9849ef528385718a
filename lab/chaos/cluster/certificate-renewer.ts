/**
 * Renews all certificates of a secure cluster again and again, whatever fault is on, and sees by a handshake with every process that it
 * shows the new one. A process that has ended meanwhile proves nothing, since it reads its files at the start; one that is stopped is waited for.
 * INVARIANT: the next renewal begins only when every process that has lived through the last one has taken it up, or has missed it.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { CertificateAuthority } from './certificate-authority.ts';
import type { Member, RenewalStats } from './target.ts';

/** How renewals are timed. */
export interface RenewalTiming {
  /** Between two of them, ms: over a second, in which the ends of certificates are told. */
  readonly pauseMs: number;
  readonly pollMs: number;
  /** A process has missed one when it has shown an older certificate so often; at the end of the run, also when it has shown none. */
  readonly pollsMax: number;
}

const DEFAULT_TIMING: RenewalTiming = { pauseMs: 3_000, pollMs: 500, pollsMax: 30 };

/** See the head of this file. */
export class CertificateRenewer {
  readonly #ca: Pick<CertificateAuthority, 'renew' | 'shownAt'>;
  readonly #members: () => readonly Member[];
  readonly #timing: RenewalTiming;
  readonly #abort = new AbortController();
  readonly #stats = { renewals: 0, takenUp: 0, missed: [] as string[] };
  readonly #task: Promise<void>;

  /** Begins at once. `members`: the processes that are ready at present. */
  constructor(
    ca: Pick<CertificateAuthority, 'renew' | 'shownAt'>,
    members: () => readonly Member[],
    timing = DEFAULT_TIMING,
  ) {
    this.#ca = ca;
    this.#members = members;
    this.#timing = timing;
    this.#task = this.#repeat();
    // It is thrown by `stop`.
    this.#task.catch(() => {});
  }

  /** Lets the present renewal come to its end, and resolves with what all have shown. Idempotent. */
  async stop(): Promise<RenewalStats> {
    this.#abort.abort();
    await this.#task;
    return this.#stats;
  }

  async #repeat(): Promise<void> {
    const { signal } = this.#abort;
    while (!signal.aborted) {
      const processes = this.#members().map((member) => ({ member, pid: member.pid }));
      const expiresAt = await this.#ca.renew();
      this.#stats.renewals += 1;
      await Promise.all(processes.map(({ member, pid }) => this.#waitForReload(member, pid, expiresAt)));
      await delay(this.#timing.pauseMs, undefined, { signal }).catch(() => {});
    }
  }

  async #waitForReload(member: Member, pid: number, expiresAt: number): Promise<void> {
    const { pollMs, pollsMax } = this.#timing;
    let servedExpiry: number | null = null;
    for (let polls = 0; polls < pollsMax; ) {
      await delay(pollMs);
      servedExpiry = await this.#ca.shownAt(member.address);
      if (pid === 0 || member.pid !== pid) return;
      if (servedExpiry !== null && servedExpiry >= expiresAt) {
        this.#stats.takenUp += 1;
        return;
      }
      if (servedExpiry !== null || this.#abort.signal.aborted) polls += 1;
    }
    const served = servedExpiry === null ? 'no certificate' : 'an older certificate';
    this.#stats.missed.push(`${member.name} serves ${served} after renewal ${this.#stats.renewals}`);
  }
}
