/**
 * Decides what a node does when the controller refuses it with ROLLED_BACK, which means that the data
 * directory holds less than the node previously reported. It does no I/O; node.ts carries out the decision.
 */

/** The node's state at the time when the controller refuses it with ROLLED_BACK. */
export interface RollbackState {
  /** The node has replicas, and each of them is the only voter of its partition. */
  readonly hasOnlySoleVoters: boolean;
  /** An earlier refusal was attributed to a lost end of the WAL, and no start has been admitted since. */
  readonly isLogEndLost: boolean;
}

/**
 * The action that a node takes after a ROLLED_BACK refusal:
 * - `mark-log-end-lost`: record that the end of the WAL is lost, and reopen the directory.
 * - `renew-incarnation`: the directory is an outdated copy, so none of its data can be trusted. Give it a new
 *   incarnation atomically, and end the process. At the next start its replicas belong to the old
 *   incarnation, and are kept until other replicas have replaced them.
 */
export type RollbackAction = 'mark-log-end-lost' | 'renew-incarnation';

/**
 * Returns the action for a refused node. No other node can replace a sole voter, so a node that has only sole
 * voters first assumes that it has lost just the end of its WAL. A second refusal disproves that.
 */
export function decideRollback({ hasOnlySoleVoters, isLogEndLost }: RollbackState): RollbackAction {
  return hasOnlySoleVoters && !isLogEndLost ? 'mark-log-end-lost' : 'renew-incarnation';
}
