/**
 * Determines which process start of a node is the current one. A data directory (incarnation) records the id
 * of its last admitted start and of every later start, each before that start begins. The store records the
 * last start of every directory, and a node participates only once the store records its current start.
 * A directory restored from a copy is therefore detected before it answers anything: the store has a later
 * start that the directory does not know. If the store has an earlier start that the directory no longer
 * lists, the store was restored instead.
 * INVARIANT: a start is recorded in the store only as the successor of a start that its directory knows. A
 * node whose start is not recorded does not answer.
 * The remaining limitations are described in docs/internals/controller.md, "Admission".
 */
import type { FormerRun, NodeRecord } from '../../../common/topology.ts';
import type { NodeState } from './nodes.ts';

/**
 * The maximum number of former data directories that a node's record remembers in addition to the current
 * one.
 */
export const FORMER_RUNS_MAX = 8;

/**
 * Returns a message that explains why a node's data directory is an old copy, or an empty string if it is
 * not. `stored` is the node's confirmed record.
 */
export function rollbackProblem(
  stored: NodeRecord | null,
  { incarnation, register }: Pick<NodeState, 'incarnation' | 'register'>,
): string {
  const known = stored === null ? [] : [stored, ...stored.formerRuns];
  const last = known.find((former) => former.incarnation === incarnation);
  if (last === undefined || register.runs.includes(last.run) || last.boot < register.admittedBoot) return '';
  return `it knows nothing of run ${last.run} (boot ${last.boot}), and was last admitted with boot ${register.admittedBoot}`;
}

/**
 * Returns whether the store has admitted a start of the same node on a different data directory since this
 * process attached. In that case this process has ended, or it is unknown which of the two is alive. The live
 * one will attach again.
 */
export function isSupersededStart(
  stored: NodeRecord | null,
  { incarnation, storedRun }: Pick<NodeState, 'incarnation' | 'storedRun'>,
): boolean {
  return stored !== null && stored.incarnation !== incarnation && stored.run !== storedRun;
}

/** Returns whether the store records exactly this process start. Only then may the node participate. */
export function isAdmitted(
  stored: NodeRecord | null,
  { incarnation, run }: Pick<NodeState, 'incarnation' | 'run'>,
): boolean {
  return stored !== null && stored.incarnation === incarnation && stored.run === run;
}

/**
 * Returns the `formerRuns` to store when a start on the directory `incarnation` is admitted: the last start
 * of each of the node's earlier directories.
 */
export function nextFormerRuns(stored: NodeRecord | null, incarnation: string): readonly FormerRun[] {
  if (stored === null || stored.incarnation === incarnation) return stored?.formerRuns ?? [];
  const others = stored.formerRuns.filter((former) => former.incarnation !== incarnation);
  const { boot, run } = stored;
  return [{ incarnation: stored.incarnation, boot, run }, ...others].slice(0, FORMER_RUNS_MAX);
}
