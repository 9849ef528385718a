/**
 * Decides whether a start may trust the files that were verified before. LevelDB verifies nothing when it compacts, so a
 * damaged table can crash it. It would choose that table again after every start.
 * INVARIANT: after a quick start that follows a crash, another early crash makes the next start verify everything.
 */
import type { StoreFiles } from '../../disk/tables/index.ts';

/** This empty file exists from a quick start after a crash until the store has run for a while, or is closed. */
const MARK_NAME = 'ON-TRIAL';

/** Returns whether the previous run was on trial, and did not survive it. */
export function hasFailedTrial(names: ReadonlySet<string>): boolean {
  return names.has(MARK_NAME);
}

/** Marks the run that begins as one whose crash would be the second in a row. The mark need not survive a power failure. */
export function beginTrial(files: StoreFiles): Promise<void> {
  return files.add(MARK_NAME, Buffer.alloc(0));
}

/** Removes that mark, if there is one. */
export function endTrial(files: StoreFiles): Promise<void> {
  return files.remove([MARK_NAME]);
}
