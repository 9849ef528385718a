/**
 * Checks nodes against the preferred zone for leaders (`MoveSettings.leaderZone`), for failovers, handovers
 * and balancing.
 */
import type { Context } from '../state/index.ts';

/** Returns whether a leader zone is configured and the node is in it. */
export function isInLeaderZone({ store }: Context, node: string): boolean {
  const { leaderZone = '' } = store.moveSettings();
  return leaderZone !== '' && store.node(node)?.zone === leaderZone;
}
