/**
 * Summarizes the variation between repeated runs as median, minimum and maximum. A single run does not show
 * how reliable its result is.
 */

export interface Spread {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

/** Returns the median, minimum and maximum of a non-empty list. */
export function spreadOf(values: readonly number[]): Spread {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = Math.floor(sorted.length / 2);
  const even = sorted.length % 2 === 0;
  return {
    median: even ? (sorted[middle - 1]! + sorted[middle]!) / 2 : sorted[middle]!,
    min: sorted[0]!,
    max: sorted[sorted.length - 1]!,
  };
}

/** Returns the spread of the finite values, or null if there are none. */
export function spreadIfAny(values: readonly (number | null)[]): Spread | null {
  const known = values.filter((value): value is number => Number.isFinite(value));
  return known.length === 0 ? null : spreadOf(known);
}

/**
 * Formats a summary of several runs as its median, followed by the minimum and maximum if they differ. Returns
 * a dash if nothing was measured.
 */
export function formatSpread(spread: Spread | null, format: (value: number) => string): string {
  if (spread === null) return '–';
  const [middle, lowest, highest] = [spread.median, spread.min, spread.max].map(format);
  return lowest === highest ? middle! : `${middle} (${lowest}–${highest})`;
}
