/** The zone that leaders are preferred in (`MoveSettings.leaderZone`): what failovers, hand-overs and the balance ask of it. */
import type { Context } from '../state/index.ts';

/** Whether a zone is preferred, and the node is in it. */
export function isInLeaderZone({ store }: Context, node: string): boolean {
  const { leaderZone = '' } = store.moveSettings();
  return leaderZone !== '' && store.node(node)?.zone === leaderZone;
}
