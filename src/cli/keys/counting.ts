/** Counts keys for `scan --count` and `clear`, with a progress bar if stderr is a terminal. */
import { type CountOptions, countRows } from '../../client/features/index.ts';
import { isProgressVisible, type KeyOperations, showProgress } from '../shared/index.ts';

/**
 * Resolves with the number of keys that begin with `prefix`. Rejects with the same errors as the SDK's
 * `count`.
 */
export function countKeys(
  keyspace: KeyOperations,
  prefix: string,
  options: CountOptions = {},
): Promise<number> {
  if (!isProgressVisible()) return keyspace.count(prefix, options);
  let progress: { count: number; total: number | null } = { count: 0, total: null };
  const hide = showProgress(() => ({ ...progress, of: 'keys' }));
  return countRows(keyspace.context, prefix, options, (count, total) => {
    progress = { count, total };
  }).finally(hide);
}
