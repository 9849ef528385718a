/** Formats figures, sizes, times and sentences for display. An unknown figure is a dash. */

const UNKNOWN = '–';
const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const ONE_DECIMAL = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 });
const COMPACT = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 });
const LIST = new Intl.ListFormat('en-GB');
const CLOCK = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const DATE_AND_CLOCK = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'long' });
const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
/** The units of durations, each with its length in ms, from the longest to the shortest. */
export const TIME_UNITS = { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1_000 } as const;

type Figure = number | null | undefined;

/** Formats a number with separators, and with one decimal below 10. */
export function formatNumber(value: Figure): string {
  if (value == null) return UNKNOWN;
  return (value < 10 ? ONE_DECIMAL : WHOLE).format(value);
}

/** Formats a number for an axis, as in `12.5K`. */
export function formatCompact(value: number): string {
  return COMPACT.format(value);
}

/** Formats a number of things, as in `1 node` or `3 nodes`. */
export function formatCount(count: number, noun: string): string {
  return `${WHOLE.format(count)} ${noun}${count === 1 ? '' : 's'}`;
}

/** Formats a percentage. */
export function formatPercent(percent: Figure): string {
  return percent == null ? UNKNOWN : `${formatNumber(percent)}%`;
}

/** Formats a size in binary units. */
export function formatBytes(bytes: Figure): string {
  if (bytes == null) return UNKNOWN;
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), BYTE_UNITS.length - 1);
  return `${formatNumber(bytes / 1_024 ** power)} ${BYTE_UNITS[power]}`;
}

/** Formats a duration, as in `0.4 ms`, `1.2 s` or `3 h 20 min`. */
export function formatDuration(ms: Figure): string {
  if (ms == null) return UNKNOWN;
  if (ms < 999.5) return `${formatNumber(ms)} ms`;
  if (ms < TIME_UNITS.min) return `${formatNumber(ms / 1_000)} s`;
  const units = Object.entries(TIME_UNITS);
  const first = units.findIndex(([, length]) => ms >= length);
  const [[large, largeMs], [small, smallMs]] = [units[first]!, units[first + 1]!];
  const rest = Math.floor((ms % largeMs) / smallMs);
  return `${WHOLE.format(Math.floor(ms / largeMs))} ${large}${rest > 0 ? ` ${rest} ${small}` : ''}`;
}

/** Formats the time of day in the browser's time zone. */
export function formatClock(time: number): string {
  return CLOCK.format(time);
}

/** Formats a date and time in the browser's time zone. */
export function formatDateTime(time: number): string {
  return DATE_AND_CLOCK.format(time);
}

/** Joins words, as in `a, b and c`. */
export function formatList(words: readonly string[]): string {
  return LIST.format(words);
}

/** Turns an error's message into a sentence. */
export function asSentence(message: string): string {
  return message
    .replace(/^[a-z]+\b/, (word) => word[0]!.toUpperCase() + word.slice(1))
    .replace(/[^.?]$/, '$&.');
}
