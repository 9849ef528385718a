/**
 * Shares a server's capacity fairly among its connections. `FairShares` measures the demand of all
 * connections in periods of SHARE_PERIOD_MS, and a `Share` decides whether one connection may start more
 * work. admission.ts queues the requests that have to wait. Work is measured in units, where a small request
 * is one unit. This file does no I/O, and times are monotonic milliseconds.
 * INVARIANT: a connection with no work in progress may start a request, unless it is briefly paused after an
 * oversized request, so no connection starves.
 * INVARIANT: started work counts against its connection for only one to two periods. Work that takes longer
 * is waiting for something else, such as a failover, and must not block the connection's other requests.
 */
import { assert } from '../../common/errors.ts';

/**
 * A server shares its request capacity fairly among its connections (wire/server/fair-shares.ts). These are
 * the period over which each connection's open requests are averaged, and the weight of a router's connection
 * relative to a client's.
 */
export const SHARE_PERIOD_MS = 125;
export const ROUTER_SHARE_WEIGHT = 8;

/**
 * Heavy connections, those with far more unanswered work than the median, are throttled. Together they may
 * always have at least this many work units in progress, where a small request is one unit. A connection with
 * no more than this many unanswered units is never heavy.
 */
const HEAVY_UNITS = 8;
/**
 * The work units (small requests) that a connection may have in progress if it has more unanswered requests
 * than the server allowed in the handshake. The limit applies only while other connections are active.
 */
const OVER_IN_FLIGHT_LIMIT_UNITS = 1;
/**
 * Maximum time for which a connection may start no requests after an oversized one. The pause is a multiple
 * of that request's duration, so without this cap a request delayed by a failover would be penalized many
 * times over.
 */
const PAUSE_MS_MAX = 2_000;
/** The number of payload bytes that cost about as much as one more request. */
const BYTES_PER_UNIT = 16 * 1024;

/**
 * Returns the cost of a request or reply with this many payload bytes, in work units. A small request costs
 * one unit, which is the minimum.
 */
export function unitsOf(bytes: number): number {
  return 1 + Math.floor(bytes / BYTES_PER_UNIT);
}

/** The record of a started request, which is passed to `Share.end` when the request finishes. */
export interface StartedRequest {
  units: number;
  startedAt: number;
  period: number;
  /**
   * How many work units (small requests) the connection was allowed to have in progress when this request
   * started.
   */
  limit: number;
}

/** Returns the weighted median of the values, or 0 if there are none. Sorts `entries` in place. */
function weightedMedian(entries: { readonly value: number; readonly weight: number }[]): number {
  entries.sort((a, b) => a.value - b.value);
  let rest = entries.reduce((sum, { weight }) => sum + weight, 0) / 2;
  for (const { value, weight } of entries) {
    rest -= weight;
    if (rest <= 0) return value;
  }
  return 0;
}

/** The server-wide state from which each connection's limit on work in progress is computed. */
interface Contention {
  /** The number of measurement periods (SHARE_PERIOD_MS each) that have passed. */
  period: number;
  /** The connections that have unanswered requests, or had some within the last two measurement periods. */
  readonly active: Set<Share>;
  readonly onActive: () => void;
  /**
   * A connection counts as heavy if its unanswered work, in units of one small request and divided by the
   * connection's weight, exceeds this. A heavy connection may have only `heavyLimit` times its weight in
   * progress.
   */
  heavyThreshold: number;
  heavyLimit: number;
}

/**
 * Limits how much work each connection may have in progress, so that a flooding client delays itself and not
 * the others. A reply's latency depends mostly on the work in progress ahead of it, anywhere in the cluster.
 * A connection's *demand* is its average amount of unanswered work. A connection is *heavy* if its demand is
 * much higher than the median. It may then have in progress either the median demand or, if that is more, its
 * part of a quarter of the demand of the connections that are not heavy. If all connections have high demand,
 * the median is high too.
 * After a request that is larger than the connection's limit, the connection is paused, as if the request had
 * been executed piece by piece. A connection with more unanswered requests than the handshake allowed runs
 * one request at a time. The only active connection is not limited, and clients with little demand never wait
 * here.
 */
export class FairShares {
  readonly #contention: Contention;
  readonly #byConnection = new Map<string, { readonly share: Share; streams: number }>();

  /**
   * `onActive` is called whenever a connection submits a request. From then on, the owner must call the
   * method `tick` every SHARE_PERIOD_MS until no connection is active any more (see `isIdle`).
   */
  constructor(onActive = () => {}) {
    this.#contention = {
      period: 0,
      active: new Set(),
      onActive,
      heavyThreshold: HEAVY_UNITS,
      heavyLimit: HEAVY_UNITS,
    };
  }

  get isIdle(): boolean {
    return this.#contention.active.size === 0;
  }

  /**
   * Registers a stream, and returns the `Share` that limits the work of its connection. Call `leave` when the
   * stream ends. A connection that carries many clients, such as a router's, has a higher `weight`. If
   * `limited` is false, the connection never waits, but its load still affects the limits of the others.
   */
  join(connection: string, weight: number, limited: boolean): Share {
    const name = `${connection} ${weight} ${limited}`;
    const known = this.#byConnection.get(name);
    if (known !== undefined) {
      known.streams += 1;
      return known.share;
    }
    const share = new Share(this.#contention, name, weight, limited);
    this.#byConnection.set(name, { share, streams: 1 });
    return share;
  }

  /** Unregisters a stream after it and all its requests have ended. */
  leave(share: Share): void {
    const known = this.#byConnection.get(share.name);
    assert(known?.share === share, 'a stream left a share that it had not joined');
    known.streams -= 1;
    if (known.streams > 0) return;
    this.#byConnection.delete(share.name);
    this.#contention.active.delete(share);
  }

  /**
   * Ends a measurement period. Recomputes the load above which a connection is throttled as heavy, and how
   * much work a heavy connection may have in progress.
   */
  tick(now: number): void {
    this.#contention.period += 1;
    for (const share of this.#contention.active) {
      share.closePeriod(now);
      if (share.idle) this.#contention.active.delete(share);
    }
    const shares = [...this.#contention.active];
    const median = weightedMedian(shares.map(({ demand, weight }) => ({ value: demand / weight, weight })));
    this.#contention.heavyThreshold = Math.max(2 * median, HEAVY_UNITS);
    let lightUnits = 0;
    let heavyWeight = 0;
    for (const share of shares) {
      if (share.isHeavy) heavyWeight += share.weight;
      else lightUnits += share.demand;
    }
    const part = Math.max(HEAVY_UNITS, lightUnits / 4) / Math.max(1, heavyWeight);
    this.#contention.heavyLimit = Math.max(median, part);
  }
}

/** One connection's share of the server's capacity, created by `FairShares.join`. */
export class Share {
  readonly name: string;
  readonly weight: number;
  /**
   * True if the connection has more unanswered requests than the server allowed in the handshake. Only a
   * third-party or broken client sends that many.
   */
  exceedsInFlightLimit = false;
  /**
   * The connection's average amount of unanswered work, in units of one small request. It is the higher of
   * the averages of the last two measurement periods.
   */
  demand = 0;
  readonly #contention: Contention;
  readonly #limited: boolean;
  /**
   * The work units (small requests) of all unanswered requests. `#openMs` is their integral over the current
   * measurement period, and `#average` their average in the previous one.
   */
  #open = 0;
  #openMs = 0;
  #openAt = 0;
  #periodAt = 0;
  #average = 0;
  #period = 0;
  /**
   * Work units (small requests) that are in progress and were started in the current measurement period.
   * `#previousUnits` has those that were started in the period before.
   */
  #currentUnits = 0;
  #previousUnits = 0;
  #pausedUntil = Number.NEGATIVE_INFINITY;

  constructor(contention: Contention, name: string, weight: number, limited: boolean) {
    this.#contention = contention;
    this.name = name;
    this.weight = weight;
    this.#limited = limited;
  }

  /** True if the connection has no unanswered requests, and had none in the last two measurement periods. */
  get idle(): boolean {
    return this.#open === 0 && this.demand === 0;
  }

  /**
   * True if the connection has so much more unanswered work than the median connection that it is throttled.
   */
  get isHeavy(): boolean {
    return this.demand > this.weight * this.#contention.heavyThreshold;
  }

  /**
   * The work units (small requests) that the connection may have in progress while other connections are
   * active.
   */
  get limit(): number {
    if (this.exceedsInFlightLimit) return OVER_IN_FLIGHT_LIMIT_UNITS;
    const { heavyThreshold, heavyLimit } = this.#contention;
    return this.weight * (this.isHeavy ? heavyLimit : Math.max(heavyThreshold, heavyLimit));
  }

  /**
   * True if no other connection has unanswered requests, or had some within the last two measurement periods.
   */
  get isAlone(): boolean {
    const { active } = this.#contention;
    return active.size === (active.has(this) ? 1 : 0);
  }

  /** Returns the time in ms until the pause after an oversized request ends, or 0. */
  pauseLeftMs(now: number): number {
    return Math.max(0, this.#pausedUntil - now);
  }

  /** Returns whether the connection may start another request now. */
  mayStart(now: number): boolean {
    if (!this.#limited || this.isAlone) return true;
    if (now < this.#pausedUntil) return false;
    this.#advancePeriod();
    const counted = this.#currentUnits + this.#previousUnits;
    return counted === 0 || counted < this.limit;
  }

  /**
   * Adds a newly arrived request to the connection's unanswered work, whether the request starts or is
   * queued.
   */
  addRequest(units: number, now: number): void {
    this.#addOpenUnits(units, now);
    this.#contention.active.add(this);
    this.#contention.onActive();
  }

  /**
   * Counts a request as in progress. `addRequest` must have been called for it. Fills in and returns `started`, which a
   * caller may pass in order to reuse it.
   */
  start(
    units: number,
    now: number,
    started: StartedRequest = { units, startedAt: 0, period: 0, limit: 0 },
  ): StartedRequest {
    this.#advancePeriod();
    started.units = units;
    started.startedAt = now;
    started.period = this.#period;
    started.limit = this.#limited && !this.isAlone ? this.limit : Number.POSITIVE_INFINITY;
    this.#currentUnits += units;
    return started;
  }

  /**
   * Ends a started request. If the request or its reply was larger than the connection's limit on work in
   * progress, the connection may start no further requests for a while. `replyUnits`, the cost of the reply,
   * is passed here because the size of a read is known only from its reply.
   */
  end({ units, startedAt, period, limit }: StartedRequest, replyUnits: number, now: number): void {
    this.#advancePeriod();
    if (period === this.#period) this.#currentUnits -= units;
    else if (period === this.#period - 1) this.#previousUnits -= units;
    assert(this.#currentUnits >= 0 && this.#previousUnits >= 0, 'a started request was ended twice');
    const excess = Math.max(units, replyUnits) / limit - 1;
    if (excess > 0) {
      const until = Math.max(this.#pausedUntil, now) + excess * (now - startedAt);
      this.#pausedUntil = Math.min(until, now + PAUSE_MS_MAX);
    }
    this.removeRequest(units, now);
  }

  /**
   * Subtracts a request from the connection's unanswered work. Call it directly only for a request that ends
   * without having started.
   */
  removeRequest(units: number, now: number): void {
    this.#addOpenUnits(-units, now);
    assert(this.#open >= 0, 'more requests were removed from a share than added');
  }

  /** Ends a measurement period, and updates `demand` with the period's average amount of unanswered work. */
  closePeriod(now: number): void {
    this.#addOpenUnits(0, now);
    const average = this.#openMs / Math.max(1, now - this.#periodAt);
    this.demand = Math.max(average, this.#average);
    this.#average = average;
    this.#openMs = 0;
    this.#periodAt = now;
  }

  #addOpenUnits(units: number, now: number): void {
    // If the connection was idle, its measurement period starts with this request.
    if (this.demand === 0 && this.#open === 0 && this.#openMs === 0) this.#periodAt = now;
    else this.#openMs += this.#open * (now - this.#openAt);
    this.#openAt = now;
    this.#open += units;
  }

  #advancePeriod(): void {
    const passed = this.#contention.period - this.#period;
    if (passed === 0) return;
    this.#period = this.#contention.period;
    this.#previousUnits = passed === 1 ? this.#currentUnits : 0;
    this.#currentUnits = 0;
  }
}
