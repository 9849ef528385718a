/** Adds the path of a file or directory to errors that were raised by code that does not know it. */
import { messageWithoutCode, RingkeepError } from '../common/errors.ts';

/**
 * Returns a RingkeepError with the same code and outcome, whose message ends with the path in parentheses.
 * Other errors are returned unchanged, and so are those that already contain `path`.
 */
export function withPath<T>(error: T, path: string): T | RingkeepError {
  if (!(error instanceof RingkeepError) || error.message.includes(path)) return error;
  const text = `${messageWithoutCode(error)} (in ${path})`;
  return new RingkeepError(error.code, text, error.outcome, { cause: error.cause });
}
