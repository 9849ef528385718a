/**
 * Charges the requests and replies of one user's stream to rate limits.
 * INVARIANT: a refused request is charged to no limit.
 * INVARIANT: the size of a read is known only from its reply. A reply with data is therefore refused once other
 * replies have overdrawn a byte limit, so concurrent reads overdraw it no further than consecutive ones.
 */
import type { RingkeepError } from '../../common/errors.ts';
import { belongsToRegions } from '../../common/keyspaces/managed-keyspaces.ts';
import {
  PLAIN_RECEIPT,
  PLAIN_VALUES,
  type PlainReplies,
  type PlainRequests,
  type Reply,
  type Request,
  sizeOfReply,
} from '../protocol/index.ts';
import type { RateLimiter } from './rate-limiter.ts';
import type { RateLimits } from './rates.ts';
import { type Cost, costOfChange, costsOf, isOnlySubscription, plainCost } from './request-costs.ts';
import type { SharedCount } from './shared-calls.ts';

/** The charge for one request in one limit. */
interface Charge {
  /** Requests or bytes. */
  amount: number;
  /** The fraction of the request's items, and so of its reply, to which the limit applies. */
  fraction: number;
  /** The bytes that are paid in advance for the reply. */
  advance: number;
}

/** An admitted request whose reply may change its charges. */
interface OpenRead {
  readonly keyspace: string;
  /** The number of keys of a coalesced get, otherwise 0. */
  readonly keys: number;
  readonly charges: ReadonlyMap<RateLimiter, Charge>;
}

/** The properties of a request that the meter uses besides its costs. */
interface Metered extends Pick<Request, 'id' | 'keyspace' | 'attempt'> {
  /** A watch pays no advance, because it may wait for long and then return nothing. */
  readonly reply: 'none' | 'value' | 'values' | 'changes';
  /** True for the work of a link or a backup, and for a subscription. */
  readonly skipsKeyspace: boolean;
  /** The number of requests that the call sends at once. If all are refused, they share one place in the queue of retries. */
  readonly siblings: number;
}

/** A reply that must be replaced by an error. */
export interface RefusedReply extends Pick<Request, 'id' | 'keyspace'> {
  readonly error: RingkeepError;
}

/** Returns whether a reply has stored data, and is not the only news of an opened read view. Other replies are never refused. */
function hasData({ value, values, rows, changes }: Reply): boolean {
  if (rows) return !rows.view && Boolean(rows.rows.length || rows.packed?.length || rows.backup?.length);
  if (changes) return Boolean(changes.changes.length || changes.archive?.length);
  return Boolean(value ?? values);
}

function replyKind({ get, gets, scan, watch }: Request): Metered['reply'] {
  if (gets) return 'values';
  if (get ?? scan) return 'value';
  return watch ? 'changes' : 'none';
}

/** The rate limiting of one stream. `isAdmin` says whether the user administers the cluster. */
export class StreamMeter {
  readonly #rates: RateLimits;
  readonly #user: string;
  /** By request id. */
  readonly #reads = new Map<number, OpenRead>();

  constructor(rates: RateLimits, user: string) {
    this.#rates = rates;
    this.#user = user;
  }

  /** True if replies have to pass `checkReply` or `checkPlainReply`. */
  get awaitsReplies(): boolean {
    return this.#reads.size > 0;
  }

  /** Charges a request and returns null, or returns a RATE_LIMITED error. */
  checkRequest(request: Request, isAdmin: boolean): RingkeepError | null {
    // Refusing a step of a snapshot would prolong the pause of commits, or leave its views open.
    if (this.#rates.isEmpty || request.snapshot) return null;
    const { id, keyspace, attempt, transact, scan, watch } = request;
    const isCopy = isAdmin && Boolean(transact?.link || watch?.archive || scan?.backup);
    const now = performance.now();
    if (isCopy && this.#rates.ofUser(this.#user, isAdmin, now).length === 0) return null;
    let shared: SharedCount | undefined;
    const costs = costsOf(request, () => {
      shared ??= this.#rates.sharedCalls.begin(this.#user, now);
      return shared;
    });
    const metered = {
      id,
      keyspace,
      attempt,
      reply: replyKind(request),
      skipsKeyspace: isCopy || isOnlySubscription(request),
      siblings: shared?.regions ?? 1,
    };
    const error = this.#charge(metered, costs, isAdmin, now);
    if (error === null) shared?.record();
    return error;
  }

  /** Works like `checkRequest` for the cursor's current request. */
  checkPlainRequest(request: PlainRequests, isAdmin: boolean): RingkeepError | null {
    if (this.#rates.isEmpty) return null;
    const { id, keyspace, attempt, isWrite, items } = request;
    if (belongsToRegions(keyspace)) return this.checkRequest(request.toRequest(), isAdmin);
    const readReply = items.count > 1 ? 'values' : 'value';
    const metered: Metered = {
      id,
      keyspace,
      attempt,
      reply: isWrite ? 'none' : readReply,
      skipsKeyspace: false,
      siblings: 1,
    };
    return this.#charge(metered, [plainCost(request)], isAdmin, performance.now());
  }

  /**
   * Charges the changes for a subscription to the byte limits of their keyspaces. Returns the reply without the changes of
   * the keyspaces whose limit is used up, so that those delay no other watch of the client.
   */
  withholdChanges(reply: Reply, now: number): Reply {
    const { changes: page } = reply;
    if (!page?.news || page.changes.length === 0) return reply;
    const withheld = new Set<string>();
    let retryAfterMs = 0;
    for (const [keyspace, costs] of Map.groupBy(page.changes.map(costOfChange), (cost) => cost.keyspace)) {
      const charges = new Map<RateLimiter, number>();
      for (const cost of costs)
        for (const limiter of this.#keyspaceLimiters(cost, now))
          if (limiter.countsBytes) charges.set(limiter, (charges.get(limiter) ?? 0) + cost.bytes);
      let error: RingkeepError | null = null;
      for (const [limiter, bytes] of charges) error ??= limiter.checkReply(bytes, 0, now);
      if (error === null) for (const [limiter, bytes] of charges) limiter.takeReply(bytes, 0, now);
      else withheld.add(keyspace);
      retryAfterMs = Math.max(retryAfterMs, error?.retryAfterMs ?? 0);
    }
    if (withheld.size === 0) return reply;
    const changes = page.changes.filter(({ keyspace }) => !withheld.has(keyspace));
    return {
      ...reply,
      changes: { ...page, changes, news: { ...page.news, withheld: [...withheld], retryAfterMs } },
    };
  }

  #keyspaceLimiters({ keyspace, sharedName }: Cost, now: number): readonly RateLimiter[] {
    const limiters = this.#rates.ofKeyspace(keyspace, this.#user, now);
    return sharedName === undefined
      ? limiters
      : [...limiters, ...this.#rates.ofSharedKeyspace(sharedName, this.#user, now)];
  }

  /** Charges a reply and returns null, or returns the refusal to send in its place. */
  checkReply(reply: Reply, now: number): RefusedReply | null {
    const read = this.#reads.get(reply.id);
    if (read === undefined) return null;
    const bytes = reply.failure ? 0 : sizeOfReply(reply);
    if (!reply.end) {
      for (const [limiter, { fraction }] of read.charges)
        if (limiter.countsBytes) limiter.take(bytes * fraction, now);
      return null;
    }
    return this.#settle(reply.id, bytes, reply.values?.values.length ?? null, hasData(reply), now);
  }

  /** Works like `checkReply` for the cursor's current reply. */
  checkPlainReply(reply: PlainReplies, now: number): RefusedReply | null {
    if (reply.kind === PLAIN_RECEIPT) return null;
    const values = reply.kind === PLAIN_VALUES ? reply.valueCount : null;
    return this.#settle(reply.id, reply.end - reply.start, values, true, now);
  }

  #charge(request: Metered, costs: readonly Cost[], isAdmin: boolean, now: number): RingkeepError | null {
    const { id, keyspace, attempt, reply, siblings } = request;
    const charges = this.#chargesOf(request, costs, isAdmin, now);
    for (const [limiter, { amount, advance }] of charges) {
      // The later steps of a call on a shared keyspace cost no request, and must not be refused halfway.
      if (amount === 0 && !limiter.countsBytes) continue;
      const error = limiter.check(
        limiter.countsBytes ? amount + advance : amount / siblings,
        attempt > 1,
        now,
      );
      if (error !== null) return error;
    }
    // The reply to a subscription may have changes of any keyspace.
    let needsReply = reply === 'changes';
    for (const [limiter, { amount, advance }] of charges) {
      limiter.take(amount + advance, now);
      needsReply ||= reply === 'values' || (limiter.countsBytes && reply !== 'none');
    }
    if (needsReply)
      this.#reads.set(id, { keyspace, keys: reply === 'values' ? countItems(costs) : 0, charges });
    return null;
  }

  #chargesOf(
    { reply, skipsKeyspace }: Metered,
    costs: readonly Cost[],
    isAdmin: boolean,
    now: number,
  ): Map<RateLimiter, Charge> {
    const [rates, user] = [this.#rates, this.#user];
    const charges = new Map<RateLimiter, Charge>();
    const allItems = countItems(costs);
    const paysAdvance = reply === 'value' || reply === 'values';
    const add = (limiters: readonly RateLimiter[], requests: number, { bytes, items }: Cost): void => {
      for (const limiter of limiters) {
        const advance = paysAdvance ? limiter.advanceBytes(now) : 0;
        const charge = charges.get(limiter) ?? { amount: 0, fraction: 0, advance };
        charge.amount += limiter.countsBytes ? bytes : requests;
        charge.fraction += items / allItems;
        charges.set(limiter, charge);
      }
    };
    const ofUser = rates.ofUser(user, isAdmin, now);
    for (const cost of costs) {
      add(ofUser, cost.calls, cost);
      // A link or a backup that a keyspace's limit held back would fall behind the writes that the limit has admitted.
      if (skipsKeyspace) continue;
      add(rates.ofKeyspace(cost.keyspace, user, now), cost.items, cost);
      if (cost.sharedName !== undefined)
        add(rates.ofSharedKeyspace(cost.sharedName, user, now), cost.calls, cost);
    }
    return charges;
  }

  /** Ends an open read. `values` is the number of keys that the reply to a coalesced get answers. */
  #settle(
    id: number,
    bytes: number,
    values: number | null,
    mayRefuse: boolean,
    now: number,
  ): RefusedReply | null {
    const read = this.#reads.get(id);
    if (read === undefined) return null;
    this.#reads.delete(id);
    const { keyspace, keys, charges } = read;
    let error: RingkeepError | null = null;
    for (const [limiter, { fraction, advance }] of charges)
      if (mayRefuse && limiter.countsBytes) error ??= limiter.checkReply(bytes * fraction, advance, now);
    // The SDK requests the keys that did not fit into the reply again, and they count then.
    const unanswered = values === null || keys === 0 ? 0 : (keys - values) / keys;
    for (const [limiter, { amount, fraction, advance }] of charges) {
      if (limiter.countsBytes) limiter.takeReply(error === null ? bytes * fraction : 0, advance, now);
      else if (unanswered > 0) limiter.take(-amount * unanswered, now);
    }
    return error && { id, keyspace, error };
  }
}

function countItems(costs: readonly Cost[]): number {
  return costs.reduce((sum, { items }) => sum + items, 0);
}
