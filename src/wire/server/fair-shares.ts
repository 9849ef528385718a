/**
 * Shares a server's capacity fairly among its connections. `FairShares` measures the demand of all
 * connections in each period, and a `Share` decides whether one connection may start more work. admission.ts
 * queues the requests that have to wait. Work is measured in units, where a small request is one unit. This
 * file does no I/O, and times are monotonic milliseconds.
 * INVARIANT: a connection with no work in progress may start a request once its pause is over, so no
 * connection starves.
 * INVARIANT: started work counts against its connection for only one to two periods. Work that takes longer
 * is waiting for something else, such as a failover, and must not block the connection's other requests.
 */
import { assert } from '../../common/errors.ts';

/**
 * The minimum number of work units that all heavy connections together may have in progress. A connection
 * with no more than this many open is never heavy.
 */
const HEAVY_UNITS = 8;
/**
 * The work units that a connection may have in progress if it has exceeded its request credit while other
 * connections are active.
 */
const OVERDRAWN_UNITS = 1;
/**
 * Maximum pause of a connection. A pause is a multiple of a request's duration, so without this cap a request
 * delayed by a failover would be penalized many times over.
 */
const PAUSE_MS_MAX = 2_000;
/** The number of payload bytes that cost about as much as one more request. */
const BYTES_PER_UNIT = 16 * 1024;

/** Returns the work units of a request or reply with this many payload bytes. The result is at least 1. */
export function unitsOf(bytes: number): number {
  return 1 + Math.floor(bytes / BYTES_PER_UNIT);
}

/** The record of a started request, which is passed to `Share.end` when the request finishes. */
export interface Ticket {
  readonly units: number;
  readonly startedAt: number;
  readonly generation: number;
  /** The connection's limit on work units in progress when the request started. */
  readonly limit: number;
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

/** The server-wide state from which every connection's share is computed. */
interface Contention {
  /** The number of measurement periods that have passed. */
  generation: number;
  /** The connections that have open requests, or had some within the last two periods. */
  readonly active: Set<Share>;
  readonly onActive: () => void;
  /**
   * A connection is heavy if its open work units per weight exceed this. It may then have only `heavyLimit`
   * units per weight in progress.
   */
  heavyThreshold: number;
  heavyLimit: number;
}

/**
 * Limits how much work each connection may have in progress, so that a flooding client delays itself and not
 * the others. A reply's latency depends mostly on the work in progress ahead of it, anywhere in the cluster.
 * A connection is *heavy* if it has much more work open than the median connection. It may then have in
 * progress either the median demand or its part of a quarter of the other connections' demand, whichever is
 * more. If all connections have high demand, the median is high too.
 * A request larger than the connection's limit is followed by a pause, as if it had been executed piece by
 * piece. A connection that exceeds its request credit runs one request at a time. A connection that is alone
 * is not limited, and clients with little demand never wait here.
 */
export class FairShares {
  readonly #contention: Contention;
  readonly #byConnection = new Map<string, { readonly share: Share; streams: number }>();

  /**
   * `onActive` is called whenever a connection submits a request. From then on, `tick` must be called every
   * period until `isIdle` is true.
   */
  constructor(onActive = () => {}) {
    this.#contention = {
      generation: 0,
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
   * Registers a stream and returns its connection's share. Call `leave` when the stream ends. A connection
   * that carries many clients has a higher `weight`. A connection that is not `limited` never waits, but its
   * demand affects the limits of the others.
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
    assert(known?.share === share, 'a stream leaves the share that it has joined');
    known.streams -= 1;
    if (known.streams > 0) return;
    this.#byConnection.delete(share.name);
    this.#contention.active.delete(share);
  }

  /** Ends a measurement period, and recomputes the threshold and limit for heavy connections. */
  tick(now: number): void {
    this.#contention.generation += 1;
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
   * True if the connection has more open requests than its credit allows, which only a foreign or broken
   * client does.
   */
  overdrawn = false;
  /**
   * The connection's average open work units in the last period, or in the period before if that is higher.
   */
  demand = 0;
  readonly #contention: Contention;
  readonly #limited: boolean;
  /**
   * The work units of all unanswered requests. `#openMs` is their integral over the current period, and
   * `#average` their average in the previous period.
   */
  #open = 0;
  #openMs = 0;
  #openAt = 0;
  #periodAt = 0;
  #average = 0;
  #generation = 0;
  /**
   * Work units in progress that were started in the current period. `#previousUnits` has those of the period
   * before.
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

  /** True if the connection has no open requests and had none in the last two periods. */
  get idle(): boolean {
    return this.#open === 0 && this.demand === 0;
  }

  /** True if the connection's demand exceeds the threshold for heavy connections. */
  get isHeavy(): boolean {
    return this.demand > this.weight * this.#contention.heavyThreshold;
  }

  /** The work units that the connection may have in progress while other connections are active. */
  get limit(): number {
    if (this.overdrawn) return OVERDRAWN_UNITS;
    const { heavyThreshold, heavyLimit } = this.#contention;
    return this.weight * (this.isHeavy ? heavyLimit : Math.max(heavyThreshold, heavyLimit));
  }

  /** True if no other connection is active. */
  get isAlone(): boolean {
    const { active } = this.#contention;
    return active.size === (active.has(this) ? 1 : 0);
  }

  /** Returns whether the connection may start another request now. */
  mayStart(now: number): boolean {
    if (!this.#limited || this.isAlone) return true;
    if (now < this.#pausedUntil) return false;
    this.#rotateGeneration();
    const counted = this.#currentUnits + this.#previousUnits;
    return counted === 0 || counted < this.limit;
  }

  /** Counts a newly arrived request as open, whether it starts or waits. */
  enter(units: number, now: number): void {
    this.#addOpenUnits(units, now);
    this.#contention.active.add(this);
    this.#contention.onActive();
  }

  /** Counts a request as in progress. `enter` must have been called for it. */
  start(units: number, now: number): Ticket {
    this.#rotateGeneration();
    const limit = this.#limited && !this.isAlone ? this.limit : Number.POSITIVE_INFINITY;
    this.#currentUnits += units;
    return { units, startedAt: now, generation: this.#generation, limit };
  }

  /**
   * Ends a started request, and pauses the connection if the request or its reply was larger than the
   * connection's limit. `replyUnits` is passed here because the size of a read is known only from its reply.
   */
  end({ units, startedAt, generation, limit }: Ticket, replyUnits: number, now: number): void {
    this.#rotateGeneration();
    if (generation === this.#generation) this.#currentUnits -= units;
    else if (generation === this.#generation - 1) this.#previousUnits -= units;
    assert(this.#currentUnits >= 0 && this.#previousUnits >= 0, 'work ends once');
    const excess = Math.max(units, replyUnits) / limit - 1;
    if (excess > 0) {
      const until = Math.max(this.#pausedUntil, now) + excess * (now - startedAt);
      this.#pausedUntil = Math.min(until, now + PAUSE_MS_MAX);
    }
    this.withdraw(units, now);
  }

  /** Stops counting a request as open. Call it directly for a request that ends without having started. */
  withdraw(units: number, now: number): void {
    this.#addOpenUnits(-units, now);
    assert(this.#open >= 0, 'what ends has entered');
  }

  /** Ends a measurement period and updates `demand`. */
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

  #rotateGeneration(): void {
    const passed = this.#contention.generation - this.#generation;
    if (passed === 0) return;
    this.#generation = this.#contention.generation;
    this.#previousUnits = passed === 1 ? this.#currentUnits : 0;
    this.#currentUnits = 0;
  }
}
