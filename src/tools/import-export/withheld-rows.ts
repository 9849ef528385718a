/**
 * Decides which lost writes an import leaves out. The new primary is in use, and its locks, queues and consumer groups
 * have moved on. For example, a lost release would free a lock that has another holder by now.
 */
import { toLatin1 } from '../../common/bytes.ts';
import { LOAD_LEASE_PREFIX, managedIn } from '../../common/managed-keyspaces.ts';
import { describeManaged } from '../shared/index.ts';
import type { Row } from './export-row.ts';
import type { TargetFlags } from './target-keyspace.ts';

const LEASE_PREFIXES = ['@lock:', '@fence:', LOAD_LEASE_PREFIX];

/** Returns the warning for a row that must be left out, or null if the row may be written. */
export function whyWithheld({ lost, keyspace = '', key }: Row, { fromKeyspace }: TargetFlags): string | null {
  if (lost === undefined) return null;
  const name = toLatin1(key);
  if (LEASE_PREFIXES.some((prefix) => name.startsWith(prefix)))
    return 'warning: lost writes of locks and leases are left out, because these may have other holders by now';
  const managed = fromKeyspace === undefined ? managedIn(keyspace) : null;
  if (managed === null || managed.kind === 'collection') return null;
  const reason =
    managed.kind === 'queue'
      ? 'they can damage a queue that is in use; send its lost messages again'
      : 'its offsets belong to the former primary';
  return (
    `warning: lost writes of ${describeManaged(managed.kind, [managed.name])} are left out, because ${reason} ` +
    '(see docs/reference/standby.md#lost-writes)'
  );
}
