/**
 * Translates SDK errors to abstract-level's error codes where an equivalent code exists. All other errors are
 * passed on as SDK errors, with their code and outcome.
 */
import { type ErrorCode, RingkeepError, recognizeAcrossCopies } from '../common/errors.ts';

const CODES: Partial<Record<ErrorCode, string>> = {
  CANCELLED: 'LEVEL_ABORTED',
  CLOSED: 'LEVEL_DATABASE_NOT_OPEN',
  DAMAGED: 'LEVEL_CORRUPTION',
  KEY_TOO_LARGE: 'LEVEL_INVALID_KEY',
  VALUE_TOO_LARGE: 'LEVEL_INVALID_VALUE',
};

/** An error with an abstract-level error code. Its `cause` is the underlying SDK error, if there is one. */
export class LevelError extends Error {
  /** The `LEVEL_…` error code, as documented by abstract-level. */
  readonly code: string;

  /** Creates an error with a `code` and a `message`. `cause` is the underlying SDK error. */
  constructor(code: string, message: string, cause?: RingkeepError) {
    super(message, cause === undefined ? undefined : { cause });
    // `AbortError` is the standard name for an error caused by an abort signal.
    this.name = code === 'LEVEL_ABORTED' ? 'AbortError' : 'LevelError';
    this.code = code;
  }
}

recognizeAcrossCopies(LevelError, 'LevelError');

/**
 * Converts an SDK error to a LevelError if abstract-level has a matching code. Returns other errors
 * unchanged.
 */
export function levelError(error: unknown): unknown {
  if (!(error instanceof RingkeepError)) return error;
  const code = CODES[error.code];
  return code === undefined ? error : new LevelError(code, error.message, error);
}
