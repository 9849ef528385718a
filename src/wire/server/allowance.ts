/**
 * The feedback controller behind fair shares. An `Allowance` is the work that a throttled connection may have in
 * progress. It grows while the connections that it protects are answered in time, and is cut when they are not.
 * "In time" is relative to a *baseline*: their latency while the throttled work is absent or at its minimum. So a slow
 * disk or a busy machine, which throttling cannot cure, raises the baseline and throttles nobody for long.
 * fair-shares.ts has one allowance for heavy connections and one for low-priority requests. This file does no I/O.
 * INVARIANT: a baseline rises only in periods in which the throttled work was absent or at its minimum, so that work
 * cannot make its own delay look normal.
 * INVARIANT: a delay that the throttled work cannot have caused (load-delay.ts) neither cuts the allowance, nor keeps it
 * from growing, nor raises a baseline.
 */
import { type Latencies, LoadDelay, NOISE_MS } from './load-delay.ts';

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
/** A cut is deep if it leaves less than this fraction of the useful allowance. */
const DEEP_CUT = 1 / 4;

/** The usual latency of reads, or of writes, and their latencies in the current period. */
class Baseline {
  /** The usual mean and maximum of a period. Both are 0 until they have been measured. */
  meanMs = 0;
  peakMs = 0;
  readonly current = { count: 0, sumMs: 0, peakMs: 0 };

  /** Adds latencies to the current period, as far as `load` explains them. Returns how many have counted. */
  record(latencies: readonly number[], load: LoadDelay): number {
    const { current } = this;
    const before = current.count;
    const waitingMs = load.waitingMs(this.meanMs);
    const countedMs = load.countedMs(this.meanMs);
    for (const latencyMs of latencies) {
      if (latencyMs > waitingMs) continue;
      const ms = Math.min(latencyMs, countedMs);
      current.count += 1;
      current.sumMs += ms;
      if (ms > current.peakMs) current.peakMs = ms;
    }
    return current.count - before;
  }

  /** Takes in the current period and clears it. `isUnloaded` says that throttled work was absent or at its minimum. */
  learn(isUnloaded: boolean): void {
    const { count, sumMs, peakMs } = this.current;
    if (count === 0) return;
    this.meanMs = blend(this.meanMs, sumMs / count, isUnloaded, BASELINE_WEIGHT);
    this.peakMs = blend(this.peakMs, peakMs, isUnloaded, BASELINE_WEIGHT / SLOW_FALL);
    Object.assign(this.current, { count: 0, sumMs: 0, peakMs: 0 });
  }
}

function blend(usualMs: number, measuredMs: number, isUnloaded: boolean, fallWeight: number): number {
  if (measuredMs < usualMs)
    return usualMs - ((usualMs - measuredMs) * fallWeight) / (isUnloaded ? 1 : SLOW_FALL);
  if (!isUnloaded) return usualMs;
  if (usualMs === 0) return measuredMs;
  return usualMs + BASELINE_WEIGHT * (Math.min(measuredMs, BASELINE_RISE_MAX * usualMs + NOISE_MS) - usualMs);
}

/** The measurements of a connection that an allowance uses at the end of a period. */
export interface Measured {
  readonly weight: number;
  readonly latencies: Latencies;
  /** For how long the connection has had unanswered requests of which none ended, in whole periods. */
  readonly stalledMs: number;
}

/** What an allowance needs to know about a period. */
export interface Period {
  readonly durationMs: number;
  /** The connections that the allowance limits, and those that it protects. */
  readonly throttled: readonly Measured[];
  readonly others: readonly Measured[];
  /** The allowance becomes at least this. */
  readonly minimum: number;
  /** It exceeds this only if `minimum` does, so that an unused allowance does not grow without bound. */
  readonly useful: number;
}

/** A limit on work in progress, which is adjusted once in each period. */
export class Allowance {
  /** The work units that a throttled connection of weight 1 may have in progress. */
  units: number;
  readonly #tolerance: Tolerance;
  readonly #reads = new Baseline();
  readonly #writes = new Baseline();
  readonly #load = new LoadDelay();
  #cutsInARow = 0;
  /** While true, the allowance is at its minimum so that the throttled work can be measured. */
  #isProbing = false;
  /** The allowance that the last such probe has interrupted, or 0 once it has been regained. */
  #probedFrom = 0;
  #calmPeriods = Number.POSITIVE_INFINITY;
  #isAtMinimum = true;
  /** The number of consecutive periods, up to the current one, that began with work throttled to the minimum. */
  #throttledPeriods = 0;

  constructor(tolerance: Tolerance, units: number) {
    this.#tolerance = tolerance;
    this.units = units;
  }

  /** Returns whether a connection has been stalled for longer than the throttled work can explain. */
  isWaiting({ stalledMs }: Measured): boolean {
    return stalledMs > Math.max(this.#load.waitingMs(0), this.#load.silenceMs);
  }

  /** Ends a period, and sets `units`. */
  adjust({ durationMs, throttled, others, minimum, useful }: Period): void {
    const { cautiousPeriods, cautiousGrowth } = this.#tolerance;
    const isUsed = throttled.length > 0;
    // Without throttled work, the others show which of their requests wait, so that those stay out of the baselines.
    const work = (isUsed ? throttled : others).map(({ latencies }) => latencies);
    const isSettled = this.#load.measure(
      work,
      durationMs,
      minimum,
      isUsed ? this.#throttledPeriods * durationMs : 0,
    );
    const slackMs = this.#record(others, durationMs, isUsed);
    const count = this.#reads.current.count + this.#writes.current.count;
    const strain = isUsed && count > 0 ? this.#strain(count, slackMs) : 0;
    this.#calmPeriods = strain > 1 / 2 ? 0 : this.#calmPeriods + 1;
    // Connections without a reply give no verdict, unless they have been silent for longer than the work explains.
    const { silenceMs } = this.#load;
    const mayBeDelayed = others.filter(
      ({ latencies, stalledMs }) => latencies.count === 0 && stalledMs <= silenceMs,
    );
    const isStalled = mayBeDelayed.some(({ stalledMs }) => stalledMs > 0);
    if (count > 0 || mayBeDelayed.length === 0) this.#cutsInARow = strain > 1 ? this.#cutsInARow + 1 : 0;
    let units = this.units;
    if (others.length === 0) units = useful;
    else if (strain > 1) units = Math.min(units, useful) / 2 ** this.#cutsInARow;
    else if (count === 0 && isStalled)
      units = this.#isAtMinimum && this.#load.fills(durationMs) ? minimum : units;
    else units = Math.min(units * (this.#calmPeriods > cautiousPeriods ? 2 : cautiousGrowth), useful);
    this.#reads.learn(!isUsed || isSettled);
    this.#writes.learn(!isUsed || isSettled);
    // After a cut to the minimum, the allowance stays there until the baselines have been measured again.
    if (this.#isAtMinimum && this.#cutsInARow > 0) units = minimum;
    if (!isUsed || others.length === 0 || isSettled) this.#isProbing = false;
    else if (strain > 1 && units < useful * DEEP_CUT) this.#startProbe(units);
    this.units = Math.max(minimum, this.#isProbing ? minimum : this.#regain(units));
    this.#isAtMinimum = this.units === minimum;
    this.#throttledPeriods =
      this.#isAtMinimum && isUsed && others.length > 0 ? this.#throttledPeriods + 1 : 0;
  }

  /** Turns a cut to `units` into one to the minimum, if it is not known how much of the work's latency is delay. */
  #startProbe(units: number): void {
    if (this.#isProbing || this.#load.hasBase) return;
    this.#isProbing = true;
    this.#probedFrom = units;
  }

  /** Returns `units`, but makes the growth after a probe stop at the level above which the delay began, and turn cautious. */
  #regain(units: number): number {
    const level = this.#probedFrom;
    if (units < level) return units;
    this.#probedFrom = 0;
    if (level <= this.units) return units;
    this.#calmPeriods = 0;
    return level;
  }

  /** Records the latencies of the protected connections. Returns the further delay that they accept in total. */
  #record(others: readonly Measured[], periodMs: number, isUsed: boolean): number {
    const { delayedFraction, delayMsMax } = this.#tolerance;
    let slackMs = 0;
    for (const { weight, latencies } of others) {
      // Load can make requests time out, but the time after which one fails is no usual latency.
      const failures = isUsed ? latencies.failures.filter((ms) => ms > this.#writes.meanMs) : [];
      const count =
        this.#reads.record(latencies.reads, this.#load) +
        this.#writes.record(latencies.writes, this.#load) +
        this.#writes.record(failures, this.#load);
      slackMs += Math.min(count * delayMsMax, weight * delayedFraction * periodMs);
    }
    return slackMs;
  }

  /** Returns the delay of the `count` requests that ended in this period, as a fraction of what they tolerate. */
  #strain(count: number, slackMs: number): number {
    const { delayRatio, judgesPeak } = this.#tolerance;
    const peakSlackMs = Math.max(NOISE_MS, slackMs / count);
    let delayMs = 0;
    let toleratedMs = slackMs;
    let peakStrain = 0;
    for (const { current, meanMs, peakMs } of [this.#reads, this.#writes]) {
      delayMs += current.sumMs - current.count * meanMs;
      toleratedMs += current.count * meanMs * delayRatio;
      peakStrain = Math.max(peakStrain, (current.peakMs - peakMs) / (peakMs * delayRatio + peakSlackMs));
    }
    return Math.max(delayMs / toleratedMs, judgesPeak ? peakStrain : 0);
  }
}
