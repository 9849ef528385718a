/** Formats the lists and durations in the messages of health problems. */
import { plural } from '../../common/format.ts';

const LISTED_MAX = 8;
const UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
] as const;

/** Joins the first few items with commas, and counts the rest. */
export function listText(items: readonly (string | number)[]): string {
  const listed = items.slice(0, LISTED_MAX).join(', ');
  return items.length > LISTED_MAX ? `${listed} and ${items.length - LISTED_MAX} more` : listed;
}

/** Names partitions by number: `partition 3`, or `partitions 3, 7`. */
export function partitionsText(partitions: readonly number[]): string {
  return `${partitions.length === 1 ? 'partition' : 'partitions'} ${listText(partitions)}`;
}

/** Formats a duration in the largest unit that fits it twice, such as `90 seconds` or `3 hours`. */
export function durationText(ms: number, round: (units: number) => number = Math.round): string {
  const [unit, unitMs] = UNITS.find(([, size]) => ms >= 2 * size) ?? ['second', 1_000];
  return plural(round(ms / unitMs), unit);
}
