/** Formats small parts of the commands' output and error messages. */
import { RingkeepError } from '../../common/errors.ts';

export { plural } from '../../common/format.ts';

/** Quotes a word, if necessary, so that it can be pasted into bash, zsh or fish. */
export function shellQuote(word: string): string {
  if (/^[\w@+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  // Escape backslashes outside the single quotes too, because fish interprets them inside single quotes.
  return `'${word.replace(/['\\]/g, "'\\$&'")}'`;
}

/** Creates an INVALID_ARGUMENT error for invalid user input. */
export function invalidArgument(reason: string, cause?: unknown): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', reason, 'not_applied', { cause });
}

/** Returns a thrown value as an `Error`, wrapping it if necessary. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

/**
 * Formats the end of a command's help: an optional text, then the examples, each prefixed with `ringkeep`.
 */
export function formatHelp(examples: readonly string[], help = ''): string {
  const lines = examples.map((example) => `  ringkeep ${example}\n`).join('');
  return `${help === '' ? '' : `\n${help}\n`}\nExamples:\n${lines}`;
}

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
