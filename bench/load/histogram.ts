/**
 * Provides latency histograms: HdrHistogram with three significant digits, from 1 µs to one hour. Callers
 * pass ms, and values are stored in µs. This is the only module that imports the HdrHistogram library.
 * Source: hdrhistogram.org; the percentile file format is the one that its plotter reads.
 */
import {
  build,
  decodeFromCompressedBase64,
  encodeIntoCompressedBase64,
  type Histogram as HdrHistogram,
} from 'hdr-histogram-js';

export type Histogram = HdrHistogram;

const MICROSECONDS = 1_000;
const LONGEST_MICROSECONDS = 3_600_000_000;
/** The number of points on a percentile curve for each halving of the distance to 100 %. */
const TICKS_PER_HALF = 5;

/** Percentiles and mean in ms; all of them 0 if nothing was recorded. */
export interface Latency {
  readonly count: number;
  readonly mean: number;
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  readonly p999: number;
  readonly p9999: number;
  readonly max: number;
}

/** Creates an empty histogram. */
export function createHistogram(): Histogram {
  return build({
    bitBucketSize: 32,
    autoResize: false,
    lowestDiscernibleValue: 1,
    highestTrackableValue: LONGEST_MICROSECONDS,
    numberOfSignificantValueDigits: 3,
    useWebAssembly: false,
  });
}

/** Records a latency in ms. Values above one hour are recorded as one hour. */
export function recordMs(histogram: Histogram, ms: number): void {
  const microseconds = Math.round(ms * MICROSECONDS);
  histogram.recordValue(microseconds < 1 ? 1 : Math.min(microseconds, LONGEST_MICROSECONDS));
}

/** Serializes a histogram as compressed base64. */
export function encodeHistogram(histogram: Histogram): string {
  return encodeIntoCompressedBase64(histogram);
}

/** Adds the values of a histogram serialized by `encodeHistogram` to `histogram`. */
export function addEncoded(histogram: Histogram, encoded: string): void {
  histogram.add(decodeFromCompressedBase64(encoded, 32, false));
}

/** Returns a new histogram that contains the values of all given histograms. */
export function mergeHistograms(histograms: readonly Histogram[]): Histogram {
  const merged = createHistogram();
  for (const histogram of histograms) merged.add(histogram);
  return merged;
}

/** Returns a percentile in ms. */
export function percentileMs(histogram: Histogram, percentile: number): number {
  return histogram.totalCount === 0 ? 0 : histogram.getValueAtPercentile(percentile) / MICROSECONDS;
}

/** Returns the count, mean, standard percentiles and maximum of a histogram. */
export function latencyOf(histogram: Histogram): Latency {
  const at = (percentile: number) => percentileMs(histogram, percentile);
  return {
    count: histogram.totalCount,
    mean: histogram.totalCount === 0 ? 0 : Math.round(histogram.mean) / MICROSECONDS,
    p50: at(50),
    p90: at(90),
    p99: at(99),
    p999: at(99.9),
    p9999: at(99.99),
    max: at(100),
  };
}

/** Like `Latency`, but the mean, the percentiles and the maximum are null if nothing was recorded. */
export type MeasuredLatency = Pick<Latency, 'count'> & {
  readonly [Statistic in Exclude<keyof Latency, 'count'>]: number | null;
};

/** Like `latencyOf`, for results that are summarized over rounds, where a stall must not count as a latency of 0. */
export function measuredLatencyOf(histogram: Histogram): MeasuredLatency {
  if (histogram.totalCount > 0) return latencyOf(histogram);
  return { count: 0, mean: null, p50: null, p90: null, p99: null, p999: null, p9999: null, max: null };
}

/**
 * Returns the percentile curve as [percentile, ms] points. The curve ends at the highest percentile that the
 * number of recorded values can resolve, such as p99.9 for 1,000 values.
 */
export function curveOf(histogram: Histogram): readonly (readonly [number, number])[] {
  const points: [number, number][] = [];
  const halves = Math.log2(Math.max(1, histogram.totalCount));
  for (let tick = 0; tick <= halves * TICKS_PER_HALF && histogram.totalCount > 0; tick += 1) {
    const percentile = 100 * (1 - 2 ** (-tick / TICKS_PER_HALF));
    points.push([percentile, percentileMs(histogram, percentile)]);
  }
  return points;
}

/** Returns the percentile distribution in ms, as HdrHistogram's plotter reads it. */
export function percentileFile(histogram: Histogram): string {
  return histogram.outputPercentileDistribution(TICKS_PER_HALF, MICROSECONDS);
}
