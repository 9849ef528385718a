/** Pieces of the sentences that commands say. */
import { RingkeepError } from '../../common/errors.ts';

/** Returns a number with its noun: `1 node`, `3 nodes`. */
export function plural(count: number, one: string, many = `${one}s`): string {
  return `${count} ${count === 1 ? one : many}`;
}

/** Returns a word as it is typed into bash, zsh or fish. */
export function shellQuote(word: string): string {
  if (/^[\w@+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  // Backslashes outside of the quotes too: fish reads them inside.
  return `'${word.replace(/['\\]/g, "'\\$&'")}'`;
}

/** Returns the error that says what is wrong with something that a user has given. */
export function invalidArgument(reason: string, cause?: unknown): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', reason, 'not_applied', { cause });
}

/** Returns what was thrown as an error, which has a message. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

/** Returns the end of a command's help: a text, and examples without their `ringkeep`. */
export function formatHelp(examples: readonly string[], help = ''): string {
  const lines = examples.map((example) => `  ringkeep ${example}\n`).join('');
  return `${help === '' ? '' : `\n${help}\n`}\nExamples:\n${lines}`;
}

/** Returns what others have written as text that does nothing to a terminal: control and invisible characters are escaped. */
export function escapeText(text: string): string {
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (one) => `\\u{${one.codePointAt(0)!.toString(16)}}`);
}

/** Returns a time in ms since 1970, to the minute. */
export function formatTime(ms: number): string {
  return new Date(ms).toISOString().replace(/T(\d\d:\d\d).*/, ' $1 UTC');
}
