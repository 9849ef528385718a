/**
 * The feedback controller behind fair shares. An `Allowance` is the work that a throttled connection may have in
 * progress. It grows while the connections that it protects are answered in time, and is cut when they are not.
 * "In time" is relative to a *baseline*: their latency while the throttled work is absent or at its minimum. So a slow
 * disk or a busy machine, which throttling cannot cure, raises the baseline and throttles nobody for long.
 * fair-shares.ts has one allowance for heavy connections and one for low-priority requests. This file does no I/O.
 * INVARIANT: a baseline rises only in periods in which the throttled work was absent or at its minimum, so that work
 * cannot make its own delay look normal.
 */

/** How much delay the protected connections accept, and how fast the allowance grows. */
export interface Tolerance {
  /** A request may take this multiple of the baseline longer than the baseline, whatever else holds. */
  readonly delayRatio: number;
  /**
   * The fraction of its time that a connection may spend on further delay. A connection that sends rarely accepts much
   * delay for each request, and one that always waits for replies accepts next to none, because it loses throughput.
   */
  readonly delayedFraction: number;
  /** The limit on that further delay for one request. */
  readonly delayMsMax: number;
  /** Whether the slowest request of each period is judged too, and not only the mean. */
  readonly judgesPeak: boolean;
  /**
   * For this many periods after one that used half of the tolerance, the allowance grows only by the factor
   * `cautiousGrowth`. Otherwise it doubles.
   */
  readonly cautiousPeriods: number;
  readonly cautiousGrowth: number;
}

/** The weight of a period's measurement in a baseline. */
const BASELINE_WEIGHT = 0.3;
/**
 * A baseline falls this many times more slowly while throttled work runs above its minimum. The baseline of the slowest
 * request always falls that much more slowly than it rises, so that it covers the outliers that occur anyway.
 */
const SLOW_FALL = 8;
/** A baseline takes in at most this multiple of itself, so that one failover does not hide later delays. */
const BASELINE_RISE_MAX = 4;
/** Differences in latency below this are timing noise. */
const NOISE_MS = 1;

/** The latencies of the reads, or of the writes, that ended in one period. */
export class Latencies {
  count = 0;
  sumMs = 0;
  peakMs = 0;

  record(ms: number): void {
    this.count += 1;
    this.sumMs += ms;
    if (ms > this.peakMs) this.peakMs = ms;
  }

  add({ count, sumMs, peakMs }: Latencies): void {
    this.count += count;
    this.sumMs += sumMs;
    if (peakMs > this.peakMs) this.peakMs = peakMs;
  }

  clear(): void {
    this.count = 0;
    this.sumMs = 0;
    this.peakMs = 0;
  }
}

/** The usual latency of reads, or of writes, and their latencies in the current period. */
class Baseline {
  readonly current = new Latencies();
  /** The usual mean and maximum of a period. Both are 0 until they have been measured. */
  meanMs = 0;
  peakMs = 0;

  /** Takes in the current period and clears it. `isUnloaded` says that throttled work was absent or at its minimum. */
  learn(isUnloaded: boolean): void {
    const { count, sumMs, peakMs } = this.current;
    if (count === 0) return;
    this.meanMs = blend(this.meanMs, sumMs / count, isUnloaded, BASELINE_WEIGHT);
    this.peakMs = blend(this.peakMs, peakMs, isUnloaded, BASELINE_WEIGHT / SLOW_FALL);
    this.current.clear();
  }
}

function blend(usualMs: number, measuredMs: number, isUnloaded: boolean, fallWeight: number): number {
  if (measuredMs < usualMs)
    return usualMs - ((usualMs - measuredMs) * fallWeight) / (isUnloaded ? 1 : SLOW_FALL);
  if (!isUnloaded) return usualMs;
  if (usualMs === 0) return measuredMs;
  return usualMs + BASELINE_WEIGHT * (Math.min(measuredMs, BASELINE_RISE_MAX * usualMs + NOISE_MS) - usualMs);
}

/** The measurements of a protected connection that an allowance uses at the end of a period. */
export interface Protected {
  readonly weight: number;
  readonly reads: Latencies;
  readonly writes: Latencies;
  /** True if none of the connection's requests ended in the period, and load may be the reason. */
  readonly isStalled: boolean;
}

/** Adjusts a limit on work in progress once in each period: call `observe` for each protected connection, then `adjust`. */
export class Allowance {
  /** The work units that a throttled connection of weight 1 may have in progress. */
  units: number;
  readonly #tolerance: Tolerance;
  readonly #reads = new Baseline();
  readonly #writes = new Baseline();
  /** The further delay that the requests of this period accept in total (see `Tolerance.delayedFraction`). */
  #slackMs = 0;
  #periodMs = 1;
  #hasProtected = false;
  #hasStalled = false;
  #cutsInARow = 0;
  #calmPeriods = Number.POSITIVE_INFINITY;
  /** The number of consecutive periods, up to the current one, that began with the allowance at its minimum. */
  #periodsAtMinimum = 1;

  constructor(tolerance: Tolerance, units: number) {
    this.#tolerance = tolerance;
    this.units = units;
  }

  /** Records a protected connection's latencies and stalls in the period that is ending, which lasted `periodMs`. */
  observe({ weight, reads, writes, isStalled }: Protected, periodMs: number): void {
    const { delayedFraction, delayMsMax } = this.#tolerance;
    this.#reads.current.add(reads);
    this.#writes.current.add(writes);
    this.#slackMs += Math.min((reads.count + writes.count) * delayMsMax, weight * delayedFraction * periodMs);
    this.#periodMs = periodMs;
    this.#hasProtected = true;
    this.#hasStalled ||= isStalled;
  }

  /**
   * Ends a period, and sets `units` to at least `minimum`. It exceeds `useful` only if `minimum` does, so that an unused
   * allowance does not grow without bound. `isUsed` says whether there was any work to throttle, and `slowestMs` is the
   * longest recent latency of any request.
   */
  adjust(minimum: number, useful: number, isUsed: boolean, slowestMs: number): void {
    const { cautiousPeriods, cautiousGrowth } = this.#tolerance;
    const count = this.#reads.current.count + this.#writes.current.count;
    const strain = isUsed && count > 0 ? this.#strain(count) : 0;
    this.#calmPeriods = strain > 1 / 2 ? 0 : this.#calmPeriods + 1;
    if (count > 0 || !this.#hasProtected) this.#cutsInARow = strain > 1 ? this.#cutsInARow + 1 : 0;
    let units = this.units;
    if (!this.#hasProtected) units = useful;
    else if (strain > 1) units = Math.min(units, useful) / 2 ** this.#cutsInARow;
    // A stall gives no verdict. A falling minimum takes the allowance with it only if the queues are that long.
    else if (count === 0 && this.#hasStalled)
      units = this.#periodsAtMinimum > 0 && slowestMs >= this.#periodMs ? minimum : units;
    else units = Math.min(units * (this.#calmPeriods > cautiousPeriods ? 2 : cautiousGrowth), useful);
    // The work that started before the cut stays in the queues for a period, or for about as long as requests take.
    const peakMs = Math.max(this.#reads.current.peakMs, this.#writes.current.peakMs);
    const isUnloaded = !isUsed || this.#periodsAtMinimum > Math.max(1, (2 * peakMs) / this.#periodMs);
    this.#reads.learn(isUnloaded);
    this.#writes.learn(isUnloaded);
    // After a cut to the minimum, the allowance stays there until the baselines have been measured again.
    if (this.#periodsAtMinimum > 0 && this.#cutsInARow > 0) units = minimum;
    this.units = Math.max(minimum, units);
    this.#periodsAtMinimum = units <= minimum ? this.#periodsAtMinimum + 1 : 0;
    this.#slackMs = 0;
    this.#hasProtected = false;
    this.#hasStalled = false;
  }

  /** Returns the delay of the `count` requests that ended in this period, as a fraction of what they tolerate. */
  #strain(count: number): number {
    const { delayRatio, judgesPeak } = this.#tolerance;
    const peakSlackMs = Math.max(NOISE_MS, this.#slackMs / count);
    let delayMs = 0;
    let toleratedMs = this.#slackMs;
    let peakStrain = 0;
    for (const { current, meanMs, peakMs } of [this.#reads, this.#writes]) {
      delayMs += current.sumMs - current.count * meanMs;
      toleratedMs += current.count * meanMs * delayRatio;
      peakStrain = Math.max(peakStrain, (current.peakMs - peakMs) / (peakMs * delayRatio + peakSlackMs));
    }
    return Math.max(delayMs / toleratedMs, judgesPeak ? peakStrain : 0);
  }
}
