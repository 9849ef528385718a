/**
 * The released tests that are expected to fail. `npm run test:released` prints an entry for each unlisted failure. Fix the
 * product instead of adding it, unless one of these kinds applies:
 *
 * - corrected wrong result: the test expects a result that was a bug.
 * - refusal lifted: the test expects an error for a call that is now accepted, perhaps with a warning.
 * - true conflict: two releases disagree, and the later one's behaviour is the default.
 * - uses internals: the test depends on something that no program can rely on.
 */
import type { Exception } from './verdict.ts';

export const EXCEPTIONS: readonly Exception[] = [];
