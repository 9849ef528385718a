/** Constant get operations for the read levels that need no parameters. */
import type { GetOperation } from './messages.ts';

/** A linearizable get served by the leader, which is the default read level. */
export const LINEARIZABLE_GET: GetOperation = {
  level: 'READ_LINEARIZABLE',
  sessionIndex: 0,
  early: [],
  maxStalenessMs: 0,
};

/** A linearizable get that any voter may serve after querying a quorum. */
export const QUORUM_GET: GetOperation = { ...LINEARIZABLE_GET, level: 'READ_QUORUM' };
