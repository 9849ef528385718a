/** Counts keys for `scan --count` and `clear`, with a progress bar where one is seen. */
import { type CountOptions, countRows } from '../../client/features/index.ts';
import { type KeyOperations, showProgress, showsProgress } from '../shared/index.ts';

/** Resolves with the number of keys that begin with `prefix`. Rejects as `count` of the SDK does. */
export function countKeys(
  keyspace: KeyOperations,
  prefix: string,
  options: CountOptions = {},
): Promise<number> {
  if (!showsProgress()) return keyspace.count(prefix, options);
  let far: { count: number; total: number | null } = { count: 0, total: null };
  const hide = showProgress(() => ({ ...far, of: 'keys' }));
  return countRows(keyspace.context, prefix, options, (count, total) => {
    far = { count, total };
  }).finally(hide);
}
