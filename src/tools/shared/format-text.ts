/** Formats small parts of output and error messages. */
export { plural, shellQuote } from '../../common/format.ts';

/**
 * Escapes DEL and the C1 control characters, which `JSON.stringify` leaves as they are although a terminal may
 * execute them. The result parses to the same value.
 */
export function escapeJsonControls(json: string): string {
  return json.replace(/[\u007f-\u009f]/g, (control) => `\\u00${control.charCodeAt(0).toString(16)}`);
}

/** Formats a time, given in milliseconds since the Unix epoch, as a UTC date with hours and minutes. */
export function formatTime(ms: number): string {
  return new Date(ms).toISOString().replace(/T(\d\d:\d\d).*/, ' $1 UTC');
}
