/**
 * The scales of chart axes, which map values to positions in [0, 1] and choose round numbers for ticks. There
 * are three kinds: `linear`, `log` (powers of ten), and `percentile`, on which 90, 99 and 99.9 are evenly
 * spaced, as in HdrHistogram plots.
 * INVARIANT: positions and ticks are finite for all finite values.
 */

export type ScaleKind = 'linear' | 'log' | 'percentile';

export interface Tick {
  readonly value: number;
  /** The tick's position along the axis, in [0, 1]. */
  readonly position: number;
}

export interface Scale {
  /** Returns a value's position along the axis, clamped to [0, 1]. */
  position(value: number): number;
  readonly ticks: readonly Tick[];
}

/** The approximate maximum number of ticks on an axis, which leaves enough space for their labels. */
const TICKS_MAX = 8;
/** The highest percentile that an axis shows. It corresponds to one operation in a hundred million. */
const PERCENTILE_MAX = 99.999_999;
const PERCENTILES = [0, 50, 90, 99, 99.9, 99.99, 99.999, 99.9999, 99.99999, 99.999999];
/**
 * Values closer together than this are treated as equal, and a `log` axis extends no lower. No drawing could
 * show such differences.
 */
const RESOLUTION = 1e-12;
const FACTORS = [1, 2, 5];

function clamp(position: number): number {
  return Math.min(1, Math.max(0, position));
}

function scaleOf(
  low: number,
  high: number,
  map: (value: number) => number,
  values: readonly number[],
): Scale {
  const from = map(low);
  const span = map(high) - from;
  const position = (value: number) => (span > 0 ? clamp((map(value) - from) / span) : 0.5);
  return { position, ticks: values.map((value) => ({ value, position: position(value) })) };
}

/**
 * Returns the smallest step of 1, 2 or 5 times a power of ten that divides `span` into at most TICKS_MAX
 * steps.
 */
function roundStep(span: number): number {
  const power = 10 ** Math.floor(Math.log10(span / TICKS_MAX));
  const factor = [...FACTORS, 10].find((candidate) => span / (candidate * power) <= TICKS_MAX);
  return (factor ?? 10) * power;
}

function linearScale(low: number, high: number): Scale {
  const hasRange = high - low > Math.max(RESOLUTION, Math.abs(low) * RESOLUTION);
  const top = hasRange ? high : low + Math.max(1, Math.abs(low));
  const step = roundStep(top - low);
  const from = Math.floor(low / step) * step;
  const count = Math.ceil((top - from) / step - 1e-9);
  // Round the ticks to remove floating-point error: 3 * 0.1 is not exactly 0.3.
  const values = Array.from({ length: count + 1 }, (_, n) => Number((from + n * step).toPrecision(12)));
  return scaleOf(values[0]!, values[count]!, (value) => value, values);
}

function logScale(low: number, high: number): Scale {
  const bottom = Math.floor(Math.log10(low));
  const top = Math.max(bottom + 1, Math.ceil(Math.log10(high) - 1e-9));
  const decades = Array.from({ length: top - bottom + 1 }, (_, n) => 10 ** (bottom + n));
  const fine = decades.slice(0, -1).flatMap((decade) => FACTORS.map((factor) => factor * decade));
  const values = fine.length < TICKS_MAX ? [...fine, 10 ** top] : decades;
  const map = (value: number) => Math.log10(Math.max(value, 10 ** bottom));
  return scaleOf(10 ** bottom, 10 ** top, map, values);
}

function percentileScale(high: number): Scale {
  const top = PERCENTILES.find((value) => value > 0 && value >= high - 1e-12) ?? PERCENTILE_MAX;
  const map = (value: number) => -Math.log10(1 - Math.min(value, PERCENTILE_MAX) / 100);
  return scaleOf(
    0,
    top,
    map,
    PERCENTILES.filter((value) => value <= top),
  );
}

/**
 * Returns a scale that covers all `values`. Non-finite values are ignored, as are values <= 0 on a `log`
 * scale. `fromZero` makes a linear scale start at 0.
 */
export function createScale(kind: ScaleKind, values: readonly number[], fromZero = false): Scale {
  let low = Number.POSITIVE_INFINITY;
  let high = Number.NEGATIVE_INFINITY;
  for (const value of values) {
    if (!Number.isFinite(value) || (kind === 'log' && value <= 0)) continue;
    low = Math.min(low, value);
    high = Math.max(high, value);
  }
  if (low > high) {
    low = kind === 'log' ? 1 : 0;
    high = 1;
  }
  if (kind === 'log')
    return logScale(Math.max(low, high * RESOLUTION, RESOLUTION), Math.max(high, RESOLUTION));
  if (kind === 'percentile') return percentileScale(high);
  return linearScale(fromZero ? Math.min(0, low) : low, high);
}
