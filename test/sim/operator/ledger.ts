/**
 * Accounts for every write that was acknowledged at `quorum`. Each has a key of its own, which no program deletes, and *surveys*
 * scan all sites for these keys through the SDK. A failure names one of these rules:
 *
 * - `last copy`: no command or service removes a write from the only site that has it, unless a command has saved it to a file
 *   or has asked first.
 * - `primary`: a new primary has every write that the former one had, unless its promotion has named an earlier time or has asked
 *   first. A primary loses writes only by a fault.
 * - `following`: a standby in that state has every write that its source had before the time that `status` names.
 * - `payment`: no payment counts twice, unless a fault or a forced promotion may have divided a transaction.
 *
 * INVARIANT: a fault excuses only the writes that the next survey misses on the site that it has struck.
 */
import type { RingkeepClient } from '../../../src/client/index.ts';
import { RingkeepError } from '../../../src/common/errors.ts';
import type { Site } from '../links/sites.ts';
import { type Deployment, isWritable, roleOf } from './deployment.ts';

/** The prefixes of the keys of writes, and of the counters of payments. */
export const WRITE_PREFIX = 'write:';
export const PAYMENT_PREFIX = 'paid:';

const SCAN_TIMEOUT_MS = 1_000;
const HOST = 'auditor';
const NEVER = Number.NEGATIVE_INFINITY;

/** When a site was first known to have a write. */
interface Sighting {
  /** In virtual ms. */
  readonly at: number;
  /** No clock of the site had passed this time of day. */
  readonly wallMs: number;
}

/** What is known of one site. Times are virtual ms. */
interface Account {
  readonly keys: Map<string, Sighting>;
  db: RingkeepClient | null;
  /** When the last successful scan began. */
  scannedAt: number;
  struckAt: number;
  /** The operator has given up the writes that the site was sent before this time. */
  abandonedUntil: number;
  clockLeadMsMax: number;
  /** The command that is making it the primary: when it began, and before which time of day it has promised all writes. */
  promotion: { readonly command: string; readonly since: number; completeBefore: number } | null;
}

const listOf = (keys: readonly string[]): string => `${keys.length} writes (${keys.slice(0, 4).join(' ')})`;

/** The writes of one run, and where they are. */
export class Ledger {
  /** The keys of the acknowledged writes, except those that a restore was told to delete. */
  readonly writes = new Set<string>();
  readonly #deployment: Deployment;
  readonly #accounts = new Map<Site, Account>();
  /** The writes that a command has saved, or that the operator has given up. */
  readonly #released = new Set<string>();
  /** The last primary that a survey has reached, the writes that it or its successor must have, and its term then. */
  #primary: Site;
  #owed = new Map<string, Sighting>();
  #term = 0;
  #payments = 0;
  /** The payments up to this number may count twice. */
  #doubtfulPayments = 0;
  #surveying: Promise<unknown> = Promise.resolve();

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
    this.#primary = deployment.sites[0]!;
    for (const site of deployment.sites) {
      const times = { scannedAt: 0, struckAt: NEVER, abandonedUntil: NEVER, clockLeadMsMax: 0 };
      this.#accounts.set(site, { ...times, keys: new Map(), db: null, promotion: null });
      this.onClockSet(site);
    }
  }

  #of(site: Site): Account {
    return this.#accounts.get(site)!;
  }

  #sight(site: Site): Sighting {
    const { now, wallMs } = this.#deployment.world;
    return { at: now, wallMs: wallMs + 1 + this.#of(site).clockLeadMsMax };
  }

  /** Notes a write that was sent at a virtual time, and that a site has acknowledged now. */
  onAcknowledged(site: Site, key: string, sentAt: number): void {
    const [account, sighting] = [this.#of(site), this.#sight(site)];
    this.writes.add(key);
    account.keys.set(key, sighting);
    if (sentAt <= account.abandonedUntil) this.#released.add(key);
    else if (site === this.#primary) this.#owed.set(key, sighting);
  }

  /** Returns the number of a new payment. */
  nextPayment(): number {
    return ++this.#payments;
  }

  /** Notes that some transactions may be left in part. */
  onTorn(): void {
    this.#doubtfulPayments = this.#payments;
  }

  /** Notes the present clocks of a site. The time of a log stays ahead after a clock has been corrected. */
  onClockSet(site: Site): void {
    const account = this.#of(site);
    for (const { wallOffsetMs } of site.cluster.nodes)
      account.clockLeadMsMax = Math.max(account.clockLeadMsMax, wallOffsetMs);
  }

  /** Notes a fault that may have removed writes from a site. */
  onStruck(site: Site): void {
    const account = this.#of(site);
    account.struckAt = this.#deployment.world.now;
    account.db?.destroy();
    account.db = null;
    // A rollback can reopen a former primary, for which no command has promised anything.
    if (site !== this.#primary && isWritable(site))
      account.promotion = { command: 'a fault', since: account.struckAt, completeBefore: NEVER };
  }

  /** Forgets all present writes, because the operator orders a restore that deletes them. */
  onCleared(): void {
    this.writes.clear();
  }

  /** Notes that a command begins which may make a site the primary. */
  onPromoting(site: Site, command: string): void {
    const account = this.#of(site);
    if (account.promotion === null || roleOf(site).kind === 'standby')
      account.promotion = {
        command,
        since: this.#deployment.world.now,
        completeBefore: Number.POSITIVE_INFINITY,
      };
  }

  /** Notes that this command has promised only the writes before a time of day, or by default none. */
  onPromised(site: Site, completeBefore = NEVER): void {
    const { promotion } = this.#of(site);
    if (promotion !== null) promotion.completeBefore = Math.min(promotion.completeBefore, completeBefore);
  }

  /** Notes the writes that a command has saved to a file. */
  onSaved(keys: Iterable<string>): void {
    for (const key of keys) this.#release(key);
  }

  #release(key: string): void {
    this.#released.add(key);
    this.#owed.delete(key);
  }

  /** Gives up the writes that `loser` has and `winner` lacks, and those that `loser` takes until `end` resolves. */
  async giveUp(loser: Site, winner: Site, end: Promise<unknown>): Promise<void> {
    const account = this.#of(loser);
    const reached = await this.survey();
    const kept = reached.has(winner) ? this.#of(winner).keys : new Map();
    for (const key of reached.has(loser) ? account.keys.keys() : this.writes)
      if (!kept.has(key)) this.#release(key);
    account.abandonedUntil = Number.POSITIVE_INFINITY;
    void end.then(() => {
      account.abandonedUntil = this.#deployment.world.now;
    });
  }

  /** Checks a status that was asked for at a virtual time, and says that `standby` is following `source`. */
  async checkFollowing(standby: Site, source: Site, completeBefore: number, askedAt: number): Promise<void> {
    const { keys, struckAt } = await this.survey().then((reached) =>
      reached.has(standby) ? this.#of(standby) : { keys: null, struckAt: NEVER },
    );
    if (keys === null || struckAt >= askedAt) return;
    const missing = [...this.#of(source).keys]
      .filter(([key, { wallMs }]) => this.writes.has(key) && wallMs < completeBefore && !keys.has(key))
      .map(([key]) => key);
    if (missing.length > 0)
      this.#deployment.fail(
        'following',
        `${standby.name} is following ${source.name}, but lacks ${listOf(missing)}`,
      );
    this.#deployment.world.count('operator checked a following standby');
  }

  /** Scans all sites, and checks the rules. Resolves with the sites that have answered. */
  survey(): Promise<ReadonlySet<Site>> {
    const survey = this.#surveying.then(async () => {
      const { reached, removed } = await this.#scanAll();
      // A link may have copied a write to a site just after its scan.
      if (this.#findDestroyed(removed).length > 0) await this.#scanAll();
      const destroyed = this.#findDestroyed(removed);
      if (destroyed.length > 0) {
        const { name } = removed.get(destroyed[0]!)!;
        this.#deployment.fail('last copy', `${listOf(destroyed)} were removed from ${name} without a report`);
      }
      return reached;
    });
    this.#surveying = survey;
    return survey;
  }

  #findDestroyed(removed: ReadonlyMap<string, Site>): string[] {
    const isKept = (key: string): boolean =>
      this.#released.has(key) || [...this.#accounts.values()].some(({ keys }) => keys.has(key));
    return [...removed.keys()].filter((key) => this.writes.has(key) && !isKept(key));
  }

  /** Brings the accounts up to date. `removed` has the writes that a site has lost without a fault. */
  async #scanAll(): Promise<{ reached: Set<Site>; removed: Map<string, Site> }> {
    const { sites, world, primary } = this.#deployment;
    const [began, reached, removed] = [world.now, new Set<Site>(), new Map<string, Site>()];
    const scans = await Promise.all(sites.map((site) => this.#scan(site)));
    for (const [at, site] of sites.entries()) {
      const [account, found] = [this.#of(site), scans[at]];
      if (roleOf(site).kind === 'standby') account.promotion = null;
      if (!found || account.struckAt >= began) continue;
      for (const [key, sighting] of account.keys) {
        if (found.has(key) || sighting.at >= began) continue;
        account.keys.delete(key);
        if (account.struckAt < account.scannedAt) removed.set(key, site);
        else if (site === this.#primary) this.#owed.delete(key);
      }
      for (const key of found) if (!account.keys.has(key)) account.keys.set(key, this.#sight(site));
      account.scannedAt = began;
      reached.add(site);
    }
    // Only a fault lowers a term, and any other primary then outranks this one.
    if (roleOf(this.#primary).term < this.#term) this.#owed.clear();
    if (primary !== undefined && primary === this.#deployment.primary && reached.has(primary))
      this.#checkPrimary(primary);
    return { reached, removed };
  }

  /** Resolves with the keys of the writes that a site has, or with null if it does not answer. */
  async #scan(site: Site): Promise<Set<string> | null> {
    const account = this.#of(site);
    const found = new Set<string>();
    if (!account.db) {
      account.db = site.cluster.sdk.connect(HOST, { requestTimeoutMs: SCAN_TIMEOUT_MS });
      // A deposed or incomplete site may have the last copy of a write.
      account.db.salvage();
    }
    try {
      for await (const { key, value } of account.db.scan()) {
        const name = String(key);
        if (name.startsWith(WRITE_PREFIX)) found.add(name);
        else if (name.startsWith(PAYMENT_PREFIX)) this.#checkPayment(site, name, Number(value));
      }
      return found;
    } catch (error) {
      if (error instanceof RingkeepError) return null;
      throw error;
    }
  }

  #checkPayment({ name }: Site, key: string, count: number): void {
    if (count > 1 && Number(key.slice(PAYMENT_PREFIX.length)) > this.#doubtfulPayments)
      this.#deployment.fail('payment', `${key} counts ${count} times in ${name}`);
  }

  #checkPrimary(primary: Site): void {
    const account = this.#of(primary);
    const { keys, struckAt, promotion } = account;
    const { since = Number.POSITIVE_INFINITY, completeBefore = Number.POSITIVE_INFINITY } = promotion ?? {};
    const missing = [...this.#owed]
      .filter(([key, { wallMs }]) => this.writes.has(key) && wallMs < completeBefore && !keys.has(key))
      .map(([key]) => key);
    if (missing.length > 0 && struckAt < since)
      this.#deployment.fail(
        'primary',
        `${primary.name} is the primary${promotion ? ` after ${promotion.command}` : ''}, but lacks ${listOf(missing)} without a report`,
      );
    if (primary !== this.#primary) {
      this.#deployment.world.count('operator changed the primary');
      for (const key of keys.keys()) this.#released.delete(key);
    }
    [this.#primary, this.#owed, this.#term] = [primary, new Map(keys), roleOf(primary).term];
    account.promotion = null;
  }
}
