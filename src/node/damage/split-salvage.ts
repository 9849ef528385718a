/**
 * Works out which keys a salvaged replica owns. Its splits are stored with the applied mark, which may be lost or outdated.
 * INVARIANT: the result has every split that the stored mark, the remaining log or the node's topology shows. The replica
 * would otherwise report the purged keys as absent.
 * INVARIANT: the purge runs again, because the damage may have hit its deletions.
 */
import { afterSplit, type Entry, type MachineState, type Ownership, ownsKey } from '../core/index.ts';

/**
 * Returns the ownership of the salvaged state at `end`. `entries` is the remaining log, and `end.modulus` the partition's
 * modulus in the topology, or 0 if that shows no split.
 */
export function salvageOwnership(
  stored: Ownership,
  entries: Iterable<Entry>,
  end: { readonly modulus: number; readonly index: number; readonly epoch: number },
): Ownership {
  let ownership = stored;
  for (const entry of entries)
    if (entry.command.kind === 'split' && entry.command.modulus > ownership.modulus)
      ownership = afterSplit(ownership, entry.command, entry);
  if (end.modulus > ownership.modulus)
    ownership = afterSplit(ownership, { kind: 'split', modulus: end.modulus, voters: [] }, end);
  return { ...ownership, isPurged: ownership.modulus === 0 };
}

/** Removes the salt sets and commit decisions that a `split` entry removes, in case that entry was not replayed. */
export function dropMovedState(
  { salts, transactions }: MachineState,
  partition: number,
  modulus: number,
): void {
  if (modulus === 0) return;
  salts.keepOwned((key) => ownsKey(partition, modulus, key));
  transactions.keepDecisionsOf(partition % modulus);
}
