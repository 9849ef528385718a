/** Decides when a dead node counts as lost, for the planning and the execution of replica moves. */
import type { Context } from '../state/index.ts';

/**
 * Returns whether a node has been dead for at least `lostAfterSeconds`, so that its replicas should be moved.
 * That never happens if the setting is 0. A node whose data directory a recovery has declared lost counts at once.
 */
export function isLost(context: Context, now: number, id: string): boolean {
  if (context.lostIncarnations.has(context.store.node(id)?.incarnation ?? '')) return true;
  const { lostAfterSeconds } = context.store.moveSettings();
  return lostAfterSeconds > 0 && context.nodes.deadForMs(now, id) >= lostAfterSeconds * 1_000;
}
