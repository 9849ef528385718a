/**
 * Shares a server's capacity fairly among its connections. `FairShares` measures the demand of all
 * connections in periods of SHARE_PERIOD_MS, and a `Share` decides whether one connection may start more
 * work. A connection's low-priority requests have a share of their own. allowance.ts adjusts the limits to the
 * latency of the other connections. admission.ts queues the requests that have to wait. Work is measured in units, where a small request
 * is one unit. This file does no I/O, and times are monotonic milliseconds.
 * INVARIANT: a connection with no work in progress may start a request, unless it is briefly paused after an
 * oversized request, so no connection starves.
 * INVARIANT: started work counts against its connection for only one to two periods. Work that takes longer
 * is waiting for something else, such as a failover. It neither blocks the connection's other requests nor is demand.
 * INVARIANT: the time that a request waits for something other than load, such as a lock or an absent voter, is no latency.
 * Its reply states that time (`Reply.waitedMs`). Until then, it counts as delayed only for as long as other requests are.
 */
import { assert } from '../../common/errors.ts';
import { Allowance, Latencies, type Tolerance } from './allowance.ts';
import { RecentWork } from './recent-work.ts';

/**
 * A server shares its request capacity fairly among its connections (wire/server/fair-shares.ts). These are
 * the period over which each connection's open requests are averaged, and the weight of a router's connection
 * relative to a client's.
 */
export const SHARE_PERIOD_MS = 125;
export const ROUTER_SHARE_WEIGHT = 8;

/**
 * Heavy connections, those with far more unanswered work than the median, are throttled while the others are delayed.
 * Together they may always have at least this many work units in progress, where a small request is one unit. A connection with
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
/** The same for low-priority requests, whose limit can be so small that they would otherwise time out in the queue. */
const LOW_PRIORITY_PAUSE_MS_MAX = 250;
/** The work units that a connection's low-priority requests may always have in progress. */
const LOW_PRIORITY_UNITS = 1;
/** A connection gets no more than the minimum for this many periods after it has flooded (see `Share.noteFlood`). */
const FLOOD_PERIODS = 8;
/**
 * While no light connection has at least STEADY_DEMAND, a connection may keep this much allowance without using it, so
 * that its next burst does not have to wait for the allowance to grow.
 */
const BURST_UNITS = 512;
const STEADY_DEMAND = 0.5;
/**
 * A connection that has had no reply for this multiple of the longest recent latency, or of a period, waits for something
 * other than load. A request may pass a queue several times, as a transaction does.
 */
const STALL_FACTOR = 4;

/** The delay that light connections accept from heavy ones. */
const HEAVY_TOLERANCE: Tolerance = {
  delayRatio: 0,
  delayedFraction: 0.7,
  delayMsMax: 50,
  judgesPeak: false,
  cautiousPeriods: 3,
  cautiousGrowth: 1.25,
};
/** The delay that all other requests accept from low-priority ones. It keeps their p99 within three times its usual value. */
const LOW_PRIORITY_TOLERANCE: Tolerance = {
  delayRatio: 0.75,
  delayedFraction: 0.05,
  delayMsMax: 10,
  judgesPeak: true,
  cautiousPeriods: 8,
  cautiousGrowth: 1.25,
};

/** The number of payload bytes that cost about as much as one more request. */
const BYTES_PER_UNIT = 16 * 1024;

/**
 * Returns the cost of a request or reply with this many payload bytes, in work units. A small request costs
 * one unit, which is the minimum.
 */
export function unitsOf(bytes: number): number {
  return 1 + Math.floor(bytes / BYTES_PER_UNIT);
}

/** How a request has ended: as a read or a write, which may have timed out, or with an error that says nothing about load. */
export type Ending = 'read' | 'write' | 'refusal';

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

/**
 * Returns the weighted median of the shares' demand per weight, or 0 if it is below one unit. Only shares with that much
 * demand are sorted, and they are few even among thousands of connections.
 */
function medianDemand(shares: Iterable<Share>): number {
  const busy: Share[] = [];
  let rest = 0;
  for (const share of shares) {
    if (share.demand < share.weight) rest -= share.weight / 2;
    else {
      rest += share.weight / 2;
      busy.push(share);
    }
  }
  if (rest <= 0) return 0;
  busy.sort((a, b) => a.demand / a.weight - b.demand / b.weight);
  for (const { demand, weight } of busy) {
    rest -= weight;
    if (rest <= 0) return demand / weight;
  }
  return 0;
}

/** The server-wide state from which each connection's limit on work in progress is computed. */
interface Contention {
  /** The number of measurement periods (SHARE_PERIOD_MS each) that have passed. */
  period: number;
  /** The connections that had demand in the last two measurement periods, or have requests that load may be delaying. */
  readonly active: Set<Share>;
  /** The same for the shares of low-priority requests, which are not in `active`. */
  readonly activeLowPriority: Set<Share>;
  readonly onActive: () => void;
  /** The longest latency of any recent request, in ms. */
  slowestMs: number;
  /**
   * A connection counts as heavy if its unanswered work, in units of one small request and divided by the
   * connection's weight, exceeds this. A heavy connection may have only the `heavy` allowance times its weight in
   * progress.
   */
  heavyThreshold: number;
  readonly heavy: Allowance;
  /** The part of the `heavy` allowance that does not depend on the latency of others. */
  heavyMinimum: number;
  readonly lowPriority: Allowance;
}

/**
 * Limits how much work each connection may have in progress, so that a flooding client delays itself and not
 * the others. A reply's latency depends mostly on the work in progress ahead of it, anywhere in the cluster.
 * A connection's *demand* is its average amount of queued or recently started work. A connection is *heavy* if its demand is
 * much higher than the median. It may then always have in progress the median demand or, if that is more, its
 * part of a quarter of the demand of the connections that are not heavy. It may have more for as long as that does not
 * delay those connections. If all connections have high demand, the median is high too.
 * Low-priority requests are limited in the same way, with a smaller minimum, for the sake of all other requests.
 * After a request that is larger than the connection's limit, the connection is paused, as if the request had
 * been executed piece by piece. A connection with more unanswered requests than the handshake allowed runs
 * one request at a time. The only active connection is not limited, and clients with little demand never wait
 * here.
 */
export class FairShares {
  readonly #contention: Contention;
  readonly #byConnection = new Map<string, { readonly share: Share; streams: number }>();
  #tickedAt = Number.NEGATIVE_INFINITY;

  /**
   * `onActive` is called whenever a connection submits a request. From then on, the owner must call the
   * method `tick` every SHARE_PERIOD_MS until no connection is active any more (see `isIdle`).
   */
  constructor(onActive = () => {}) {
    this.#contention = {
      period: 0,
      active: new Set(),
      activeLowPriority: new Set(),
      onActive,
      slowestMs: 0,
      heavyThreshold: HEAVY_UNITS,
      heavyMinimum: HEAVY_UNITS,
      heavy: new Allowance(HEAVY_TOLERANCE, HEAVY_UNITS),
      lowPriority: new Allowance(LOW_PRIORITY_TOLERANCE, LOW_PRIORITY_UNITS),
    };
  }

  /** The number of measurement periods that have passed. */
  get period(): number {
    return this.#contention.period;
  }

  get isIdle(): boolean {
    return this.#contention.active.size === 0 && this.#contention.activeLowPriority.size === 0;
  }

  /**
   * Registers a stream, and returns the `Share` that limits the work of its connection. Call `leave` when the
   * stream ends. A connection that carries many clients, such as a router's, has a higher `weight`. If
   * `limited` is false, the connection never waits, but its load still affects the limits of the others.
   * With `isLowPriority`, it returns the separate share of the connection's low-priority requests.
   */
  join(connection: string, weight: number, limited: boolean, isLowPriority = false): Share {
    const name = `${connection} ${weight} ${limited} ${isLowPriority}`;
    const known = this.#byConnection.get(name);
    if (known !== undefined) {
      known.streams += 1;
      return known.share;
    }
    const share = new Share(this.#contention, name, weight, limited, isLowPriority);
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
    this.#contention.activeLowPriority.delete(share);
  }

  /**
   * Ends a measurement period. Recomputes the load above which a connection is throttled as heavy, and how
   * much work heavy connections and low-priority requests may have in progress. It visits only active connections.
   */
  tick(now: number): void {
    const contention = this.#contention;
    const { active, activeLowPriority, heavy, lowPriority } = contention;
    // Ticks stop while the server is idle, and come late while it is overloaded.
    const durationMs = Math.min(now - this.#tickedAt, 2 * SHARE_PERIOD_MS);
    this.#tickedAt = now;
    contention.period += 1;
    this.#closePeriods(now, durationMs);
    const median = medianDemand(active);
    contention.heavyThreshold = Math.max(2 * median, HEAVY_UNITS);
    let lightUnits = 0;
    let heavyWeight = 0;
    let heavyDemand = 0;
    let burstUnits = BURST_UNITS;
    for (const share of active) {
      lowPriority.observe(share, durationMs);
      if (share.isHeavy) {
        heavyWeight += share.weight;
        heavyDemand = Math.max(heavyDemand, share.demand / share.weight);
      } else {
        heavy.observe(share, durationMs);
        lightUnits += share.demand;
        if (share.demand >= share.weight * STEADY_DEMAND) burstUnits = 0;
      }
      share.reads.clear();
      share.writes.clear();
    }
    const part = Math.max(HEAVY_UNITS, lightUnits / 4) / Math.max(1, heavyWeight);
    contention.heavyMinimum = Math.max(median, part);
    heavy.adjust(
      contention.heavyMinimum,
      Math.max(2 * heavyDemand, burstUnits),
      heavyWeight > 0,
      contention.slowestMs,
    );
    let lowDemand = 0;
    for (const share of activeLowPriority) lowDemand = Math.max(lowDemand, share.demand);
    lowPriority.adjust(LOW_PRIORITY_UNITS, 2 * lowDemand, activeLowPriority.size > 0, contention.slowestMs);
    // A latency is remembered for twice as long as it has lasted, and so until the next one of a slow disk.
    contention.slowestMs = Math.max(0, contention.slowestMs - durationMs / 2);
  }

  /** Ends the measurement period of each share, and removes those that have become idle or only wait. */
  #closePeriods(now: number, durationMs: number): void {
    const contention = this.#contention;
    const sets = [contention.active, contention.activeLowPriority];
    for (const shares of sets) for (const share of shares) share.closePeriod(now, durationMs);
    for (const shares of sets) for (const share of shares) if (share.isIdle) shares.delete(share);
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
   * The connection's average amount of queued or recently started work, in units of one small request. It is the higher of
   * the averages of the last two measurement periods.
   */
  demand = 0;
  /** The latencies of the requests that ended in the current period. Low-priority shares record none. */
  readonly reads = new Latencies();
  readonly writes = new Latencies();
  /** For how long the connection has had unanswered requests of which none ended, in whole periods. */
  #stalledMs = 0;
  readonly #isLowPriority: boolean;
  readonly #contention: Contention;
  readonly #limited: boolean;
  /** The work units (small requests) of all unanswered requests, of the queued ones, and of the recently started ones. */
  #open = 0;
  #queued = 0;
  readonly #recent = new RecentWork();
  /** Whether the connection has had unanswered requests since the current period began, of which none has ended. */
  #wasOpenThroughout = false;
  /**
   * The integral of `load` over the current measurement period, up to the time `#loadAt`. `#average` is its average in the
   * previous one.
   */
  #loadMs = 0;
  #loadAt = 0;
  #periodAt = 0;
  #average = 0;
  #pausedUntil = Number.NEGATIVE_INFINITY;
  #floodsUntilPeriod = 0;

  constructor(
    contention: Contention,
    name: string,
    weight: number,
    limited: boolean,
    isLowPriority: boolean,
  ) {
    this.#isLowPriority = isLowPriority;
    this.#contention = contention;
    this.name = name;
    this.weight = weight;
    this.#limited = limited;
  }

  /** True if none of the connection's requests ended in the last period, and load may be the reason. */
  get isStalled(): boolean {
    const stalledMsMax = STALL_FACTOR * Math.max(SHARE_PERIOD_MS, this.#contention.slowestMs);
    return this.#stalledMs > 0 && this.#stalledMs <= stalledMsMax;
  }

  /** True if the connection has had no demand for two periods, and has no requests or only waiting ones. */
  get isIdle(): boolean {
    return (
      this.demand === 0 && this.load === 0 && this.reads.count + this.writes.count === 0 && !this.isStalled
    );
  }

  /** The work units of the requests that are queued, or have started recently. */
  get load(): number {
    return this.#queued + this.#recent.amount;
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
    const { heavyThreshold, heavyMinimum, heavy, lowPriority, period } = this.#contention;
    if (this.#isLowPriority) return lowPriority.units;
    const units = period < this.#floodsUntilPeriod ? heavyMinimum : heavy.units;
    return this.weight * (this.isHeavy ? units : Math.max(heavyThreshold, units));
  }

  /**
   * Records that the connection has more unanswered requests than an SDK ever sends. Such a backlog adds no throughput,
   * so the server does not try out how much of it the others can bear.
   */
  noteFlood(): void {
    this.#floodsUntilPeriod = this.#contention.period + FLOOD_PERIODS;
  }

  /**
   * True if no other connection is active.
   * Low-priority requests do not count, and they yield to the other requests of their own connection too.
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
    const counted = this.#recent.amount;
    return counted === 0 || counted < this.limit;
  }

  /**
   * Adds a newly arrived request to the connection's unanswered work, whether the request starts or is
   * queued.
   */
  addRequest(units: number, now: number): void {
    this.#integrateLoad(now);
    this.#open += units;
    this.#queued += units;
    this.#active.add(this);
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
    this.#recent.advance(this.#contention.period);
    started.units = units;
    started.startedAt = now;
    started.period = this.#contention.period;
    started.limit = this.#limited && !this.isAlone ? this.limit : Number.POSITIVE_INFINITY;
    this.#queued -= units;
    this.#recent.start(units);
    return started;
  }

  /**
   * Ends a started request. If the request or its reply was larger than the connection's limit on work in
   * progress, the connection may start no further requests for a while. `replyUnits`, the cost of the reply,
   * is passed here because the size of a read is known only from its reply. `waitedMs` is as in `Reply`.
   */
  end(
    { units, startedAt, period, limit }: StartedRequest,
    replyUnits: number,
    now: number,
    ending: Ending = 'write',
    waitedMs = 0,
  ): void {
    this.#integrateLoad(now);
    this.#removeOpen(units);
    const isRecent = this.#recent.end(units, period);
    // A watch has no units, and its duration is no latency.
    if (units === 0) return;
    this.#stalledMs = 0;
    this.#wasOpenThroughout = false;
    // A late refusal has waited for a leader or a quorum.
    if (ending === 'refusal' && !isRecent) return;
    const ms = Math.max(0, now - startedAt - waitedMs);
    const excess = Math.max(units, replyUnits) / limit - 1;
    if (excess > 0) {
      const until = Math.max(this.#pausedUntil, now) + excess * ms;
      this.#pausedUntil = Math.min(
        until,
        now + (this.#isLowPriority ? LOW_PRIORITY_PAUSE_MS_MAX : PAUSE_MS_MAX),
      );
    }
    if (ending === 'refusal') return;
    if (ms > this.#contention.slowestMs) this.#contention.slowestMs = ms;
    if (!isRecent && !this.#active.has(this)) {
      // The connection was taken to be waiting, which was wrong only if load has delayed it.
      if (ms < SHARE_PERIOD_MS) return;
      this.#active.add(this);
      this.#contention.onActive();
    }
    if (!this.#isLowPriority) (ending === 'read' ? this.reads : this.writes).record(ms);
    // A large reply shows that the request was more work than it counted for.
    if (replyUnits > units) this.#loadMs += (replyUnits - units) * Math.min(ms, SHARE_PERIOD_MS);
  }

  /** Subtracts a request that ends without having started from the connection's unanswered work. */
  removeRequest(units: number, now: number): void {
    this.#integrateLoad(now);
    this.#queued -= units;
    this.#removeOpen(units);
  }

  /** Ends a measurement period, which lasted `durationMs`, and updates `demand` and `isStalled`. */
  closePeriod(now: number, durationMs: number): void {
    this.#integrateLoad(now);
    const average = this.#loadMs / Math.max(1, now - this.#periodAt);
    this.demand = Math.max(average, this.#average);
    this.#stalledMs = this.#open > 0 && this.#wasOpenThroughout ? this.#stalledMs + durationMs : 0;
    // While a connection has more to send and gets no replies, no latency shows how long the queues are.
    if (this.#queued > 0) this.#contention.slowestMs = Math.max(this.#contention.slowestMs, this.#stalledMs);
    this.#wasOpenThroughout = this.#open > 0;
    this.#average = average;
    this.#loadMs = 0;
    this.#periodAt = now;
    this.#recent.advance(this.#contention.period);
  }

  get #active(): Set<Share> {
    return this.#isLowPriority ? this.#contention.activeLowPriority : this.#contention.active;
  }

  #removeOpen(units: number): void {
    this.#open -= units;
    assert(this.#open >= 0, 'more requests were removed from a share than added');
    if (this.#open === 0) this.#wasOpenThroughout = false;
  }

  /** Must be called before `load` changes. */
  #integrateLoad(now: number): void {
    const { load } = this;
    // If the connection had no demand, its measurement period starts with this request.
    if (this.demand === 0 && load === 0 && this.#loadMs === 0) {
      this.#periodAt = now;
      this.#wasOpenThroughout = true;
    } else this.#loadMs += load * (now - this.#loadAt);
    this.#loadAt = now;
  }
}
